package clients

import (
	"bytes"

	"github.com/redoubt-db/redoubt/clients/argv"
	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/commit"
	"github.com/redoubt-db/redoubt/members"
	"github.com/redoubt-db/redoubt/resp"
	"github.com/redoubt-db/redoubt/sm"
)

// This file decides what becomes of a parsed command: it waits, is refused, is queued in a transaction, or runs. All of it runs on the session's loop.

// commandOf is Service.commandOf with a cache of one name, since many commands have the same name as the one before.
func (l *loop) commandOf(name []byte) *entry {
	if l.last != nil && string(name) == string(l.lastName) {
		return l.last
	}
	e := l.svc.commandOf(name)
	if e != nil {
		l.last, l.lastName = e, append(l.lastName[:0], name...)
	}
	return e
}

// dispatch runs or queues one command. It returns false if the session has parked before the command, which is then offered again.
func (s *Session) dispatch(args [][]byte) bool {
	svc := s.svc
	e, fault := svc.lookup(s.loop.commandOf(args[0]), args)
	if e == nil && isHTTP(args[0]) {
		svc.log.Warn("A client speaks HTTP, perhaps a web page that its reader knows nothing of. The connection is closed and nothing of it is run", "from", s.conn.Remote())
		s.close()
		return true
	}
	if e == nil {
		if s.pendingReads > 0 && endsMulti(args) { // a WATCH before it has not seen its keys yet
			s.parked = true
			return false
		}
		s.abortMulti()
		svc.stats.Unknown.Add(1)
		s.reply(s.endedBy(args, fault))
		return true
	}
	if e.original != nil {
		args[0] = e.original // other nodes may call it by yet another name
	}
	if e = e.form(args); e.quiets != nil {
		e = svc.scriptForm(e, args)
	}
	if park := s.mustPark(e, args) || s.waitsForRoom(e, args) || s.waitsForLarge(e, args); park {
		s.parked = true
		return false
	}
	if s.info.command.Load() != e { // storing costs more than loading, since other processors read the field
		s.info.command.Store(e)
	}
	if t := svc.machine.Slots(); t != nil {
		fate := s.steer(t, e, args)
		if fate == heldBack {
			s.parked = true
			return false
		}
		if s.sharding.heldSince = 0; fate == answered {
			return true
		}
	}
	if refusal := s.refuse(e, args); !refusal.IsNone() {
		s.abortMulti()
		e.stats.Rejected.Add(1)
		s.reply(s.endedBy(args, refusal))
		return true
	}
	if stats := svc.stats.Slots.Load(); stats != nil {
		s.countRequest(stats, e, args)
	}
	if svc.weighs(&svc.largeRequests, s.loop.parsed) {
		s.noteSize(&svc.largeRequests, e, args, s.loop.parsed)
	}
	if e.RunsScript() {
		if r := s.refusal(); !r.IsNone() {
			args[0] = []byte(e.Short(!bytes.HasPrefix(r.Text(), []byte("OOM"))))
		}
	}
	if s.multi != nil && !runsInMulti(e) {
		s.queue(e, args)
		return true
	}
	s.route(e, args)
	return true
}

// isHTTP recognises the beginning of an HTTP request: its first line, or the header that every browser sends before a body.
func isHTTP(name []byte) bool { return argv.Is(name, "POST") || argv.Is(name, "HOST:") }

// mustPark reports whether the command has to wait for earlier replies, or for CLIENT UNPAUSE.
func (s *Session) mustPark(e *entry, args [][]byte) bool {
	if s.window.holds(s.pendingWrites+s.pendingReads, e.kind) {
		return true
	}
	if s.svc.pause.active() && s.svc.pause.stops(s, e) {
		return true
	}
	queued := s.multi != nil && !runsInMulti(e)
	switch {
	case queued || e.Flags&command.Immediate != 0:
		return false
	case e.Write != nil || e.name == "exec" && (s.multi == nil || !s.multi.looks):
		return s.pendingReads > 0
	case e.waits:
		return s.pendingWrites+s.pendingReads > 0 // in a batch it could not wait
	case e.Read != nil && !e.isLong(args): // a long one has a ReadIndex of its own, which would overtake
		return s.pendingWrites > 0 && !e.mayRide()
	}
	return s.pendingWrites > 0 || s.pendingReads > 0
}

// route puts a command into the batch or with the turn's reads, or runs it if it is the session's.
func (s *Session) route(e *entry, args [][]byte) {
	s.svc.show(s, e, args)
	switch {
	case e.waits:
		s.blockRead(e, args)
	case e.Write != nil && e.Flags&command.Blocking != 0 && e.Waits(args):
		s.block(e, args)
	case e.Write != nil:
		if !s.answerIdle(e, args) {
			s.stageCommand(e, args)
		}
	case e.Read != nil && s.pendingWrites > 0:
		s.stageRead(e, args)
	case e.Read != nil && e.isLong(args):
		var op readOp
		s.describeRead(&op, e, s.keepArgs(args))
		s.readKept(op)
	case e.Read != nil:
		s.queueCommand(e, args)
	default:
		start := s.svc.mono()
		v := s.guarded(e, args)
		if s.waiting && s.exec == nil { // else it is EXEC, and one of its commands is late
			s.late = newLate(e, argv.Clone(args), start)
			return
		}
		s.svc.account(s, e, args, s.svc.mono()-start, v.IsError())
		s.replyTo(e, args, v)
	}
}

// refuse returns the reply to a command that may not run now, for example without a password or memory, or none.
func (s *Session) refuse(e *entry, args [][]byte) resp.Value {
	svc := s.svc
	if rights := s.rights(); rights != nil {
		if r := s.forbids(rights, e, args); !r.IsNone() {
			return r
		}
	}
	if svc.node.Loading.Load() && e.Flags&command.Loading == 0 && !(s.stale && e.Read != nil && e.Write == nil) {
		return members.LoadingReply
	}
	if r := svc.node.Shards.Claimed(); r != nil && !e.Keys.None() {
		return *r
	}
	if r := svc.refuseFollower(e); !r.IsNone() {
		return r
	}
	if scripts := svc.machine.Scripting(); scripts.Runs() {
		if r := svc.refuseAsBusy(scripts, e); !r.IsNone() {
			return r
		}
	}
	if e.Flags&command.Protected != 0 && !svc.allowed(s, e) {
		return protectedReply(e)
	}
	if e.Flags&command.NoMulti != 0 && s.multi != nil {
		return resp.Error("ERR Command not allowed inside a transaction")
	}
	if e.Flags&command.DenyOOM != 0 {
		if r := s.refusal(); !r.IsNone() {
			return r
		}
	}
	if e.Write != nil {
		if svc.writer.Batcher.Busy() {
			return commit.Busy
		}
		if limit := svc.limits.Load().Request; limit > 0 && int64(sm.RequestSize(args)) > limit {
			return resp.Error("ERR request is larger than max-request-size")
		}
	}
	if !s.mayRun(e) {
		return resp.Error("ERR Can't execute '" + e.name + "': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are allowed in this context")
	}
	return resp.None
}
