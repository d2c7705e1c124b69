// Package members forms the group of nodes that share one log, and keeps its members informed about
// each other.
//
// Raft replicates the log, but it has to be told who the members are and where they can be reached.
// This package finds that out, and writes it to the log. It knows nothing about clients and
// sessions: the server gives it the functions in Options.
//
// # How members talk
//
// Once a second each member sends RAFT HELLO, with its own addresses, to the client port of every
// other member. The answer is a HelloReply: the other node's identity, how far it has applied the
// log, its alarms, and the members that it knows. Raft cannot do this, since it cannot deliver
// anything to a node whose address is unknown. Addresses come from three sources, and all are
// tried: the log, recent answers of members, and the configuration or the file MEMBERS at startup
// (discovery.go).
//
// # How a group forms
//
// One pure function, lifecycle.Decide, says whether a node runs, founds a group, joins one, repairs
// itself or resumes its group after a loss. Lifecycle asks the other nodes for its input
// (survey.go), and acts on the result: before anything is opened (join.go), with damaged files
// (repair.go), and while the node runs without a leader (watch.go, resume.go).
//
// # How a member joins, leaves and is replaced
//
// A joining node asks a member to add it. It becomes a learner, which gets all data and does not
// vote. When an entry that it proposed comes back through the log, it has caught up, and promotes
// itself to voter. With replace-lost-voters it asks the leader instead, which also removes the
// voters that it replaces (voters.go). Remove removes a member permanently: its id is never reused,
// and its process exits. A new node at the address of a member that is certainly gone replaces that
// member (members.go). A member with damaged files becomes such a new node (repair.go).
//
// # Member authentication
//
// Members prove the key of their group at each other's Raft ports (key.go). A node does not serve
// while a member runs a release before the previous one (older.go).
//
// # Local members
//
// A local member is a learner on an application's machine. It talks only to voters and learners,
// and they to it, so the work grows in proportion to the group (locals.go). The leader removes it
// when it has been silent (locals_removal.go), and it joins again by itself.
//
// # What a leader does
//
// It advances log time after an outage, and renews shared leases (leader.go, time.go). It transfers
// the leadership when it shuts down.
//
// # What is compared
//
// Members exchange chain hashes, which cover everything written up to a revision (compare.go). The
// leader also compares the content itself, as it is now in memory and on disk, one part of the keys
// at a time (content.go). A member that differs from the majority gets the alarm CORRUPT. If
// that majority is a quorum, the member is out of service (outvoted.go, service_gate.go).
package members

import (
	"cmp"
	"context"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redoubt-db/redoubt/conf"
	"github.com/redoubt-db/redoubt/conf/tlsconf"
	"github.com/redoubt-db/redoubt/internal/client"
	"github.com/redoubt-db/redoubt/internal/datadir"
	"github.com/redoubt-db/redoubt/internal/dial"
	"github.com/redoubt-db/redoubt/internal/nodestate"
	"github.com/redoubt-db/redoubt/internal/tick"
	"github.com/redoubt-db/redoubt/members/alarm"
	"github.com/redoubt-db/redoubt/members/internal/settings"
	"github.com/redoubt-db/redoubt/replica"
	"github.com/redoubt-db/redoubt/replica/groupkey"
	"github.com/redoubt-db/redoubt/sm"
)

const (
	roundInterval     = time.Second            // between two rounds of RAFT HELLO to all members
	fastRoundInterval = 100 * time.Millisecond // while this node does not have its final role yet, or another one loads
	probeInterval     = 100 * time.Millisecond // between connection attempts to addresses where nothing listens
	dialMax           = time.Second            // for connecting to a member, and for its answer to a short request
)

// StatusAgeMax is the age up to which the last answer of a member is considered current.
const StatusAgeMax = 3 * time.Second

// ChangeMax is how long one change of the membership may take.
const ChangeMax = 5 * time.Second

// Options are what a Group needs from its node. All functions may be called by any goroutine.
type Options struct {
	ParentContext    context.Context // its end has the effect of Stop; may be nil
	Network          dial.Network
	Conf             *conf.Set
	Log              *slog.Logger
	TLS              *tlsconf.ActiveConfig // may be nil without tls-cluster
	Clock            *LogClock
	State            *nodestate.State // a new one by default
	DataDir          string           // the data directory
	RunID            string           // the id of this process
	NewestSemantics  uint64           // the newest semantics version that this program knows
	MemoryLimitBytes int64            // bytes that this process may take; 0 if unknown
	// SoftMemoryLimitBytes is where the kernel begins to slow this process down; 0 if unknown.
	SoftMemoryLimitBytes int64

	// Submit proposes a request. It calls done with the reply, unless done is nil. SubmitAndWait
	// returns when the request is applied.
	Submit        func(request [][]byte, done func(reply []byte, failed bool))
	SubmitAndWait func(request ...[]byte) error
	// IsLogReplayed reports whether the log is replayed, so that requests can be proposed.
	IsLogReplayed func() bool
	// IsStopping reports whether the node has been told to stop. It may be nil.
	IsStopping func() bool
	// MemberUser and MemberPassword are the name and password with which members authenticate at
	// each other's client ports. The password is "" while they have none.
	MemberUser     string
	MemberPassword func() string
	// OpenEarlyPort opens the client port, while the node awaits its group with its files closed.
	OpenEarlyPort func() error
	// Authenticate reports whether the arguments of AUTH are valid for a user. Without arguments it
	// reports whether clients need no password.
	Authenticate func(auth [][]byte) bool
	// DefaultLacksHello reports whether the user default may not run RAFT HELLO. It may be nil.
	DefaultLacksHello func() bool
	// CheckEmptyGroup returns an error if a new node must not form or join a group that has never
	// had a key. It may be nil.
	CheckEmptyGroup func() error
	// FreeDiskBytes returns the free space in the data directory; 0 if it is not known.
	FreeDiskBytes func() int64
	// LocalAlarms lists this node's own alarms.
	LocalAlarms func() []alarm.Alarm
	// FeedCompactionLimit returns one more than the highest revision that may be compacted without
	// affecting this node's change feed consumers; 0 means no limit.
	FeedCompactionLimit func() uint64
	// BackupPolicy returns what the other members must know about this node's continuous backup.
	BackupPolicy func() string
	// OnHelloRound is called after each round of RAFT HELLO.
	OnHelloRound func()
}

// Group is this node's view of its group. Its methods may be called by any goroutine.
type Group struct {
	Options
	OwnAddresses Addresses // of this node; set by Find
	JoinPlan     JoinPlan  // how this node finds its group; set by Find
	Settings     *settings.Settings
	Lifecycle    *Lifecycle
	Dialer       dial.Dialer // Raft shares it: two followers need no connection until the leader fails

	// These are set by Start.
	replica *replica.Replica
	machine *sm.Machine
	running atomic.Bool // true once the fields above are set

	helloRoundRequests    chan struct{}
	alarmChanges          chan struct{}
	voterRequests         chan struct{}   // a member has a new request for the leader
	ctx                   context.Context // canceled by Stop, which aborts everything that a Group waits for
	cancel                context.CancelFunc
	done                  sync.WaitGroup
	alarmBoard            alarm.RaisedAlarms
	announcing, promoting atomic.Bool
	loggedErrors          errorDeduper
	readSamples           readSampleLog
	pendingLoss           pendingLoss
	locals                localMembers
	joinRequests          joinRequests
	split                 splitWatch
	keys                  keyExchange

	lastRepair                  atomic.Pointer[datadir.Repair] // nil without the alarm REPAIRED; set by Start
	outvotedNodes               atomic.Pointer[[]uint64]       // see outvoted.go; may be nil
	retiringOldID, oldIDRetired atomic.Bool

	mu                  sync.Mutex
	peerStatus          map[uint64]PeerStatus
	helloErrsByAddress  map[string]error         // why there was no answer from a client address in the last round
	progressByNode      map[uint64]applyProgress // of this node and the members that answer
	lastHello           map[uint64]receivedHello
	knownSinceNanos     map[uint64]int64 // monotonic: when this process first learned of each node
	claimedByOtherGroup bool             // see foreign.go
	caughtUpAtNanos     int64            // monotonic nanoseconds: when this node had last applied all that the leader had
	catchUpTarget       struct {
		applied uint64 // the leader's applied index ...
		at      int64  // ... at the time of this request; 0 if there is nothing to catch up with
	}

	// These belong to the goroutine of run.
	connsByAddress       map[string]*client.Conn
	writtenMembersFile   membersFile // the last written content of the file MEMBERS
	loggedDivergentNodes []uint64    // the divergent nodes that compare logged last
}

// New returns a Group that knows nothing yet. Find comes next, then Start.
func New(o Options) *Group {
	o.State = cmp.Or(o.State, &nodestate.State{})
	g := &Group{Options: o, helloRoundRequests: make(chan struct{}, 1), peerStatus: map[uint64]PeerStatus{},
		lastHello: map[uint64]receivedHello{}, connsByAddress: map[string]*client.Conn{}, helloErrsByAddress: map[string]error{},
		voterRequests: make(chan struct{}, 1), alarmBoard: alarm.RaisedAlarms{Log: o.Log}, knownSinceNanos: map[uint64]int64{}}
	g.locals.g, g.joinRequests.g, g.keys.g = g, g, g
	g.alarmChanges = make(chan struct{}, 1)
	g.keys.recipient = groupkey.NewRecipient()
	g.Settings = settings.New(settings.Options{Conf: o.Conf, Log: o.Log, MemoryLimitBytes: o.MemoryLimitBytes,
		SoftMemoryLimitBytes: o.SoftMemoryLimitBytes,
		EstimateLogTime:      o.Clock.Estimate, Submit: o.Submit, SubmitAndWait: o.SubmitAndWait})
	g.split.g, g.split.claims = g, make(chan splitClaim, callersMax)
	g.Lifecycle = newLifecycle(g)
	g.pendingLoss.wakeup = make(chan struct{}, 1)
	g.ctx, g.cancel = context.WithCancel(cmp.Or(o.ParentContext, context.Background()))
	g.Dialer.Network = o.Network
	return g
}

// Start starts the rounds of RAFT HELLO.
func (g *Group) Start(r *replica.Replica, m *sm.Machine) {
	g.replica = r
	g.machine = m
	g.Settings.Start(r, m)
	g.lastRepair.Store(datadir.LastRepair(g.DataDir))
	g.running.Store(true)
	g.SetAddresses(m.Members())
	g.joinRequests.wasAdded.Store(!g.JoinPlan.IsFirstStartup)
	g.updateOutvoted()
	g.done.Go(g.watchOutvoted)
	g.done.Go(g.run)
}

// Running reports whether Start was called.
func (g *Group) Running() bool { return g.running.Load() }

// Stop stops the Group's goroutines, and waits for them.
func (g *Group) Stop() {
	g.cancel()
	g.done.Wait()
}

// Context returns a context that Stop cancels.
func (g *Group) Context() context.Context { return g.ctx }

// RequestRound asks for an immediate round of RAFT HELLO. It does not wait for it. A local member
// that serves keeps to its interval, or each join would make a whole fleet call the voters.
func (g *Group) RequestRound() {
	select {
	case g.helloRoundRequests <- struct{}{}:
	default:
	}
}

func (g *Group) run() {
	timer, probe := time.NewTimer(0), time.NewTicker(probeInterval)
	defer timer.Stop()
	defer probe.Stop()
	requests := g.helloRoundRequests
	for {
		var probes <-chan time.Time                              // nil while all members answer, so that an idle node is not woken
		if len(g.closedAddresses()) > 0 && !g.JoinPlan.IsLocal { // a whole fleet would probe a voter that is starting
			probes = probe.C
		}
		select {
		case <-timer.C:
		case <-probes:
			if !g.probeClosedPorts() {
				continue
			}
		case <-requests:
		case <-g.ctx.Done():
			for _, c := range g.connsByAddress {
				c.Close()
			}
			return
		}
		g.locals.update()
		g.round()
		g.SetAddresses(g.machine.Members())
		g.checkReleases()
		g.keys.advance()
		g.compare()
		g.Staleness()
		g.trackProgress()
		g.alarmBoard.Update(g.Alarms())
		g.OnHelloRound()
		isServing := !g.State.IsStarting()
		isRegistered := g.register()
		if g.JoinPlan.IsLocal && isServing && isRegistered {
			requests = nil
		}
		// A node that loads may belong to another group, and must hear that before it serves.
		isUrgent := !isRegistered || g.isAnyLoading()
		if !isUrgent || g.JoinPlan.IsLocal { // many of them may be waiting for their data
			timer.Reset(tick.Near(roundInterval))
		} else {
			timer.Reset(fastRoundInterval)
		}
	}
}

// register brings the log, the membership and the file MEMBERS up to date with this node's
// addresses and role. It reports whether all of them are up to date.
func (g *Group) register() bool {
	role := g.role()
	if role == 0 || !g.IsLogReplayed() {
		return false
	}
	g.writeFile()
	if !g.finishRepair() {
		return false
	}
	announced, promoted := g.announce(), role == replica.Voter || !g.JoinPlan.WantsToVote
	if !promoted && g.promoting.CompareAndSwap(false, true) {
		g.done.Go(func() {
			defer g.promoting.Store(false)
			g.promoteSelf()
		})
	}
	return announced && promoted
}

// role returns this node's role, or 0 if it is not a member.
func (g *Group) role() replica.Role {
	m := g.replica.Membership()
	role, _ := m.Role(g.replica.ID())
	return role
}

// announce writes this node's addresses to the log. It reports whether they are there already.
func (g *Group) announce() bool {
	self := g.Self()
	if slices.Contains(g.machine.Members(), self) {
		return true
	}
	if g.announcing.CompareAndSwap(false, true) {
		g.Submit(memberRequest(self), func([]byte, bool) {
			g.announcing.Store(false)
			g.RequestRound()
		})
	}
	return false
}

// AnnounceAndWait writes this node's name and addresses to the log before the node serves clients,
// since each change is recorded with that name. If it fails, register does it later.
func (g *Group) AnnounceAndWait() {
	if self := g.Self(); g.role() != 0 && !slices.Contains(g.machine.Members(), self) {
		_ = g.SubmitAndWait(memberRequest(self)...)
	}
}

// IsLeader reports whether this node is the leader, as far as it knows.
func (g *Group) IsLeader() bool {
	l := g.replica.Leader()
	return l.Known && l.IsSelf
}
