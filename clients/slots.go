package clients

import (
	"bytes"
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/redoubt-db/redoubt/clients/argv"
	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/resp"
	"github.com/redoubt-db/redoubt/shards"
	"github.com/redoubt-db/redoubt/shards/slot"
)

// In a group that is a shard, a command runs only if the shard serves its slot. Otherwise the client is sent elsewhere, or waits a moment while
// the slot changes its owner. The state machine judges each request again: see sm/slots_judge.go.

// sharding is what a session has in a cluster of several shards.
type sharding struct {
	heldSince int64 // monotonic nanoseconds; 0 unless the next command waits for its slot
	retrying  bool  // a timer will offer that command again
	upstream  bool  // the session runs the commands that another node forwards
	forwarder *shards.Forwarder
	blocks    bool // the command that is being forwarded may wait for ever

	wantsReports bool   // upstream: the forwarding node expects the status of blocking commands
	ticket       uint64 // upstream: the position that the next blocking command had elsewhere, or 0
	queuedOwed   int    // replies QUEUED that are held back: see multi_slots.go
}

// fate is what steer has done with a command.
type fate uint8

const (
	goesOn   fate = iota + 1 // it runs as in a group that is alone
	answered                 // it has its reply, or gets it later
	heldBack                 // the session has parked before it
)

var errCommonInMulti = resp.Error("ERR functions cannot be changed inside a transaction in a cluster of several shards")

// steer decides where a command runs.
func (s *Session) steer(t *slot.Table, e *entry, args [][]byte) fate {
	if e.name == "sunsubscribe" && s.multi != nil && (s.forwards() || s.sharding.upstream) {
		return s.turnAway(e, args, errForwardedMulti)
	}
	if s.svc.node.Loading.Load() || e.name == "sunsubscribe" || e.name == "exec" && (s.multi == nil || s.multi.dirty) {
		return goesOn
	}
	n, err := s.slotOf(e, args)
	if err == nil && (n == slot.None || e.Keys.Find != nil) { // these may reach beyond their keys
		_, err = e.InShard(t, args, n)
	}
	switch {
	case err == command.ErrMoving:
		return s.awaitSlot(e, args)
	case err != nil:
		return s.turnAway(e, args, command.ErrorReply(err))
	case n == slot.None && e.Write != nil && strings.HasPrefix(e.name, "function|"):
		return s.changeFunctions(e, args)
	case e.name == "raft|shard-call" && argv.Is(args[2], "AS") && (s.sharding.upstream || s.user() == s.svc.users.Shards):
		s.reply(s.actFor(t, args[3]))
		return answered
	case s.forwards() && e.name != "ssubscribe":
		return s.forward(t, n, e, args)
	case n == slot.None || t.Serves(n):
		return goesOn
	}
	reply, changing := s.svc.node.Shards.Route(t, n, s.info.kind == overTLS)
	if changing {
		return s.awaitSlot(e, args)
	}
	return s.turnAway(e, args, reply)
}

// awaitSlot offers a command again in a moment, for write-timeout at most.
func (s *Session) awaitSlot(e *entry, args [][]byte) fate {
	h, now := &s.sharding, s.svc.mono()
	h.heldSince = cmp.Or(h.heldSince, now)
	waited := time.Duration(now - h.heldSince)
	if waited > s.svc.writer.Timeout() || !s.authenticated {
		return s.turnAway(e, args, command.ErrorReply(command.ErrMoving))
	}
	if !h.retrying {
		h.retrying = true
		time.AfterFunc(time.Millisecond+waited/8, func() {
			s.loop.post(func() {
				h.retrying = false
				s.loop.touch(s)
			})
		})
	}
	return heldBack
}

// turnAway refuses a command. A user that may not run it learns only that.
func (s *Session) turnAway(e *entry, args [][]byte, reply resp.Value) fate {
	if denial := s.denial(e, args); !denial.IsNone() {
		reply = denial
	}
	return s.reject(e, reply)
}

func (s *Session) denial(e *entry, args [][]byte) resp.Value {
	if rights := s.rights(); rights != nil {
		return s.forbids(rights, e, args)
	}
	return resp.None
}

// reject replies with an error. For EXEC it is not wrapped in EXECABORT, since cluster clients look for MOVED, unless the commands
// before it can still get the redirection.
func (s *Session) reject(e *entry, reply resp.Value) fate {
	if s.abortMulti(); e.name == "exec" {
		s.endMulti()
		if s.sharding.queuedOwed > 0 && isRedirection(reply.Encode(s.proto)) {
			s.payQueued(reply)
			reply = errExecAbort
		}
	}
	e.stats.Rejected.Add(1)
	s.reply(reply)
	return answered
}

// isRedirection reports whether a reply says that a slot has left this shard, or is leaving it.
func isRedirection(reply []byte) bool {
	return bytes.HasPrefix(reply, []byte("-MOVED ")) || bytes.HasPrefix(reply, []byte("-"+command.ErrMoving))
}

// changeFunctions runs FUNCTION LOAD and the like in the first shard.
func (s *Session) changeFunctions(e *entry, args [][]byte) fate {
	if s.pendingWrites+s.pendingReads > 0 {
		return heldBack
	}
	if s.multi != nil {
		return s.turnAway(e, args, errCommonInMulti)
	}
	if refusal := s.refuse(e, args); !refusal.IsNone() {
		return s.reject(e, refusal)
	}
	cluster, own := s.svc.node.Shards, argv.Clone(args)
	own[0] = []byte("FUNCTION")
	s.svc.show(s, e, args)
	s.late = newLate(e, own, s.svc.mono())
	s.laterBy(cluster.Go, func() resp.Value {
		reply, err := cluster.RunCommon(own)
		if err != nil {
			return shards.ErrorReply(err)
		}
		return resp.Raw(reply)
	})
	return answered
}

// slotsChanged ends what clients have begun with slots that this shard does not serve any more. The goroutine that applies calls it.
func (svc *Service) slotsChanged(old, t *slot.Table) {
	svc.node.Shards.Changed(old, t)
	if old != nil && t == nil {
		svc.eachSession(func(s *Session) {
			if s.sharding.upstream { // its commands are meant for the cluster
				s.close()
			}
		})
	}
	if t != nil && !old.Served().Without(t.Served()).Empty() {
		svc.hub.caches.Emptied()
		svc.eachSession(func(s *Session) { s.leaveSlots(t) })
	}
}

func (svc *Service) eachSession(f func(*Session)) {
	for _, l := range svc.servingLoops() {
		l.post(func() {
			for _, s := range l.sessions {
				f(s)
			}
		})
	}
}

// leaveSlots ends the session's blocking command and its subscriptions to shard channels, if the table does not serve their slots.
func (s *Session) leaveSlots(t *slot.Table) {
	if b := s.blocked; b != nil && b.follows == nil {
		if i := slices.IndexFunc(b.keys, func(key string) bool { return !t.ServesKey([]byte(key)) }); i >= 0 {
			reply, _ := s.svc.node.Shards.Route(t, slot.Of([]byte(b.keys[i])), s.info.kind == overTLS)
			b.end(reply.Append(nil, b.proto), nil)
		}
	}
	if s.subscribedTo(byShard) == 0 {
		return
	}
	for _, name := range s.subscriptionsOf(byShard) {
		if !t.ServesKey([]byte(name)) {
			left := s.unsubscribe(byShard, name)
			s.tell(resp.Push(resp.BulkString("sunsubscribe"), resp.BulkString(name), resp.Int(int64(left))).Append(nil, s.proto))
		}
	}
}

// servesKeys reports whether a shard may answer a command from its own keys.
func servesKeys(t *slot.Table, e *entry, args [][]byte) bool {
	n, err := e.InShard(t, args, slot.None)
	return err == nil && (n == slot.None || t.Serves(n))
}
