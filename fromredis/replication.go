package fromredis

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/redoubt-db/redoubt/commit"
	"github.com/redoubt-db/redoubt/conf/tlsconf"
	"github.com/redoubt-db/redoubt/fromredis/internal/redisrepl"
	"github.com/redoubt-db/redoubt/fromredis/redisdir"
	"github.com/redoubt-db/redoubt/internal/client"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/sm"
)

// A group can replicate from a Redis server while users move their clients to the group. REPLICAOF
// host port starts replication, and REPLICAOF NO ONE stops it once the group has all data. Only the
// group's leader has a link to the source. It proposes each command together with its offset in the
// replication stream, so a new leader can continue at the offset that the state has reached: see
// sm/replication.go.
//
// This file decides which member replicates, and when. link.go handles a connection to a Redis
// server, and group.go a connection to another Redoubt group.

const (
	reconnectDelay   = time.Second     // between two attempts to connect
	fullSyncDelayMax = 5 * time.Minute // between two consecutive full syncs: see retryAfter
	stableLinkTime   = time.Minute     // a link that has streamed for this long resets the count of full syncs

	// memoryShare limits one command, transaction or string from the source to 1/memoryShare of the
	// node's memory, because it is copied several times on its way through the log. A larger
	// max-request-size raises the limit.
	memoryShare = 16
)

// replicationState is this node's state of replication from a source.
type replicationState struct {
	// Only the goroutine that calls Tick uses these fields.
	lastSource        sm.ReplicationSource // the result of machine.Followed at the last Tick
	lastReceivedCount uint64               // the result of machine.Heard at the last Tick
	replicaOfHandled  bool                 // the replicaof directive has taken effect, or a log message has said why not
	cancel            context.CancelFunc

	sourceMembers sourceMembers // used only by replicateLoop

	running atomic.Bool
	// the run that stopped at a command that cannot be applied here; a retry would fail at the same
	// command
	abandonedRun         atomic.Uint64
	initialSourceAddress atomic.Pointer[string] // the replicaof address of a new group; nil once the state machine has recorded it
	lastActivityNanos    atomic.Int64           // when Tick last saw something from the source, in monotonic nanoseconds
	link                 atomic.Pointer[sourceLink]
	lastError            atomic.Pointer[string] // the last error of the link; nil after a successful connection
	lastLinkUpNanos      atomic.Int64           // when Tick last found that no link was missing, in monotonic nanoseconds
	lag                  lagTracker
}

// IsReplica reports whether the group replicates from a source, or is about to. Clients may not
// write then.
func (n *Importer) IsReplica() bool {
	return n.machine.IsReplica() || n.initialSourceAddress.Load() != nil
}

// Tick starts replication when this node becomes the leader, and stops it when the node loses
// leadership. It must be called regularly, and always by the same goroutine. It starts goroutines
// through run; they exit when stop is closed.
func (n *Importer) Tick(isLeader bool, run func(func()), stop <-chan struct{}) {
	now := n.machine.ReplicationSource()
	if isNew := now.Address != n.lastSource.Address || !now.Active(); isNew || !isLeader {
		n.lastLinkUpNanos.Store(n.Clock.Mono())
		n.lag.reset(n.Clock.Mono())
	} else if n.link.Load() != nil {
		n.lastLinkUpNanos.Store(n.Clock.Mono())
	}
	n.lastSource.LeaderRunNumber = now.LeaderRunNumber // each attempt to connect is a new run, which is not progress
	if received := n.machine.SourceRequests(); now != n.lastSource || received != n.lastReceivedCount {
		n.lastSource, n.lastReceivedCount = now, received
		n.lastActivityNanos.Store(n.Clock.Mono())
	}
	n.applyReplicaOf(&now, isLeader)
	// during an import, the source is a file
	wanted := isLeader && now.Active() && n.abandonedRun.Load() != now.LeaderRunNumber && !n.Importing()
	switch {
	case wanted && n.running.CompareAndSwap(false, true):
		ctx, cancel := context.WithCancel(context.Background())
		n.cancel = cancel
		n.lag.reset(n.lastActivityNanos.Load())
		run(func() {
			defer n.running.Store(false)
			defer cancel()
			n.replicateLoop(ctx)
		})
		run(func() {
			select {
			case <-stop:
				cancel()
			case <-ctx.Done():
			}
		})
	case !wanted && n.cancel != nil:
		n.cancel()
		n.cancel = nil
	}
}

// applyReplicaOf makes a new group replicate from the server that the replicaof directive names.
// For any other group the directive has no effect, and a warning is logged once.
func (n *Importer) applyReplicaOf(now *sm.ReplicationSource, isLeader bool) {
	first := n.initialSourceAddress.Load()
	switch primary := n.Conf.View().List("replicaof"); {
	case first != nil && now.Phase != sm.ReplicationNone:
		n.initialSourceAddress.Store(nil)
		n.replicaOfHandled = true
	case first != nil && isLeader && n.machine.Semantics() >= uint64(keyspace.SemanticsOfReplicaGroups):
		if err := n.StartReplication(*first); err != nil && !errors.Is(err, commit.ErrUndecided) {
			n.Log.Error("Cannot replicate from the server named by replicaof", "server", *first, "err", err)
			n.initialSourceAddress.Store(nil)
			n.replicaOfHandled = true
		}
	case first == nil && !n.replicaOfHandled:
		n.replicaOfHandled = true
		if len(primary) == 2 && !(now.Active() && now.Address == net.JoinHostPort(primary[0], primary[1])) {
			n.Log.Warn("Ignoring replicaof, because this group already has data or replicates from another server; use REPLICAOF to "+
				"change the source", "replicaof", strings.Join(primary, " "))
		}
	}
}

// StartReplication makes the group replicate from the server at address, and waits until this is
// applied.
func (n *Importer) StartReplication(address string) error { return n.control("BEGIN", address) }

// StopReplication makes the group stop replicating, and waits until this is applied.
func (n *Importer) StopReplication() error { return n.control("END") }

// replicateLoop replicates until ctx is canceled, and reconnects after errors. It gives up at a
// command or a full sync that cannot be applied here.
func (n *Importer) replicateLoop(ctx context.Context) {
	last, copies := "", 0
	for ctx.Err() == nil {
		var result linkResult
		run, err := n.replicate(ctx, &result)
		n.link.Store(nil)
		if ctx.Err() != nil {
			return
		}
		if errors.Is(err, redisdir.ErrLarge) {
			err = errCannotReplicate{fmt.Errorf("%w; a max-request-size above %d raises the limit", err, n.commandBytesMax())}
		}
		text := oneLine(err.Error())
		n.lastError.Store(&text)
		var permanent errCannotReplicate
		if errors.As(err, &permanent) || errors.Is(err, redisrepl.ErrUnreadable) {
			n.abandonedRun.Store(run)
			n.Log.Error("Replication stopped before a command that cannot be applied. Use REPLICAOF host port to retry, or REPLICAOF NO "+
				"ONE to continue without the source", "err", text)
			return
		}
		pause := reconnectDelay
		if result.becameStable {
			copies = 0
		} else if result.beganFullSync {
			copies++
			pause = retryAfter(copies)
		}
		if text != last || pause > reconnectDelay {
			n.Log.Warn("The link to the replication source is down",
				"server", n.machine.ReplicationSource().Address, "next attempt in", pause, "err", text)
			last = text
		}
		n.pause(ctx, run, pause)
	}
}

// linkResult says how far a connection to the source got.
type linkResult struct {
	beganFullSync bool // the source began a full sync
	becameStable  bool // streaming resumed without a full sync, or lasted for stableLinkTime after one
}

// retryAfter returns the delay after the given number of consecutive full syncs: 1, 4, 16 seconds
// and so on. Each full sync costs the source a fork.
func retryAfter(copies int) time.Duration {
	return min(reconnectDelay<<(2*min(copies-1, 8)), fullSyncDelayMax)
}

// pause sleeps for the given time. It returns early if ctx is canceled or REPLICAOF has ended the
// run.
func (n *Importer) pause(ctx context.Context, run uint64, left time.Duration) {
	for ; left > 0; left -= reconnectDelay {
		select {
		case <-ctx.Done():
			return
		case <-time.After(reconnectDelay):
		}
		if n.machine.ReplicationSource().LeaderRunNumber != run {
			return
		}
	}
}

// commandBytesMax returns the maximum size of a command, a transaction or a string from the source.
func (n *Importer) commandBytesMax() int64 {
	return max(n.Conf.Bytes("max-request-size"), n.MemoryLimitBytes/memoryShare)
}

// errCannotReplicate is the error for a command that the source has executed and that cannot be
// applied here.
type errCannotReplicate struct{ error }

// source returns the settings for a connection to the Redis server at address.
func (n *Importer) source(address string) (from redisrepl.Source, err error) {
	view := n.Conf.View()
	from = redisrepl.Source{
		Address: address, User: view.String("masteruser"), Password: view.String("masterauth"),
		AnnouncedPort: int(view.Int("port")), IdleTimeout: time.Duration(view.Int("repl-timeout")) * time.Second,
		CommandBytesMax: n.commandBytesMax(), CommandRenames: n.renames(),
	}
	if port := view.Int("replica-announce-port"); port != 0 {
		from.AnnouncedPort = int(port)
	}
	if view.Bool("tls-replication") {
		from.TLS, err = tlsconf.Source(view)
	}
	return from, err
}

// QuerySource sends one command to a prospective source. It connects and logs in as the link does,
// using tls-replication, masteruser and masterauth.
func (n *Importer) QuerySource(ctx context.Context, address string, within time.Duration, args ...string) (r client.Reply, err error) {
	err = n.withSourceConn(ctx, address, within, func(conn *client.Conn) (err error) {
		r, err = conn.Do(within, args...)
		return err
	})
	return r, err
}

// withSourceConn calls f with a connection to a source that has logged in within timeout.
func (n *Importer) withSourceConn(ctx context.Context, address string, timeout time.Duration, f func(*client.Conn) error) error {
	source, err := n.source(address)
	if err != nil {
		return err
	}
	raw, err := source.Connect(ctx)
	if err != nil {
		return err
	}
	defer raw.Close()
	defer context.AfterFunc(ctx, func() { raw.Close() })()
	conn := client.NewConn(raw)
	if login := source.Login(); login != nil {
		if _, err := conn.Do(timeout, login...); err != nil {
			return err
		}
	}
	return f(conn)
}

// ReplicationStatus describes the progress of replication in Redis' terms. Only the leader has the
// link to the source. The other nodes infer from the log whether the link is up: the source sends
// something every few seconds, and the leader proposes it.
type ReplicationStatus struct {
	sm.ReplicationSource
	SourceHost   string
	SourcePort   int
	LinkState    string        // connect, sync or connected
	LinkIdleTime time.Duration // see IdleTime
	LastError    string        // on the leader: why it has no link
	LinkDownFor  time.Duration // on the leader: how long it has had no link
	Lag          time.Duration // on the leader: see lag.go. On other nodes, or if the source reports no offset, it is LinkIdleTime
}

// State returns the current ReplicationStatus.
func (n *Importer) State(isLeader bool) ReplicationStatus {
	f := ReplicationStatus{ReplicationSource: n.machine.ReplicationSource(), LinkState: "connect"}
	host, port, err := net.SplitHostPort(f.Address)
	if err == nil {
		f.SourceHost = host
		f.SourcePort, _ = strconv.Atoi(port)
	}
	f.LinkIdleTime = n.IdleTime()
	up, now := n.link.Load() != nil, n.Clock.Mono()
	lag, known := n.lag.lag(now, uint64(f.StreamOffset()))
	if f.Lag = f.LinkIdleTime; isLeader && known {
		f.Lag = lag
	}
	if isLeader && !up {
		f.LinkDownFor = time.Duration(now - n.lastLinkUpNanos.Load())
	}
	if !isLeader {
		up = f.LinkIdleTime < time.Duration(n.Conf.Int("repl-timeout"))*time.Second
	} else if lastErr := n.lastError.Load(); lastErr != nil && !up {
		f.LastError = *lastErr
	}
	switch {
	case up && f.Phase == sm.ReplicationCopying:
		f.LinkState = "sync"
	case up && f.Phase == sm.ReplicationStreaming:
		f.LinkState = "connected"
	}
	return f
}

// StreamOffset returns the group's offset in the replication stream. It returns 0 until a full sync
// has completed.
func (f *ReplicationStatus) StreamOffset() int64 {
	if f.Phase != sm.ReplicationStreaming {
		return 0
	}
	return int64(f.ReplicationOffset)
}

// IdleTime returns the time since the log last received something from the source.
func (n *Importer) IdleTime() time.Duration {
	return time.Duration(n.Clock.Mono() - n.lastActivityNanos.Load())
}

// GaveUp reports whether this node has stopped the given run at a command that cannot be applied
// here.
func (n *Importer) GaveUp(run uint64) bool { return n.abandonedRun.Load() == run }
