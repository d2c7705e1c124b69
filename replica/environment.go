package replica

import (
	"context"
	"io"
	"time"

	"github.com/redoubt-db/redoubt/internal/dial"
	"github.com/redoubt-db/redoubt/replica/aio"
	"github.com/redoubt-db/redoubt/replica/groupkey"
	"github.com/redoubt-db/redoubt/replica/internal/raftlog"
	"github.com/redoubt-db/redoubt/replica/internal/raftmsg"
	"github.com/redoubt-db/redoubt/replica/internal/raftwire"
)

// environment is what a replica takes from its process, apart from Options.FS. The simulation
// replaces it: see docs/design/simulation.md.
type environment struct {
	now          func() time.Duration // the core's clock; always positive
	leaseClock   func() time.Duration
	newID        func() uint64
	newTransport func(raftwire.Options) transport
	openLog      func(raftlog.Options) (*raftlog.Log, error)
}

// transport is a raftwire.Transport, which the simulation wraps.
type transport interface {
	Start() error
	SetKey(groupkey.Key)
	Close()
	Send([]raftmsg.Message)
	SendSnapshot(to uint64, s raftmsg.Snapshot, writeFile func(io.Writer) error) error

	SetAddress(node uint64, address string)
	Address(node uint64) string
	Reconnect(node uint64)
	Disconnect(matches func(node uint64) bool)
	Received() int64
	Bytes() (in, out int64)
	Refusals() []TLSRefusal
}

func processEnvironment() environment {
	// A whole second, so that heartbeats coincide with the node's other timers.
	now := time.Now()
	epoch := now.Add(-time.Duration(now.Nanosecond()))
	return environment{
		now:          func() time.Duration { return time.Since(epoch) + 1 },
		leaseClock:   leaseClock,
		newID:        newID,
		newTransport: func(o raftwire.Options) transport { return raftwire.New(o) },
		openLog:      raftlog.Open,
	}
}

// replaced returns the environment with what the options of a simulated node replace.
func (e environment) replaced(opts *Options) environment {
	if opts.LeaseClock != nil {
		e.leaseClock = opts.LeaseClock
	}
	if opts.Dialer == nil || opts.Dialer.Network == nil {
		return e
	}
	e.newTransport = func(o raftwire.Options) transport {
		o.Network = simulatedNetwork{o.Dialer.Network}
		return raftwire.New(o)
	}
	e.openLog = func(o raftlog.Options) (*raftlog.Log, error) {
		o.SetDirectIO = aio.Direct // the log then does without the kernel's asynchronous I/O
		return raftlog.Open(o)
	}
	return e
}

// simulatedNetwork is a dial.Network whose connections are those of package raftwire.
type simulatedNetwork struct{ dial.Network }

func (n simulatedNetwork) Dial(ctx context.Context, address string) (raftwire.Conn, error) {
	conn, err := n.Network.Dial(ctx, address)
	if err != nil {
		return nil, err
	}
	return conn.(raftwire.Conn), nil
}
