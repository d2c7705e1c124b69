// Package members forms the group of nodes that share one log, and keeps its members acquainted.
//
// Raft replicates the log, but it needs to be told who the members are and where they are reached. This package finds that out, and puts it into the log. It knows
// nothing of clients and sessions: the server gives it the functions in Options.
//
// # How members talk
//
// Once a second each member sends RAFT HELLO to the client port of each other member, says where it is reached itself, and gets a Hello: what the other node is, how far it
// has applied the log, what it suffers from, and which members it knows. Raft cannot do this, since it delivers nothing to a node whose address nobody knows. Addresses
// come from three places, and all are asked: the log, what members said lately, and what the configuration or the file MEMBERS named at the start (places.go).
//
// # How a group forms
//
// Find decides, before anything is opened, how a node comes to its group:
//
//   - The data directory belongs to a group: the node goes on in it.
//   - --join names members: the node asks them for the group's id, and takes over its directives.
//   - --initial-cluster names all first nodes: they wait for each other, and the node with the least address forms the group when all others say that they wait (forming.go).
//   - Nothing is named: the node forms a group of its own. Members of another group that know its address may claim it, as a member that has lost its disk (foreign.go).
//
// # How a member joins, leaves and is replaced
//
// A node that joins asks each member to add it. It becomes a learner, which gets all data and does not vote. When an entry that it has proposed comes back to it through the
// log, it has caught up, and makes itself a voter. Remove takes a member out for ever: its id never comes back, and its process ends. A new node at the address of a member
// that is surely gone replaces that member (members.go).
//
// # What a leader does
//
// It makes log time go on behind an outage, and gives shared leases their full time again (leader.go, time.go). It hands the leadership over when it ends, or when its disk is
// much slower than that of another voter.
//
// # What is compared
//
// Members tell each other chain hashes, which cover all that was written up to a revision (compare.go). The leader also compares the content itself, as it is in memory and on
// disk now, one part of the keys after the other (content.go). A member that differs from the majority gets the alarm CORRUPT.
package members

import (
	"context"
	"log/slog"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redoubt-db/redoubt/conf"
	"github.com/redoubt-db/redoubt/internal/client"
	"github.com/redoubt-db/redoubt/members/alarm"
	"github.com/redoubt-db/redoubt/replica"
	"github.com/redoubt-db/redoubt/sm"
)

const (
	roundEvery     = time.Second            // between two rounds of questions to all members
	roundEverySoon = 100 * time.Millisecond // while this node does not have its final role yet
	knockEvery     = 100 * time.Millisecond // at addresses where nobody listens
	dialMax        = time.Second            // for a connection to a member, and for its answer to a short question
)

// Fresh is the age up to which the last answer of a member counts.
const Fresh = 3 * time.Second

// ChangeMax is how long one change of the membership may take.
const ChangeMax = 5 * time.Second

// Options are what a Group needs of the node around it. All functions may be called by any goroutine.
type Options struct {
	Conf      *conf.Set
	Log       *slog.Logger
	Clock     *Clock
	Dir       string // the data directory
	Run       string // the id of this process
	Semantics uint64 // the newest semantics version that this program knows
	Memory    int64  // bytes that this process may take; 0 if unknown

	// Submit proposes a request. It calls done with the reply, unless done is nil. Await returns when the request is applied.
	Submit func(request [][]byte, done func(reply []byte, failed bool))
	Await  func(request ...[]byte) error
	// Ready tells whether the log is replayed, so that requests can be proposed. Loading tells whether the start still goes on.
	Ready, Loading func() bool
	// User and Key are the name and password by which members log in at each other's client ports. The password is "" while they have none.
	User string
	Key  func() string
	// Listen opens the client port for other members, while a group forms and no client is served.
	Listen func() ([]net.Listener, error)
	// Admits tells whether the arguments of AUTH are those of a user. Without arguments it tells whether clients need no password.
	Admits func(auth [][]byte) bool
	// Faults lists the alarms that this node has by itself.
	Faults func() []alarm.Alarm
	// Followed returns one more than the revision to which compaction may go for clients that follow the log of changes here; 0 is any.
	Followed func() uint64
	// Asked is called after each round of questions to the members.
	Asked func()
}

// Group is this node's view of its group. Its methods may be called by any goroutine.
type Group struct {
	Options
	Own    Addresses // of this node; set by Find
	Origin Origin    // how this node comes to its group; set by Find

	// These are set by Start.
	replica *replica.Replica
	machine *sm.Machine
	began   int64       // monotonic nanoseconds
	running atomic.Bool // set when the fields above are

	kick                  chan struct{}
	life                  context.Context // ends with Stop, and with it all that a Group waits for
	end                   context.CancelFunc
	done                  sync.WaitGroup
	board                 alarm.Board
	announcing, promoting atomic.Bool
	complaints            complaints
	passes                atomic.Uint64 // see ContentPasses
	slowDisk              slowDiskWatch

	mu      sync.Mutex
	heard   map[uint64]Heard
	failed  map[string]error // why there was no answer from a client address in the last round
	met     map[uint64]met
	claimed bool  // see foreign.go
	fresh   int64 // monotonic nanoseconds: when this node had last applied all that the leader had
	catchUp struct {
		applied uint64 // what the leader had ...
		at      int64  // ... when it was asked; 0: there is nothing to catch up with
	}

	// These belong to the goroutine of run.
	conns    map[string]*client.Conn
	written  membersFile // MEMBERS
	differed []uint64    // the nodes that compare named last
}

// New returns a Group that knows nothing yet. Find comes next, then Start.
func New(o Options) *Group {
	g := &Group{Options: o, kick: make(chan struct{}, 1), heard: map[uint64]Heard{}, met: map[uint64]met{}, conns: map[string]*client.Conn{}, failed: map[string]error{}, board: alarm.Board{Log: o.Log}}
	g.life, g.end = context.WithCancel(context.Background())
	return g
}

// Start begins to ask the other members.
func (g *Group) Start(r *replica.Replica, m *sm.Machine) {
	g.replica, g.machine, g.began = r, m, g.Clock.Mono()
	g.running.Store(true)
	g.Place(m.Members())
	g.done.Go(g.run)
}

// Running tells whether Start was called.
func (g *Group) Running() bool { return g.running.Load() }

// Stop ends the questions, and waits for them.
func (g *Group) Stop() {
	g.end()
	g.done.Wait()
}

// Life returns a context that ends with Stop.
func (g *Group) Life() context.Context { return g.life }

// Look asks for a round of questions now. It does not wait for it.
func (g *Group) Look() {
	select {
	case g.kick <- struct{}{}:
	default:
	}
}

func (g *Group) run() {
	timer, knock := time.NewTimer(0), time.NewTicker(knockEvery)
	defer timer.Stop()
	defer knock.Stop()
	for {
		select {
		case <-timer.C:
		case <-knock.C:
			if !g.opened() {
				continue
			}
		case <-g.kick:
		case <-g.life.Done():
			for _, c := range g.conns {
				c.Close()
			}
			return
		}
		g.round()
		g.Place(g.machine.Members())
		g.compare()
		g.Staleness()
		g.board.Show(g.Alarms())
		g.Asked()
		if g.register() {
			timer.Reset(roundEvery)
		} else {
			timer.Reset(roundEverySoon)
		}
	}
}

// register brings the log, the membership and the file MEMBERS up to date with what this node is. It tells whether all of them are.
func (g *Group) register() bool {
	role := g.role()
	if role == 0 || !g.Ready() {
		return false
	}
	g.writeFile()
	announced, promoted := g.announce(), role == replica.Voter || !g.Origin.Voter
	if !promoted && g.promoting.CompareAndSwap(false, true) {
		g.done.Go(func() {
			defer g.promoting.Store(false)
			g.promoteSelf()
		})
	}
	return announced && promoted
}

// role is this node's own; 0 if it is no member.
func (g *Group) role() replica.Role {
	m := g.replica.Membership()
	role, _ := m.Role(g.replica.ID())
	return role
}

// announce puts this node's addresses into the log. It tells whether they are there already.
func (g *Group) announce() bool {
	self := g.Self()
	if slices.Contains(g.machine.Members(), self) {
		return true
	}
	if g.announcing.CompareAndSwap(false, true) {
		g.Submit(memberRequest(self), func([]byte, bool) {
			g.announcing.Store(false)
			g.Look()
		})
	}
	return false
}

// promoteSelf makes this node a voter. It has caught up, since an entry that it proposed came back to it through the log.
func (g *Group) promoteSelf() {
	ctx, cancel := context.WithTimeout(g.life, ChangeMax)
	defer cancel()
	if err := g.replica.Promote(ctx, g.replica.ID()); err != nil {
		g.Log.Warn("This node did not become a voter yet; it asks again", "err", err)
		return
	}
	g.Log.Info("This node has caught up and votes now")
	g.Look()
}

// Leads tells whether this node leads, as far as it knows.
func (g *Group) Leads() bool {
	l := g.replica.Leader()
	return l.Known && l.Self
}
