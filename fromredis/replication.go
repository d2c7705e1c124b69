package fromredis

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redoubt-db/redoubt/commit"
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
	lastSource        sm.ReplicationSource // the result of [sm.Machine.ReplicationSource] at the last Tick
	lastReceivedCount uint64               // the result of [sm.Machine.SourceRequests] at the last Tick
	cancel            context.CancelFunc

	// Only replicateLoop uses these fields.
	sourceMembers   sourceMembers
	hasWaitedInVain bool // see sourceLink.requestStream

	// directiveMu is held while the replicaof directive is proposed, so that a command follows it.
	directiveMu sync.Mutex

	running atomic.Bool
	// the run that stopped at a command that cannot be applied here; a retry would fail at the same
	// command
	abandonedRun         atomic.Uint64
	initialSourceAddress atomic.Pointer[string] // the replicaof address of a new group; nil once the state machine has recorded it
	lastActivityNanos    atomic.Int64           // when Tick last saw something from the source, in monotonic nanoseconds
	link                 atomic.Pointer[sourceLink]
	lastError            atomic.Pointer[string] // the last error of the link; nil after a successful connection
	lastLinkUpNanos      atomic.Int64           // when a link was last found not to be missing, in monotonic nanoseconds
	lastStreamingNanos   atomic.Int64           // see ReplicationStatus.SinceStreaming; in monotonic nanoseconds
	lag                  lagTracker
}

// IsReplica reports whether the group replicates from a source, or is about to. Clients may not
// write then.
func (i *Importer) IsReplica() bool {
	return i.machine.IsReplica() || i.initialSourceAddress.Load() != nil
}

// Tick starts replication when this node becomes the leader, and stops it when the node loses
// leadership. It must be called regularly, and always by the same goroutine. It starts goroutines
// through run; they exit when stop is closed.
func (i *Importer) Tick(isLeader bool, run func(func()), stop <-chan struct{}) {
	now := i.machine.ReplicationSource()
	isNew := now.Address != i.lastSource.Address || !now.Active()
	if isNew || !isLeader {
		i.lastLinkUpNanos.Store(i.Clock.Mono())
		i.lag.reset(i.Clock.Mono())
	} else if i.link.Load() != nil {
		i.lastLinkUpNanos.Store(i.Clock.Mono())
	}
	i.lastSource.LeaderRunNumber = now.LeaderRunNumber // each attempt to connect is a new run, which is not progress
	received := i.machine.SourceRequests()
	hasProgressed := now != i.lastSource || received != i.lastReceivedCount
	if hasProgressed {
		i.lastSource, i.lastReceivedCount = now, received
		i.lastActivityNanos.Store(i.Clock.Mono())
	}
	if isNew || now.Phase == sm.ReplicationStreaming && (hasProgressed || i.link.Load() != nil) {
		i.lastStreamingNanos.Store(i.Clock.Mono())
	}
	i.applyReplicaOf(&now, isLeader)
	// during an import, the source is a file
	wanted := isLeader && now.Active() && i.abandonedRun.Load() != now.LeaderRunNumber && !i.Importing()
	switch {
	case wanted && i.running.CompareAndSwap(false, true):
		ctx, cancel := context.WithCancel(context.Background())
		i.cancel = cancel
		i.lag.reset(i.lastActivityNanos.Load())
		run(func() {
			defer i.running.Store(false)
			defer cancel()
			i.replicateLoop(ctx)
		})
		run(func() {
			select {
			case <-stop:
				cancel()
			case <-ctx.Done():
			}
		})
	case !wanted && i.cancel != nil:
		i.cancel()
		i.cancel = nil
	}
}

// applyReplicaOf makes a new group replicate from the server that the replicaof directive names.
func (i *Importer) applyReplicaOf(now *sm.ReplicationSource, isLeader bool) {
	i.directiveMu.Lock()
	defer i.directiveMu.Unlock()
	first := i.initialSourceAddress.Load()
	switch {
	case first != nil && now.Phase != sm.ReplicationNone:
		i.initialSourceAddress.Store(nil)
	case first != nil && isLeader && i.machine.Semantics() >= uint64(keyspace.SemanticsOfReplicaGroups):
		if err := i.control("BEGIN", *first); err != nil && !errors.Is(err, commit.ErrUndecided) {
			i.Log.Error("Cannot replicate from the server named by replicaof", "server", *first, "err", err)
			i.initialSourceAddress.Store(nil)
		}
	}
}

// StartReplication makes the group replicate from the server at address, and waits until this is
// applied.
func (i *Importer) StartReplication(address string) error {
	i.overrideDirective()
	return i.control("BEGIN", address)
}

// StopReplication makes the group stop replicating, and waits until this is applied.
func (i *Importer) StopReplication() error {
	if first := i.overrideDirective(); first != nil && i.machine.ReplicationSource().Phase == sm.ReplicationNone {
		// Only a replication that has begun can be recorded as ended, and only that keeps the next
		// startup from following the line. If this fails, END reports what matters.
		_ = i.control("BEGIN", *first)
	}
	err := i.control("END")
	if !errors.Is(err, commit.ErrUndecided) && !i.machine.IsReplica() { // it may never have begun
		return nil
	}
	return err
}

// overrideDirective keeps a replicaof directive that has not taken effect yet from undoing a
// command. It returns that directive's address, or nil.
func (i *Importer) overrideDirective() *string {
	i.directiveMu.Lock()
	defer i.directiveMu.Unlock()
	return i.initialSourceAddress.Swap(nil)
}

// replicateLoop replicates until ctx is canceled, and reconnects after errors. It gives up at a
// command or a full sync that cannot be applied here.
func (i *Importer) replicateLoop(ctx context.Context) {
	last, copies := "", 0
	i.hasWaitedInVain = false
	for ctx.Err() == nil {
		var result linkResult
		run, err := i.replicate(ctx, &result)
		i.link.Store(nil)
		if ctx.Err() != nil {
			return
		}
		if errors.Is(err, redisdir.ErrLarge) {
			err = errCannotReplicate{fmt.Errorf("%w; a max-request-size above %d raises the limit", err, i.commandBytesMax())}
		}
		text := oneLine(err.Error())
		i.lastError.Store(&text)
		var permanent errCannotReplicate
		if errors.As(err, &permanent) || errors.Is(err, redisrepl.ErrUnreadable) {
			i.abandonedRun.Store(run)
			i.Log.Error("Replication stopped before a command that cannot be applied. Use REPLICAOF host port to retry, or REPLICAOF NO "+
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
			i.Log.Warn("The link to the replication source is down",
				"server", i.machine.ReplicationSource().Address, "next attempt in", pause, "err", text)
			last = text
		}
		i.pause(ctx, run, pause)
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
func (i *Importer) pause(ctx context.Context, run uint64, left time.Duration) {
	for ; left > 0; left -= reconnectDelay {
		select {
		case <-ctx.Done():
			return
		case <-time.After(reconnectDelay):
		}
		if i.machine.ReplicationSource().LeaderRunNumber != run {
			return
		}
	}
}

// commandBytesMax returns the maximum size of a command, a transaction or a string from the source.
func (i *Importer) commandBytesMax() int64 {
	return max(i.Conf.Bytes("max-request-size"), i.MemoryLimitBytes/memoryShare)
}

// errCannotReplicate is the error for a command that the source has executed and that cannot be
// applied here.
type errCannotReplicate struct{ error }

// source returns the settings for a connection to the Redis server at address.
func (i *Importer) source(address string) (from redisrepl.Source, err error) {
	view := i.Conf.View()
	from = redisrepl.Source{
		Address: address, User: view.String("masteruser"), Password: view.String("masterauth"),
		AnnouncedPort: int(view.Int("port")), IdleTimeout: time.Duration(view.Int("repl-timeout")) * time.Second,
		CommandBytesMax: i.commandBytesMax(), CommandRenames: i.renames(),
	}
	if port := view.Int("replica-announce-port"); port != 0 {
		from.AnnouncedPort = int(port)
	}
	from.TLS, err = i.TLS.ToSource()
	return from, err
}

// QuerySource sends one command to a prospective source. It connects and logs in as the link does,
// using tls-replication, masteruser and masterauth.
func (i *Importer) QuerySource(ctx context.Context, address string, within time.Duration, args ...string) (r client.Reply, err error) {
	err = i.withSourceConn(ctx, address, within, func(conn *client.Conn) (err error) {
		r, err = conn.Do(within, args...)
		return err
	})
	return r, err
}

// withSourceConn calls f with a connection to a source that has logged in within timeout.
func (i *Importer) withSourceConn(ctx context.Context, address string, timeout time.Duration, f func(*client.Conn) error) error {
	source, err := i.source(address)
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

	// SinceStreaming is the time since this node last saw the link connected, or else since it
	// learned of the source. It keeps growing during a full sync.
	SinceStreaming time.Duration
}

// State returns the current ReplicationStatus.
func (i *Importer) State(isLeader bool) ReplicationStatus {
	f := ReplicationStatus{ReplicationSource: i.machine.ReplicationSource(), LinkState: "connect"}
	host, port, err := net.SplitHostPort(f.Address)
	if err == nil {
		f.SourceHost = host
		f.SourcePort, _ = strconv.Atoi(port)
	}
	f.LinkIdleTime = i.IdleTime()
	up, now := i.link.Load() != nil, i.Clock.Mono()
	f.SinceStreaming = time.Duration(now - i.lastStreamingNanos.Load())
	lag, known := i.lag.lag(now, uint64(f.StreamOffset()))
	f.Lag = f.LinkIdleTime
	if isLeader && known {
		f.Lag = lag
	}
	if isLeader && !up {
		f.LinkDownFor = time.Duration(now - i.lastLinkUpNanos.Load())
	}
	if !isLeader {
		up = f.LinkIdleTime < time.Duration(i.Conf.Int("repl-timeout"))*time.Second
	} else if lastErr := i.lastError.Load(); lastErr != nil && !up {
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
func (s *ReplicationStatus) StreamOffset() int64 {
	if s.Phase != sm.ReplicationStreaming {
		return 0
	}
	return int64(s.ReplicationOffset)
}

// IdleTime returns the time since the log last received something from the source.
func (i *Importer) IdleTime() time.Duration {
	return time.Duration(i.Clock.Mono() - i.lastActivityNanos.Load())
}

// GaveUp reports whether this node has stopped the given run at a command that cannot be applied
// here.
func (i *Importer) GaveUp(run uint64) bool { return i.abandonedRun.Load() == run }
