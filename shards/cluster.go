// Package shards makes several groups one cluster, which divides the keys by their hash slots. docs/design/shards.md has the reasons.
//
// The log of each shard says which slots it serves: see package slot. This package proposes the changes of that table, and tells clients where
// other slots are. What it keeps in memory is only a hint, so any of its work may end at any moment, and the next leader goes on.
//
//	link.go, answer.go       how shards ask each other
//	map.go                   what this node has heard of the others
//	identity.go, claim.go    which group is a shard, wherever it runs; new groups at a shard's address
//	fetch.go, give.go        the two ends of a move
//	common.go, relay.go      users, functions, directives and messages, which all shards have
//	operate.go               RAFT SHARD, with balance.go, leaders.go, follow.go and rejoin.go
//	forward.go               commands of clients that know nothing of slots, with forward_*.go
//
// # Goroutines
//
// Start starts one for each job; they sleep while the group is alone. Each question to another shard may have one, and so may the messages for
// each shard. Go starts one for a client's command, and a timer watches its connection. Stop ends them all, and Wait waits for them.
package shards

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"log/slog"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redoubt-db/redoubt/commit"
	"github.com/redoubt-db/redoubt/conf"
	"github.com/redoubt-db/redoubt/internal/client"
	"github.com/redoubt-db/redoubt/members"
	"github.com/redoubt-db/redoubt/resp"
	"github.com/redoubt-db/redoubt/resp/words"
	"github.com/redoubt-db/redoubt/shards/slot"
	"github.com/redoubt-db/redoubt/sm"
)

// Options are what a Cluster needs of its node.
type Options struct {
	Conf   *conf.Set
	Log    *slog.Logger
	Clock  *members.Clock
	Writer *commit.Writer

	Group  func() Group               // describes this node's group
	Leads  func() bool                // whether this node is its leader
	Founds func() bool                // whether this start of the node has formed a new group
	Paused func() bool                // whether CLIENT PAUSE is in force
	Spend  func(bytes int)            // is told how many bytes a move is about to add to the log
	Key    func() string              // the password of keyspace.ShardsUser
	Follow func(address string) error // has the group follow a server of Redis; "" ends that
	Lead   func(node uint64) error    // makes a member of the group its leader

	// AskRedis sends one command to a server of Redis that is to be followed.
	AskRedis func(ctx context.Context, address string, within time.Duration, args ...string) (client.Reply, error)
}

// Cluster is one node's part in a cluster of shards. Any goroutine may use it after Join.
type Cluster struct {
	o       Options
	machine *sm.Machine
	jobs    []*job
	life    context.Context
	end     context.CancelFunc
	running sync.WaitGroup

	operating sync.Mutex // held by one command of an operator at a time
	copying   sync.Mutex // held while this node copies what is common
	common    atomic.Pointer[commonState]
	compared  compared // only followCommon uses it

	mapVersion atomic.Uint64              // rises when this node learns of other owners of slots
	answering  atomic.Bool                // the log is replayed, so other shards get answers
	claimed    atomic.Pointer[resp.Value] // see Claimed; stored with mu held

	mu      sync.Mutex // innermost; guards the fields below, and those of peers
	peers   map[uint64]*peer
	known   slot.Spans         // the newest facts in the tables of peers; nil if there are none
	idle    map[string][]*line // by address
	readers map[uint64]reader  // shards that copy slots from this node
	sealed  sealed
	gift    seenGift
	claims  claimState
	pings   map[string]pingState // by address
}

// job is work that a node repeats while its group is a shard.
type job struct {
	what    string // for the log
	leader  bool   // only the leader does it
	doubted bool   // it also runs while slot.Table.Doubt is set
	run     func(*slot.Table) error
	wake    chan struct{}
	fault   atomic.Pointer[string] // of its last run; nil if that went well
}

// jobEvery is how often a job runs if nothing wakes it, and how long it rests after an error.
const jobEvery = 250 * time.Millisecond

// retryEvery is the pause between attempts to reach a shard while somebody waits for it. It is shorter than the time for which a new
// group waits before it serves, so a claim reaches that group first.
const retryEvery = 100 * time.Millisecond

// New returns a Cluster that does nothing yet.
func New(o Options) *Cluster {
	c := &Cluster{o: o, peers: map[uint64]*peer{}, idle: map[string][]*line{}, readers: map[uint64]reader{}, pings: map[string]pingState{}}
	c.claims.started = time.Now()
	c.life, c.end = context.WithCancel(context.Background())
	c.jobs = []*job{
		{what: "ask the other shards", run: c.survey},
		{what: "note what other shards say", leader: true, run: c.noteNews},
		{what: "fetch slots", leader: true, run: c.fetch},
		{what: "learn whether given slots were taken", leader: true, run: c.endGift},
		{what: "remove keys that have moved away", leader: true, doubted: true, run: c.sweep},
		{what: "copy users, functions and directives", leader: true, run: c.followCommon},
		{what: "empty a shard that is leaving", leader: true, run: c.drain},
	}
	for _, j := range c.jobs {
		j.wake = make(chan struct{}, 1)
	}
	return c
}

// Join gives the Cluster the state machine, before that applies anything.
func (c *Cluster) Join(m *sm.Machine) { c.machine = m }

// Start begins the jobs.
func (c *Cluster) Start() {
	for _, j := range c.jobs {
		c.Go(func() { c.repeat(j) })
	}
}

// Go runs work on a goroutine of its own, unless Stop was called. Work that waits for other shards must not take a place in a pool, since
// their answers may need one here.
func (c *Cluster) Go(work func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.life.Err() == nil {
		c.running.Go(work)
	}
}

// Stop lets no further work begin, and closes the connections to other shards.
func (c *Cluster) Stop() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.end()
}

// Wait returns when all work has ended. The batcher must be closed before.
func (c *Cluster) Wait() { c.running.Wait() }

// Changed is called when the table has changed. It does not block.
func (c *Cluster) Changed(old, t *slot.Table) {
	if old == nil || t == nil || old.Out != t.Out || !slices.Equal(old.Spans, t.Spans) {
		c.mapVersion.Add(1)
	}
	if old == nil || t == nil || old.Cluster != t.Cluster || old.Version != t.Version || !slices.EqualFunc(old.Shards, t.Shards, sameGroup) {
		c.forgetPeers(old, t)
	} else if old.In != nil && t.In != nil && old.Out == t.Out { // most likely only a page was copied
		return
	}
	c.wake()
}

func sameGroup(a, b slot.Shard) bool { return a.Identity == b.Identity }

func (c *Cluster) wake() {
	for _, j := range c.jobs {
		select {
		case j.wake <- struct{}{}:
		default:
		}
	}
}

func (c *Cluster) repeat(j *job) {
	for c.life.Err() == nil {
		var tick <-chan time.Time
		var err error
		if t := c.machine.Slots(); t != nil {
			if (!j.leader || c.o.Leads()) && (j.doubted || !t.Doubt) {
				err = j.run(t)
			}
			tick = time.After(jobEvery)
		}
		if c.report(j, err); err != nil {
			c.rest(rand.N(2 * jobEvery)) // at random, so that two shards do not get in each other's way again
			continue
		}
		select {
		case <-j.wake:
		case <-tick:
		case <-c.life.Done():
		}
	}
}

// report keeps the error of a job for RAFT SHARD LIST, and logs the first of a series.
func (c *Cluster) report(j *job, err error) {
	if err == nil || is(err, slot.ErrOutdated) || c.life.Err() != nil {
		j.fault.Store(nil)
		return
	}
	text := "cannot " + j.what + ": " + err.Error()
	if j.fault.Swap(&text) == nil {
		c.o.Log.Warn("This shard cannot "+j.what+" now, and tries again", "err", err)
	}
}

func (c *Cluster) rest(d time.Duration) {
	select {
	case <-time.After(d):
	case <-c.life.Done():
	}
}

// drives reports whether a long job of the leader may go on.
func (c *Cluster) drives() bool { return c.life.Err() == nil && c.o.Leads() }

// errUndecided is the error of a request that may or may not have been applied.
var errUndecided = errors.New(string(commit.OutcomeUnknown.Text()))

// submit proposes a request, and returns its reply in RESP2 when the request is on disk. An error reply is a client.Refusal.
func (c *Cluster) submit(db uint32, args ...[]byte) ([]byte, error) {
	replies := make(chan []byte, 1)
	c.o.Writer.Submit(db, args, func(reply []byte, _ bool) { replies <- bytes.Clone(reply) })
	reply := <-replies
	c.o.Writer.AwaitSync() // a group of one applies first, and no other shard may hear of a change that it can still lose
	switch {
	case len(reply) == 0:
		return nil, errUndecided
	case reply[0] == '-':
		return nil, client.Refusal(bytes.TrimSpace(reply[1:]))
	}
	return reply, nil
}

// change proposes a change of this shard's table.
func (c *Cluster) change(change slot.Change, data []byte) error {
	_, err := c.submit(0, []byte(sm.SlotsCommand), slot.Encode(&change), data)
	if err == nil {
		c.o.Log.Debug("This shard has changed its table of slots", "step", change.Op, "closing", change.Closing)
	}
	return err
}

// is is errors.Is for errors that have travelled as text.
func is(err, kind error) bool { return err != nil && strings.HasSuffix(err.Error(), kind.Error()) }

// ErrorReply returns the reply for an error of this package. A text that begins with a word in capitals has its code already.
func ErrorReply(err error) resp.Value {
	text := words.OneLine(err.Error())
	if code, _, _ := strings.Cut(text, " "); strings.Trim(code, "ABCDEFGHIJKLMNOPQRSTUVWXYZ") != "" {
		text = "ERR " + text
	}
	return resp.Error(text)
}

// each runs f for all shards of a table at the same time, and returns the first error.
func each(t *slot.Table, f func(i int, id uint64) error) error {
	var all sync.WaitGroup
	faults := make([]error, len(t.Shards))
	for i, s := range t.Shards {
		all.Go(func() { faults[i] = f(i, s.ID) })
	}
	all.Wait()
	return cmp.Or(faults...)
}
