package replica

import (
	"io"
	"time"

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
