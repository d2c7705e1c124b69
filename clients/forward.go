package clients

import (
	"bytes"
	"encoding/json"
	"math"

	"github.com/redoubt-db/redoubt/clients/accounts"
	"github.com/redoubt-db/redoubt/clients/argv"
	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/internal/slot"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/resp"
	"github.com/redoubt-db/redoubt/shards"
	"github.com/redoubt-db/redoubt/sm"
)

// This file has both ends of forwarding, as far as they concern sessions: see shards/forward.go. A
// transaction is queued here, and sent as a whole.

var (
	errForwardedCache = resp.Error("ERR CLIENT TRACKING needs a cluster client, and nodes with cluster-enabled, in a cluster of " +
		"several shards")
	errForwardedMulti = resp.Error("ERR this command is not allowed inside a transaction that is forwarded to a shard")
	errCannotAct      = resp.Error("ERR this node cannot act for that client")
)

// forward sends a command whose slot is n to its shard. Unless it joins a round, other commands of
// the session wait for the reply.
func (s *Session) forward(t *slot.Table, n int, e *commandEntry, args [][]byte) slotRoutingResult {
	switch queues := s.transaction.queued != nil && e.FullName != "exec"; {
	case queues && !runsInMulti(e) && !forwardableInMulti(e, n):
		return s.rejectOrDeny(e, args, errForwardedMulti)
	case queues, n == slot.None && !e.InShards.IsAll(), !s.allowedWhileSubscribed(e):
		return routeLocal
	}
	joinsRound := fitsRound(s, n, e, args)
	if s.pending.count() > s.pending.forwarded || s.pending.forwarded > 0 && !joinsRound {
		return routeAfterReplies
	}
	if denial := s.denial(e, args); !denial.IsNone() {
		return s.reject(e, denial)
	}
	// Such a command was queued before the group became a shard.
	if e.FullName == "exec" && s.transaction.hasQueued(s.preventsForwarding) {
		return s.reject(e, s.refusalReply(args, errForwardedMulti))
	}
	if (e.Write != nil || e.FullName == "exec") && s.svc.hasSemantics(keyspace.SemanticsOfReplicaAcks) {
		s.lastWriteRev = math.MaxUint64 // it is unknown, even within this shard
	}
	if joinsRound && stagesWrite(s, e) && roundsOf(s).waitsForLink(t, n) {
		return routeAfterLink
	}
	if joinsRound {
		return joinRound(s, n, e, args)
	}
	s.sendForwarded(t, e, s.newForwardedRequest(n, e, args))
	return routeAnswered
}

// shouldForward reports whether the session's commands go to other nodes if the group is a shard.
// The console's commands do not: it queries the other shards itself.
func (s *Session) shouldForward() bool {
	return s.svc.forwardsToShards && !s.sharding.servesForwarded && s.loop != s.svc.listeners.inProcessLoop
}

// forwardableInMulti reports whether a command whose slot is n may be part of a forwarded
// transaction. Others would concern one shard or the wrong connection, or would have several
// replies.
func forwardableInMulti(e *commandEntry, n int) bool {
	switch {
	case e.InShards.IsAll() && n != slot.Whole, e.FullName == "sunsubscribe":
		return false
	case e.IsSession() && n == slot.None:
		return e.Flags&command.Inert != 0
	}
	return true
}

func (s *Session) preventsForwarding(q queuedCommand) bool {
	n, _ := s.slotWith(s.db, q.cmd, q.args, slot.None)
	return !forwardableInMulti(q.cmd, n)
}

// sendForwarded forwards a request, and makes the session wait for the reply.
func (s *Session) sendForwarded(t *slot.Table, e *commandEntry, request *shards.ForwardedRequest) {
	h, f := &s.sharding, s.forwarder()
	h.forwardedMayBlock = request.BlockingWait != nil
	if s.input.closed {
		h.onHalfClose()
	}
	run := s.svc.node.Shards.Go
	if keys := untrackedKeys(s, request); keys != nil {
		run = func(work func()) {
			s.svc.node.Shards.Go(func() {
				work()
				s.loop.post(func() { invalidateForwarded(s, keys) })
			})
		}
	}
	s.runDeferred(run, func() resp.Value {
		if e.InShards.IsAll() && request.Slot != slot.Whole {
			return f.DoInAll(e.InShards, t, request)
		}
		return f.Do(request)
	})
}

func (s *Session) forwarder() *shards.Forwarder {
	if s.sharding.forwarder == nil {
		s.sharding.forwarder = s.svc.node.Shards.NewForwarder()
	}
	return s.sharding.forwarder
}

// newForwardedRequest describes a command for the forwarder. For EXEC it ends the transaction. For
// WATCH it records the key, from which EXEC finds the slot.
func (s *Session) newForwardedRequest(n int, e *commandEntry, args [][]byte) *shards.ForwardedRequest {
	request := &shards.ForwardedRequest{
		Caller: callerOf(s), Slot: n, IsTransaction: e.FullName == "exec", IsWatch: e.FullName == "watch" ||
			e.FullName == "watchrev", HasWatchedKeys: len(s.transaction.watchedKeys) > 0,
	}
	if request.IsTransaction {
		for _, q := range s.transaction.queued.commands {
			q.args[0] = bytes.TrimLeft(q.args[0], " ") // the other node decides for itself whether it is out of memory
			request.Commands = append(request.Commands, q.args)
		}
		s.endMulti()
		return request
	}
	request.Commands, request.ReadOnly = [][][]byte{argv.Clone(args)}, e.Read != nil && e.Write == nil
	if e.Flags&command.Blocking != 0 && e.Blocks(args) {
		request.BlockingWait = &shards.BlockingWait{Spec: e.Spec, Deadline: deadlineOf(e, args)}
	}
	if request.IsWatch {
		s.watch([]sm.WatchGuard{{DB: s.db, Key: bytes.Clone(args[1])}})
	}
	return request
}

func callerOf(s *Session) shards.ForwardedClientState {
	return shards.ForwardedClientState{User: []byte(s.user().Name), Name: stringOr(s.info.Name.Load(), ""), DB: s.db, Proto: s.proto,
		Stale: s.allowsStaleReads, Renames: s.renames(), NoTouch: s.noTouch, Address: s.info.RemoteAddr,
		UnconfirmedHash: unconfirmedHash(s)}
}

// onHalfClose is called when the client stops sending. It may be gone, so no blocking command may
// take elements for it.
func (s *sessionShardState) onHalfClose() {
	if s.forwardedMayBlock {
		s.closeForwarder()
	}
	if s.rounds != nil {
		s.rounds.onInputClosed()
	}
}

// close is called when the session ends.
func (s *sessionShardState) close() {
	s.closeForwarder()
	s.rounds.close()
	if s.link != nil {
		s.link.Close(nil)
	}
}

func (s *sessionShardState) closeForwarder() {
	if s.forwarder != nil {
		s.forwarder.Close()
	}
}

// actFor makes the session one that runs the commands of another node's client, with the rights of
// that client's user.
func (s *Session) actFor(t *slot.Table, text []byte) resp.Value {
	var c shards.ForwardedClientState
	if json.Unmarshal(text, &c) != nil {
		return errCannotAct
	}
	return adoptCaller(s, t, &c)
}

func adoptCaller(s *Session, t *slot.Table, c *shards.ForwardedClientState) resp.Value {
	if c.Shard != t.Self || c.Proto != resp.RESP2 && c.Proto != resp.RESP3 || int64(c.DB) >= s.svc.conf.Int("databases") {
		return errCannotAct
	}
	if !s.svc.node.Shards.IsIntendedGroup(t, c.Group) {
		return resp.Error("ERR a restored group has replaced this one")
	}
	if s.svc.noLeaderTimedOut.Load() && !c.Stale {
		return resp.Error("ERR this member has no leader")
	}
	isCurrent := c.UnconfirmedHash == "" || hasCurrentUsers(s.loop)
	a := s.svc.users.Find(string(c.User))
	if a == nil || c.UnconfirmedHash != "" && !accounts.AdmitsHash(a.User(), c.UnconfirmedHash) {
		return resp.Error("ERR this shard does not know the user")
	}
	if s.logIn(a); !isCurrent {
		s.loop.logins.confirmLater(s, c.UnconfirmedHash)
	}
	s.setDB(c.DB)
	s.sharding.servesForwarded = true
	s.proto, s.noTouch = c.Proto, c.NoTouch
	s.chooseStaleReads(c.Stale)
	s.setForwardedRenames(c.Renames)
	s.sharding.wantsWaitStatus, s.sharding.waitQueueTicket = c.AcceptsReports, c.Ticket
	s.sharding.searchStatistics, s.sharding.wantsCloseNotice = c.SearchStatistics, c.AcceptsCloseNotice
	s.info.Proto.Store(int32(c.Proto))
	if s.info.Name.Store(nil); c.Name != "" {
		s.info.Name.Store(&c.Name)
	}
	return resp.OK()
}
