package clients

import (
	"bytes"
	"cmp"
	"slices"
	"sync/atomic"
	"time"

	"github.com/redoubt-db/redoubt/clients/argv"
	"github.com/redoubt-db/redoubt/clients/internal/forward"
	"github.com/redoubt-db/redoubt/clients/internal/sockets"
	"github.com/redoubt-db/redoubt/clients/internal/waits"
	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/internal/slot"
	"github.com/redoubt-db/redoubt/resp"
	"github.com/redoubt-db/redoubt/search"
	"github.com/redoubt-db/redoubt/shards"
	"github.com/redoubt-db/redoubt/shards/router"
)

// In a group that is a shard, a command runs only if the shard serves its slot. Otherwise the
// client is redirected, or waits briefly while the slot changes its owner. The state machine checks
// each request again: see sm/slots_check.go.

// sessionShardState is a session's state in a cluster of several shards.
type sessionShardState struct {
	slotWaitStartNanos int64 // monotonic nanoseconds; 0 unless the next command waits for its slot
	servesForwarded    bool  // the session runs the commands that another node forwards

	sender          *forward.Sender        // nil until the session forwards a command
	onUnblocked     func(reply resp.Value) // nil unless CLIENT UNBLOCK waits for a forwarded command
	relayedBytes    int                    // of its messages that other shards have yet to take: see relay.go
	awaitedRelays   int                    // requests that hold back its deferred reads: see mayHoldOutput
	scriptsSoughtAt int64                  // the offset of the last command that has asked other shards for scripts

	proxy *proxyConn    // with servesForwarded: the session's transport, if that is a stream of a link
	link  *acceptedLink // nil unless the connection is a link of another shard

	callerSpansShards     bool     // with servesForwarded: see spansShards
	renamedCommands       []string // with servesForwarded: see shards.ForwardedClientState
	wantsWaitStatus       bool     // with servesForwarded: the forwarding node expects the status of blocking commands
	wantsCloseNotice      bool     // with servesForwarded: the forwarding node understands shards.CloseNotice
	waitQueueTicket       uint64   // with servesForwarded: the next blocking command's queue position elsewhere, or 0
	withheldQueuedReplies int      // number of QUEUED replies that are withheld: see multi_slots.go

	renames atomic.Pointer[command.Renames] // with servesForwarded: those of both nodes

	searchStatistics *search.Statistics // with servesForwarded: for the next search; may be nil
}

// slotRoutingResult is what routeBySlot has done with a command.
type slotRoutingResult uint8

const (
	routeLocal        slotRoutingResult = iota + 1 // it runs here, as in a group that is not a shard
	routeAnswered                                  // it has its reply, or gets it later
	routeAfterReplies                              // it is dispatched again after the session's pending replies
	routeAfterMove                                 // it is dispatched again shortly, since its slot moves
	routeAfterLink                                 // it is dispatched again when the link to its shard has capacity
)

var errCommonInMulti = resp.Error("ERR functions cannot be changed inside a transaction in a cluster of several shards")

// routeBySlot decides where a command runs.
func (s *Session) routeBySlot(t *slot.Table, e *commandEntry, args [][]byte) slotRoutingResult {
	if e.Flags&command.PubSub != 0 && changesSubscriptions(e) && spansShards(s) { // every shard gets every message
		return routeLocal
	}
	if e.FullName == "sunsubscribe" && s.transaction.queued != nil && (s.shouldForward() || s.sharding.servesForwarded) {
		return s.rejectOrDeny(e, args, errForwardedMulti)
	}
	if s.svc.node.State.IsStarting() || e.FullName == "sunsubscribe" || e.FullName == "exec" && !s.transaction.canExecute() {
		return routeLocal
	}
	if e.UsesIndexes() {
		return s.routeSearch(t, e, args)
	}
	n, err := s.slotOf(e, args)
	if err == nil && (n == slot.None || e.Keys.FindPositions != nil) { // these may reach beyond their keys
		_, err = e.SlotInShard(t, s.nextDB(), args, n)
	}
	if err == command.ErrCrossSlot {
		if err = splitError(s, e, args); err == nil {
			return s.forward(t, router.Several, e, args)
		}
	}
	switch {
	case err == command.ErrMoving:
		return s.awaitSlot(e, args)
	case err != nil:
		return s.rejectOrDeny(e, args, command.ErrorReply(err))
	case e.InShards == command.FirstShard:
		return s.changeFunctions(e, args)
	case e.FullName == "raft|shard-call" && argv.Is(args[2], "LINK") && s.user() == s.svc.users.ShardsAccount:
		s.reply(resp.OK())
		acceptLink(s)
		return routeAnswered
	case s.sharding.proxy != nil && n != slot.None:
		if refusal := s.sharding.proxy.refusalOf(t, n); !refusal.IsNone() {
			return s.rejectOrDeny(e, args, refusal)
		}
		return routeLocal
	case s.shouldForward() && e.FullName != "ssubscribe", n == slot.Whole && s.forwardsWhole(t):
		return s.forward(t, n, e, args)
	case n == slot.None || t.Serves(n):
		return routeLocal
	}
	reply, changing := s.svc.node.Shards.Route(t, n, s.info.kind == sockets.TLS)
	if changing {
		return s.awaitSlot(e, args)
	}
	return s.rejectOrDeny(e, args, reply)
}

// awaitSlot dispatches a command again shortly, for at most write-timeout.
func (s *Session) awaitSlot(e *commandEntry, args [][]byte) slotRoutingResult {
	h, now := &s.sharding, s.svc.mono()
	h.slotWaitStartNanos = cmp.Or(h.slotWaitStartNanos, now)
	waited := time.Duration(now - h.slotWaitStartNanos)
	if waited > s.svc.writer.Timeout() || !s.login.isAuthenticated() {
		return s.rejectOrDeny(e, args, command.ErrorReply(command.ErrMoving))
	}
	end := beginWait(s, waits.MovingSlot)
	time.AfterFunc(time.Millisecond+waited/8, func() { end(nil) })
	return routeAfterMove
}

// rejectOrDeny rejects a command with reply. A user that may not run the command gets only the
// permission error.
func (s *Session) rejectOrDeny(e *commandEntry, args [][]byte, reply resp.Value) slotRoutingResult {
	if denial := s.denial(e, args); !denial.IsNone() {
		reply = denial
	}
	return s.reject(e, reply)
}

func (s *Session) denial(e *commandEntry, args [][]byte) resp.Value {
	if rights := s.rights(); rights != nil {
		return s.checkACL(rights, e, args)
	}
	return resp.None
}

// reject replies with an error. For EXEC it is not wrapped in EXECABORT, since cluster clients look
// for MOVED, unless the commands before it can still get the redirection.
func (s *Session) reject(e *commandEntry, reply resp.Value) slotRoutingResult {
	if s.transaction.abort(); e.FullName == "exec" {
		s.endMulti()
		if s.sharding.withheldQueuedReplies > 0 && isRedirection(reply.Encode(s.proto)) {
			s.flushQueuedReplies(reply)
			reply = errExecAbort
		}
	}
	e.Stats.RejectedCalls.Add(1)
	s.reply(reply)
	return routeAnswered
}

// isRedirection reports whether a reply says that a slot has left this shard, or is leaving it.
func isRedirection(reply []byte) bool {
	return bytes.HasPrefix(reply, []byte("-MOVED ")) || bytes.HasPrefix(reply, []byte("-"+command.ErrMoving))
}

// changeFunctions runs FUNCTION LOAD and the like in the first shard.
func (s *Session) changeFunctions(e *commandEntry, args [][]byte) slotRoutingResult {
	if s.pending.count() > 0 {
		return routeAfterReplies
	}
	if s.transaction.queued != nil {
		return s.rejectOrDeny(e, args, errCommonInMulti)
	}
	if refusal := s.checkAllowed(e, args); !refusal.IsNone() {
		return s.reject(e, refusal)
	}
	cluster, own := s.svc.node.Shards, argv.Clone(args)
	own[0] = []byte("FUNCTION")
	feedMonitors(s, e, args, toAllMonitors)
	s.deferredCmd = newDeferredCommand(e, own, s.svc.mono())
	s.runDeferred(cluster.Go, func() resp.Value {
		reply, err := cluster.RunCommon(own)
		if err != nil {
			return shards.ErrorReply(err)
		}
		return resp.Raw(reply)
	})
	return routeAnswered
}

// slotsChanged ends the clients' operations on slots that this shard no longer serves. The apply
// goroutine calls it.
func (svc *Service) slotsChanged(old, t *slot.Table) {
	svc.node.Shards.TableChanged(old, t)
	svc.missingKeys.TouchAll()
	if t != nil && (old == nil || old.Version != t.Version) {
		svc.eachSession(broadcastFromAllShards)
	}
	if old != nil && t == nil {
		svc.eachSession(func(s *Session) {
			if s.sharding.servesForwarded { // its commands are meant for the cluster
				s.close()
			}
		})
	}
	if t != nil && (!old.Served().Without(t.Served()).Empty() || t.HasWhole() && old.Serves(slot.Whole) && t.Suspended) {
		svc.pubSub.clientCaches.InvalidateAll()
		svc.eachSession(func(s *Session) { s.leaveSlots(t) })
	}
}

func (svc *Service) eachSession(f func(*Session)) {
	for _, l := range svc.servingLoops() {
		l.post(func() {
			for _, s := range l.sessionsByID {
				f(s)
			}
		})
	}
}

// leaveSlots ends the session's blocking command and its subscriptions to shard channels, if the
// table does not serve their slots.
func (s *Session) leaveSlots(t *slot.Table) {
	if b := s.blockingCommand; b != nil && b.feedRequest == nil {
		if i := slices.IndexFunc(b.Keys, func(key string) bool { return !t.ServesKey(b.DB, []byte(key)) }); i >= 0 {
			reply, _ := s.svc.node.Shards.Route(t, t.SlotOf(b.DB, []byte(b.Keys[i])), s.info.kind == sockets.TLS)
			b.cancel(reply.Append(nil, b.proto), nil)
		}
	}
	if s.subscriptionCount(byShard) == 0 || spansShards(s) {
		return
	}
	for _, name := range s.subscriptionsOf(byShard) {
		if !t.Serves(slot.Of([]byte(name))) {
			remaining := s.unsubscribe(byShard, name)
			changeSubscriptions(s, leaves, nil)
			push := resp.Push(resp.BulkString("sunsubscribe"), resp.BulkString(name), resp.Int(int64(remaining)))
			sendAfterConfirmations(s, push.Encode(s.proto))
		}
	}
}

// servesKeys reports whether a shard may answer a command from its own keys.
func servesKeys(t *slot.Table, db uint32, e *commandEntry, args [][]byte) bool {
	n, err := e.SlotInShard(t, db, args, slot.None)
	return err == nil && (n == slot.None || t.Serves(n))
}
