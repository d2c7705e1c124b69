package clients

import (
	"context"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"time"

	"github.com/redoubt-db/redoubt/clients/argv"
	"github.com/redoubt-db/redoubt/clients/internal/grouplog"
	"github.com/redoubt-db/redoubt/clients/internal/peers"
	"github.com/redoubt-db/redoubt/clients/internal/reporter"
	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/internal/client"
	"github.com/redoubt-db/redoubt/keyspace/subscribers"
	"github.com/redoubt-db/redoubt/resp"
)

// With "client-scope group", an application cannot tell which member a connection has reached.
// There are three means to that end:
//
//	counts of subscribers     are in the log                           scope_pubsub.go
//	connections and cursors   stay at their member, which others ask   scope_calls.go, scope_redirect.go
//	users and directives      are in the log, and others are awaited   afterCatchUp, everywhere

// groupScope connects this member's sessions to those of the other members.
type groupScope struct {
	svc          *Service
	peers        *peers.Client
	acks         *replicaAcks
	reporter     *reporter.Reporter
	firstSerial  uint64                            // see peers.ShortID
	lastTable    atomic.Pointer[subscribers.Table] // for the time in which a snapshot replaces the state
	wasInForce   bool                              // only the apply goroutine uses it
	wasOneServer atomic.Bool                       // only tick uses it
	inboundLinks inboundLinks
	denialIDs    grouplog.Numbering // of ACL LOG
}

// groupHandler runs a command for the whole group. local is its handler for one member.
type groupHandler func(s *Session, args [][]byte, local run) resp.Value

// newGroupScope wraps the handlers of the commands that depend on the scope.
func newGroupScope(svc *Service) *groupScope {
	g := &groupScope{svc: svc, firstSerial: rand.Uint64()}
	g.lastTable.Store(&subscribers.Table{})
	g.peers = peers.New(peers.Options{Context: svc.ctx, Others: g.nodesInScope, Dial: g.dial, IsLost: svc.node.IsMemberLost,
		OnLeftOut: func(m peers.Member, err error) {
			svc.log.Warn("A member does not answer, so commands such as CLIENT LIST leave out its clients", "member", m.Address, "err", err)
		}})
	g.acks = newReplicaAcks(peers.Options{Context: svc.ctx, Others: g.otherMembers, Dial: svc.node.DialMember})
	svc.monitors.Init(g.peers, g.allNodes, postMonitorLine)
	g.reporter = g.newReporter()
	svc.pubSub.onCountChanged = g.reporter.Changed
	handlers := g.handlers()
	for _, e := range svc.commands.Sorted() {
		switch handler, local := handlers[e.FullName], e.SessionHandler; {
		case handler != nil:
			e.SessionHandler = func(s *Session, args [][]byte) resp.Value {
				if e.Flags&command.PubSub != 0 && g.isExpected() || g.inForce() {
					return handler(s, args, local)
				}
				return local(s, args)
			}
		case isLogin(queuedCommand{cmd: e}):
			e.SessionHandler = func(s *Session, args [][]byte) resp.Value { return g.logIn(s, args, local) }
		case e.FullName == "raft|hello":
			e.SessionHandler = func(s *Session, args [][]byte) resp.Value {
				svc.sockets.MemberHosts.Add(s.info.RemoteHost, svc.mono())
				return local(s, args)
			}
		case e.FullName == "raft|local":
			e.SessionHandler = raftLocal
		case e.FullName == "raft|member-call":
			e.SessionHandler = g.answerMember
		}
		if e.FullName == "config|set" {
			e.SessionHandler = g.withLogDirectives(e.SessionHandler)
		}
	}
	return g
}

func (g *groupScope) handlers() map[string]groupHandler {
	return map[string]groupHandler{
		"subscribe": g.subscribe, "psubscribe": g.subscribe, "ssubscribe": g.subscribe,
		"reset": g.afterUnsubscribing, "quit": g.afterUnsubscribing,

		"pubsub|numsub": g.countSubscribers(byChannel), "pubsub|shardnumsub": g.countSubscribers(byShard),
		"pubsub|channels": g.listChannels(byChannel), "pubsub|shardchannels": g.listChannels(byShard), "pubsub|numpat": g.countPatterns,

		"client|list": g.listClients, "client|kill": g.killClients, "client|unblock": g.unblockClient,
		"client|pause": g.pauseClients, "client|unpause": g.pauseClients, "client|tracking": g.track,

		"acl|setuser": g.everywhere, "acl|deluser": g.everywhere, "acl|load": g.everywhere, "config|set": g.everywhere,
		"raft|revoke": g.everywhere,

		"config|get":  g.afterCatchUp,
		"acl|getuser": g.afterCatchUp, "acl|list": g.afterCatchUp, "acl|users": g.afterCatchUp, "acl|dryrun": g.afterCatchUp,
	}
}

func (g *groupScope) table() *subscribers.Table {
	space := g.svc.machine.Space()
	if space == nil {
		return g.lastTable.Load()
	}
	if g.lastTable.Load() != space.Subscribers {
		g.lastTable.Store(space.Subscribers)
	}
	return space.Subscribers
}

func (g *groupScope) inForce() bool { return g.table().InUse.Load() }

// isExpected reports whether the directive is set, and may still be in the part of the log that
// startup has to apply. Pub/Sub is allowed during startup, and then waits for that part.
func (g *groupScope) isExpected() bool {
	select {
	case <-g.svc.writer.Batcher.Ready():
		return false
	default:
		return g.svc.conf.String("client-scope") == "group"
	}
}

// run reports the counts of subscribers, until the service is closed.
func (g *groupScope) run() {
	select {
	case <-g.svc.writer.Batcher.Ready():
		g.reporter.Run(g.svc.ctx)
	case <-g.svc.ctx.Done():
	}
}

// onApplied reports the existing subscribers as soon as the log changes the scope.
func (g *groupScope) onApplied() {
	if g.inForce() != g.wasInForce {
		g.wasInForce = !g.wasInForce
		g.reporter.Wake()
	}
}

// tick is called once a second.
func (g *groupScope) tick() {
	g.inboundLinks.closeSilent(g.svc.mono())
	if g.svc.noLeaderTimedOut.Load() { // the tracking clients are disconnected, and may be too idle to notice
		g.peers.CloseLinks()
	}
	g.peers.Prune(g.allNodes())
	g.acks.peers.Prune(g.otherMembers())
	g.svc.monitors.Follow()
	isOneServer, t := g.svc.node.Shards.IsOneServer(), g.svc.machine.Slots()
	if g.wasOneServer.Swap(isOneServer) && !isOneServer && t != nil { // the messages of shard channels stay in their shards now
		g.svc.eachSession(func(s *Session) { s.leaveSlots(t) })
	}
	g.reporter.Tick()
}

func (g *groupScope) otherMembers() (list []peers.Member) {
	membership := g.svc.replica.Membership()
	for _, m := range g.svc.machine.Members() {
		if _, isMember := membership.Role(m.NodeID); isMember && m.NodeID != g.svc.replica.ID() {
			list = append(list, peers.Member{NodeID: m.NodeID, Address: m.ClientAddress})
		}
	}
	return list
}

// allNodes returns the other members of all shards.
func (g *groupScope) allNodes() []peers.Member {
	list := g.otherMembers()
	ids, addresses := g.svc.node.Shards.OtherNodes()
	for i, id := range ids {
		list = append(list, peers.Member{NodeID: id, Address: addresses[i]})
	}
	return list
}

// nodesInScope returns those whose connections the commands of this node's clients cover.
func (g *groupScope) nodesInScope() []peers.Member {
	if g.svc.forwardsToShards && g.svc.node.Shards.IsOneServer() {
		return g.allNodes()
	}
	return g.otherMembers()
}

func (g *groupScope) dial(ctx context.Context, address string) (*client.Conn, error) {
	if _, addresses := g.svc.node.Shards.OtherNodes(); slices.Contains(addresses, address) {
		return g.svc.node.Shards.DialNode(ctx, address)
	}
	return g.svc.node.DialMember(ctx, address)
}

// newClientID returns an ID for the group as soon as the directive is set, since a connection may
// outlast the upgrade that puts it in force.
func (g *groupScope) newClientID() uint64 {
	serial := g.svc.clientIDCounter.Add(1)
	if !g.inForce() && g.svc.conf.String("client-scope") != "group" {
		return serial
	}
	return peers.ShortID(g.svc.replica.ID(), g.firstSerial+serial)
}

// newCursorBits is search.Cursors.Random, whose upper 53 bits become an ID.
func (g *groupScope) newCursorBits() uint64 {
	return peers.LongID(g.svc.replica.ID(), rand.Uint64()) << (64 - 53)
}

// afterCatchUp runs a command when this member has applied what others have acknowledged. If that
// takes long, it runs the command anyway: operators and members must log in without a quorum.
func (g *groupScope) afterCatchUp(s *Session, args [][]byte, local run) resp.Value {
	if isInternalLogin(args) || s.loop.reads.IsCurrent() || !g.svc.replica.Leader().Known || g.svc.node.State.IsStarting() {
		return local(s, args)
	}
	args = argv.Clone(args)
	finish, startNanos := s.Suspend(), g.svc.mono()
	reply := func() resp.Value {
		v := local(s, args)
		// The stores after a late login would overwrite the client's next attempt.
		if s.input.isGone && !s.admission.hasBegun && time.Duration(g.svc.mono()-startNanos) >= g.svc.admission.stayTime() {
			replaceAbandonedStores(s)
		}
		return v
	}
	awaitReadIndex(s, peers.CallTimeMax, func(error) { finish(func() resp.Value { return replyUnlessClosed(s, reply) }) })
	return resp.None
}

// logIn is afterCatchUp for a login that would fail, unless the users are known to be current:
// WRONGPASS tells a client not to try again. Others are confirmed later: see login_confirm.go.
func (g *groupScope) logIn(s *Session, args [][]byte, local run) resp.Value {
	if g.svc.node.State.IsStarting() && !isInternalLogin(args) {
		return logInWhileLoading(s, args, local)
	}
	if hasConfirmedExec(s) || hasCurrentUsers(s.loop) || !isLoginRefused(g.svc.users, args) {
		return local(s, args)
	}
	return g.afterCatchUp(s, args, local)
}

// isInternalLogin reports whether AUTH is that of a member, a shard or the console.
func isInternalLogin(args [][]byte) bool {
	return len(args) == 3 && len(args[1]) > 0 && args[1][0] == ' '
}

// everywhere runs a command that may change users or directives. Members check those before a
// command reaches the log, so the reply waits for the other members: see awaitMembers.
func (g *groupScope) everywhere(s *Session, args [][]byte, local run) resp.Value {
	v := local(s, args)
	s.awaitsMembers = s.waits.HasStartedCommand()
	return v
}

// awaitMembers finishes a command when the other members have applied it, or are left out.
func (g *groupScope) awaitMembers(s *Session, v resp.Value) {
	continueAfter(s, func() { g.peers.Call(g.peers.Others(), peers.CallTimeMax, catchUpVerb) }, func() resp.Value { return v })
}

// catchUp returns when the users and directives of all acknowledged commands are in force here.
func (g *groupScope) catchUp() {
	awaitBriefly(g.svc.replica.ReadIndex)
	if !g.svc.node.State.IsStarting() {
		g.svc.node.SyncDirectives()
	}
	g.svc.onLoops(peers.CallTimeMax, func(*loop) {}) // they review their sessions
}

// awaitBriefly returns when start has called done, or after peers.CallTimeMax.
func awaitBriefly(start func(done func(error))) {
	finished := make(chan struct{})
	start(func(error) { close(finished) })
	select {
	case <-finished:
	case <-time.After(peers.CallTimeMax):
	}
}

// continueAfter suspends a session while wait runs on a goroutine of its own, since waiting for a
// dead member must not occupy the pool. Then reply runs on the loop, unless the session is closed.
// It must not suspend the session again.
func continueAfter(s *Session, wait func(), reply func() resp.Value) resp.Value {
	finish := s.Suspend()
	go func() {
		v, panicked := s.callRecovering(func() resp.Value {
			wait()
			return resp.None
		})
		finish(func() resp.Value {
			if panicked {
				s.closing = true
				return v
			}
			return replyUnlessClosed(s, reply)
		})
	}()
	return resp.None
}

func replyUnlessClosed(s *Session, reply func() resp.Value) resp.Value {
	if s.closed {
		return resp.None
	}
	v, panicked := s.callRecovering(reply)
	s.closing = s.closing || panicked
	return v
}
