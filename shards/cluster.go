// Package shards combines several groups into one cluster, which divides the keys by their hash
// slots. docs/design/shards.md explains the design.
//
// The log of each shard records which slots it serves: see package slot. This package proposes the
// changes of that table, and redirects clients to other shards. What it keeps in memory is only a
// hint, so any of its work may stop at any moment, and the next leader continues it.
//
//	link.go, handle_request.go   requests between shards
//	map.go                       what this node knows of the other shards
//	health.go, console.go        alarms, metrics, and requests of the web console
//	identity.go, claim.go        which group is a shard; new groups at a shard's address
//	emptied.go, resumed.go       shards of a cache that have lost their disks
//	fetch.go, handoff.go         the target and the source of a move
//	common.go, relay.go          users, functions, directives and messages, which all shards share
//	events.go                    keyspace events of other shards
//	search.go                    searches in all shards, and the definitions of indexes
//	operate.go                   RAFT SHARD, with balance.go, leaders.go, replicate.go and rejoin.go
//	one_server.go                subscribers, scripts and statistics of other shards
//	forward.go, forward_*.go     the cluster's part in forwarding the commands of plain clients
//	router                       how these commands are divided among the shards
//
// # Goroutines
//
// Start starts one for each job; they sleep while the group is not a shard. Each request to another
// shard may have one, and so may the messages for each shard and the events from it. Go starts one
// for a client's command. Stop cancels them all, and Wait waits for them.
package shards

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"log/slog"
	"math/rand/v2"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redoubt-db/redoubt/commit"
	"github.com/redoubt-db/redoubt/conf"
	"github.com/redoubt-db/redoubt/internal/client"
	"github.com/redoubt-db/redoubt/internal/health"
	"github.com/redoubt-db/redoubt/internal/longlock"
	"github.com/redoubt-db/redoubt/internal/nodestate"
	"github.com/redoubt-db/redoubt/internal/pool"
	"github.com/redoubt-db/redoubt/internal/slot"
	"github.com/redoubt-db/redoubt/members"
	"github.com/redoubt-db/redoubt/resp"
	"github.com/redoubt-db/redoubt/resp/words"
	"github.com/redoubt-db/redoubt/sm"
)

// Options are what a Cluster needs of its node.
type Options struct {
	Conf   *conf.Set
	Log    *slog.Logger
	Clock  *members.LogClock
	Writer Writer
	State  *nodestate.State // a new one by default; ClaimedByCluster is set with Cluster.mu held

	DescribeGroup  func() Group                  // describes this node's group
	IsLeader       func() bool                   // whether this node is the group's leader
	IsNewGroup     func() bool                   // whether this node formed a new group at startup
	IsFirstStartup func() bool                   // likewise, also together with other nodes
	ClientsPaused  func() bool                   // whether CLIENT PAUSE is in force
	GrowthRefusal  func() resp.Value             // the reply to writes that need more space; resp.None if they are accepted
	AddLogBytes    func(bytes int)               // is called with the number of bytes that a move is about to add to the log
	ShardsPassword func() string                 // the password of keyspace.ShardsUser
	ReplicateFrom  func(address string) error    // makes the group replicate from a Redis server; "" stops replication
	TransferLeader func(node uint64) error       // makes a member of the group its leader
	Alarms         func() []health.Alarm         // the alarms of the group
	ReplicaLink    func() health.ReplicationLink // the state of the link to the group's replication source

	// Connect connects to the client port of a node, without authenticating.
	Connect func(ctx context.Context, address string) (net.Conn, error)

	// ServeConsole runs a request of the web console of another shard.
	ServeConsole func(ctx context.Context, request []byte) ([]byte, error)

	// CallRedis sends one command to a Redis server from which the cluster is going to replicate.
	CallRedis func(ctx context.Context, address string, within time.Duration, args ...string) (client.Reply, error)
}

// Writer is the log of this node's group: a commit.Writer, or that of the simulation.
type Writer interface {
	Submit(db uint32, args [][]byte, done commit.ReplyCallback)
	SubmitDurable(db uint32, args [][]byte, done commit.ReplyCallback)
	Ask(args [][]byte) (string, error)
	AwaitReadIndex() error
	AwaitSync()
	Pin(revision uint64)
	Timeout() time.Duration
}

// Cluster is one node's part in a cluster of shards. Any goroutine may use it after SetMachine.
type Cluster struct {
	Events *EventExchange

	o            Options
	machine      *sm.Machine
	periodicJobs []*periodicJob
	ctx          context.Context
	cancel       context.CancelFunc
	workers      sync.WaitGroup

	// The simulation replaces these two.
	connect     func(ctx context.Context, address string) (net.Conn, error)
	startWorker func(work func())

	operatorCommandMu longlock.Mutex // serializes the commands of operators
	commonSyncMu      longlock.Mutex // held while this node copies users, functions and directives
	clusterWideState  atomic.Pointer[clusterWideSnapshot]
	lastCommonSync    atomic.Pointer[commonSyncState]

	slotMapVersion atomic.Uint64 // increases when this node learns that slots have new owners
	logReplayed    atomic.Bool   // the log has been replayed, so requests of other shards are answered
	splitsCommands atomic.Bool   // cross-shard is split

	incarnation uint64 // see keyspace.RelayID
	relaySerial atomic.Uint64

	mu                  sync.Mutex // innermost; guards the fields below, and those of peersByShardID
	peersByShardID      map[uint64]*peerShard
	slotOwnersFromPeers slot.Spans                // the newest owners according to the tables of peers; nil if there are none
	idleConnsByAddress  map[string][]*peerConn    // by address
	pingsByAddress      map[string]*pendingPing   // see sharedPing
	importersByShardID  map[uint64]importingShard // shards that copy slots from this node
	slotTableHash       cachedTableHash
	handoff             pendingHandoff
	claims              claimState
	moves               slotMoveProgress
}

// periodicJob is work that a node repeats while its group is a shard.
type periodicJob struct {
	description        string // for log messages
	leaderOnly         bool
	runsWhileSuspended bool // it also runs while slot.Table.Suspended is set
	run                func(*slot.Table) error
	wake               chan struct{}
	lastErr            atomic.Pointer[string] // the error of the last run; nil if that succeeded
}

// jobEvery is how often a job runs if nothing wakes it, and how long it sleeps on average after an
// error.
const jobEvery = 250 * time.Millisecond

// retryEvery is the pause between attempts to reach a shard while a caller waits for it. It is
// shorter than the time for which a new group waits before it serves, so a claim reaches that group
// first.
const retryEvery = 100 * time.Millisecond

// New returns a Cluster that does nothing yet.
func New(o Options) *Cluster {
	o.State = cmp.Or(o.State, &nodestate.State{})
	c := &Cluster{o: o, peersByShardID: map[uint64]*peerShard{}, idleConnsByAddress: map[string][]*peerConn{},
		importersByShardID: map[uint64]importingShard{}, pingsByAddress: map[string]*pendingPing{}, incarnation: rand.Uint64()}
	c.connect = o.Connect
	c.startWorker = c.workers.Go
	c.claims.nodeStartedAt = time.Now()
	c.ctx, c.cancel = context.WithCancel(context.Background())
	c.Events = &EventExchange{cluster: c, clockID: rand.Uint64() | 1, startedAt: time.Now(), readers: map[uint64]*eventReader{}}
	c.Events.job = &periodicJob{description: "read the events of other shards", run: c.Events.startReaders}
	c.periodicJobs = []*periodicJob{
		{description: "ask the other shards", run: c.pollPeers},
		{description: "note what other shards say", leaderOnly: true, run: c.recordPeerState},
		{description: "fetch slots", leaderOnly: true, run: c.fetchAndRecord},
		{description: "track the progress of a move", runsWhileSuspended: true, run: c.trackMove},
		{description: "learn whether given slots were taken", leaderOnly: true, run: c.resolveHandoff},
		{description: "remove keys that have moved away", leaderOnly: true, runsWhileSuspended: true, run: c.sweep},
		{description: "copy users, functions and directives", leaderOnly: true, run: c.syncCommon},
		{description: "empty a shard that is leaving", leaderOnly: true, run: c.drain},
		{description: "take the place of a lost group", leaderOnly: true, runsWhileSuspended: true, run: c.replacePredecessor},
		c.Events.job,
	}
	for _, j := range c.periodicJobs {
		j.wake = make(chan struct{}, 1)
	}
	return c
}

// SetMachine sets the state machine. It must be called before the machine applies anything.
func (c *Cluster) SetMachine(m *sm.Machine) {
	c.machine = m
	readConf := func([]string) { c.splitsCommands.Store(c.o.Conf.String("cross-shard") == "split") }
	c.o.Conf.Subscribe(readConf)
	readConf(nil)
}

// Start begins the jobs.
func (c *Cluster) Start() {
	for _, j := range c.periodicJobs {
		c.Go(func() { c.runJob(j) })
	}
}

// Go runs work on a new goroutine, unless Stop was called. Work that waits for other shards must
// not occupy a pool worker, since their responses may depend on a worker of this node.
func (c *Cluster) Go(work func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.ctx.Err() == nil {
		c.startWorker(work)
	}
}

// Stop prevents further work from starting, and closes the connections to other shards.
func (c *Cluster) Stop() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.cancel()
}

// Context ends at Stop.
func (c *Cluster) Context() context.Context { return c.ctx }

// Wait returns when all goroutines have exited. The batcher must be closed first.
func (c *Cluster) Wait() { c.workers.Wait() }

// TableChanged is called when the table has changed. It does not block.
func (c *Cluster) TableChanged(old, t *slot.Table) {
	if old == nil || t == nil || old.Handoff != t.Handoff || !slices.Equal(old.Spans, t.Spans) {
		c.slotMapVersion.Add(1)
	}
	if old == nil || t == nil || old.Cluster != t.Cluster || old.Version != t.Version ||
		!slices.EqualFunc(old.Shards, t.Shards, sameGroup) {
		c.forgetPeers(old, t)
	} else if old.Import != nil && t.Import != nil && old.Handoff == t.Handoff { // most likely only a page was copied
		return
	}
	c.wake()
}

func sameGroup(a, b slot.Shard) bool { return a.GroupIdentity == b.GroupIdentity }

func (c *Cluster) wake() {
	for _, j := range c.periodicJobs {
		j.runSoon()
	}
}

func (j *periodicJob) runSoon() {
	select {
	case j.wake <- struct{}{}:
	default:
	}
}

func (c *Cluster) runJob(j *periodicJob) {
	for c.ctx.Err() == nil {
		if c.stepJob(j) != nil {
			c.sleep(rand.N(2 * jobEvery)) // with jitter, so that two shards do not conflict again
			continue
		}
		var tick <-chan time.Time
		if c.machine.Slots() != nil {
			tick = time.After(jobEvery)
		}
		select {
		case <-j.wake:
		case <-tick:
		case <-c.ctx.Done():
		}
	}
}

// stepJob runs a job once, if it is this node's to run.
func (c *Cluster) stepJob(j *periodicJob) (err error) {
	if t := c.machine.Slots(); t != nil && (!j.leaderOnly || c.o.IsLeader()) && (j.runsWhileSuspended || !t.Suspended) {
		err = j.run(t)
	}
	c.report(j, err)
	return err
}

// report records the error of a job for RAFT SHARD LIST, and logs the first of a series.
func (c *Cluster) report(j *periodicJob, err error) {
	if err == nil || isError(err, slot.ErrOutdated) || c.ctx.Err() != nil {
		j.lastErr.Store(nil)
		return
	}
	text := "cannot " + j.description + ": " + err.Error()
	if j.lastErr.Swap(&text) == nil {
		c.o.Log.Warn("This shard cannot "+j.description+" now, and tries again", "err", err)
	}
}

func (c *Cluster) sleep(d time.Duration) {
	select {
	case <-time.After(d):
	case <-c.ctx.Done():
	}
}

// isActiveLeader reports whether a long job of the leader may continue.
func (c *Cluster) isActiveLeader() bool { return c.ctx.Err() == nil && c.o.IsLeader() }

// errOutcomeUnknown is the error of a request that may or may not have been applied.
var errOutcomeUnknown = errors.New(string(commit.OutcomeUnknown.Text()))

// submit proposes a request, and returns its reply in RESP2 when the request is on disk. An error
// reply is a client.ErrorReply.
func (c *Cluster) submit(db uint32, args ...[]byte) ([]byte, error) {
	replies := make(chan []byte, 1)
	c.o.Writer.SubmitDurable(db, args, func(reply []byte, _ bool) { replies <- bytes.Clone(reply) })
	reply := <-replies
	c.o.Writer.AwaitSync() // a single node applies before it syncs, and other shards must not see a change that it can still lose
	switch {
	case len(reply) == 0:
		return nil, errOutcomeUnknown
	case reply[0] == '-':
		return nil, client.ErrorReply(bytes.TrimSpace(reply[1:]))
	}
	return reply, nil
}

// change proposes a change of this shard's table.
func (c *Cluster) change(change slot.Change, data []byte) error {
	_, err := c.submit(0, []byte(sm.SlotsCommand), slot.Encode(&change), data)
	if err == nil {
		c.o.Log.Debug("This shard has changed its table of slots", "step", change.Op, "closing", change.CaughtUp)
	}
	return err
}

// isError is errors.Is for errors that were transmitted as text.
func isError(err, kind error) bool { return err != nil && strings.HasSuffix(err.Error(), kind.Error()) }

// ErrorReply returns the reply for an error of this package. A text that begins with an upper-case
// word already has its error code.
func ErrorReply(err error) resp.Value {
	text := words.OneLine(err.Error())
	if code, _, _ := strings.Cut(text, " "); strings.Trim(code, "ABCDEFGHIJKLMNOPQRSTUVWXYZ") != "" {
		text = "ERR " + text
	}
	return resp.Error(text)
}

// forEachShard runs f concurrently for all shards of a table, and returns the first error.
func forEachShard(t *slot.Table, f func(i int, id uint64) error) error {
	var all pool.Group
	errs := make([]error, len(t.Shards))
	for i, s := range t.Shards {
		all.Go(func() { errs[i] = f(i, s.ID) })
	}
	all.Wait()
	return cmp.Or(errs...)
}
