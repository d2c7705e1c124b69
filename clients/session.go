package clients

import (
	"bytes"
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"github.com/redoubt-db/redoubt/clients/accounts"
	"github.com/redoubt-db/redoubt/clients/argv"
	"github.com/redoubt-db/redoubt/clients/internal/pieces"
	"github.com/redoubt-db/redoubt/resp"
	"github.com/redoubt-db/redoubt/sm"
)

// Limits of one connection.
const (
	// backlogMax bounds what is received and not yet parsed while the session waits for replies.
	backlogMax = 1 << 30
	// aheadOfRepliesMax is the same bound for a client that takes its replies: the node then reads no more from its socket. Other clients may take their
	// replies only when they have sent everything, so backlogMax is higher.
	aheadOfRepliesMax = 4 << 20
	// bufferKeepMax is the largest buffer an idle session keeps.
	bufferKeepMax = 64 << 10
	// inputKeptLeast is the length from which a command may keep the input buffer.
	inputKeptLeast = 256 << 10
)

// replyMode is CLIENT REPLY's.
type replyMode uint8

const (
	replyOn replyMode = iota
	replyOff
	replySkip // the next command's reply is dropped, then on
)

// Session is one client connection: what it sent and is not parsed yet, what waits for replies, and the
// state that commands such as SELECT and MULTI leave on it.
//
// Replies leave in the order of the commands. A read behind pending writes rides in their batch; a write behind pending
// reads parks the session until they are answered. So pendingReads > 0 and pendingWrites > 0 are true at once only when a
// batch had no room for the reads in it: then they are put off, and all that is answered behind them.
type Session struct {
	svc  *Service
	loop *loop
	conn transport
	info clientInfo

	in     []byte // received; from head on not yet parsed
	head   int
	inUse  bool // the present command lies in it,
	inKept bool // and keeps it: see keepArgs
	reader resp.Reader
	out    []byte       // replies to be written when the event ends
	long   pieces.Queue // replies in front of out, which is not empty then
	left   int64        // bytes of replies written so far
	dirty  bool         // is in loop.dirty
	halted bool         // the client waits to send more
	window window
	idle   idleHope
	unsent unsent
	large  largeState

	proto         resp.Protocol
	db            uint32
	authenticated bool
	account       atomic.Pointer[accounts.Account]
	unasked       bool // it is the default user without AUTH or HELLO
	changesUsers  bool // the command that waits changes users
	expelled      bool // that has removed the session's own user, so it ends behind the reply
	mode          replyMode
	stale         bool // READONLY: reads are local
	reconfigures  bool // REPLICAOF was said: see kill
	noTouch       bool
	noRoom        bool // the present command may not grow the data: see room

	pendingWrites int // ops in batches, riders included
	pendingReads  int // reads that wait for their view
	parked        bool
	waiting       bool        // the answer to a command comes later, by finish
	late          lateCommand // that command
	executed      []executed  // transactions on their way, oldest first
	executing     int         // bytes of their commands
	closing       bool        // closes once all replies are written; nothing more is parsed
	ended         bool        // the client sends no more; closes once what it sent is answered
	closed        bool
	again         []readOp // reads that must run again off the loop, and those behind them
	catching      bool     // a goroutine of the pool is at work on again

	blocked *waiter // the command that waits
	multi   *multi
	exec    *execution // an EXEC whose session commands are being run
	watched []sm.Guard
	subs    subscriptions
	cache   *cache // that the client keeps; nil without CLIENT TRACKING
	replica replicaSays
	export  *export // SYNC at work
	mutedMe muted
	lastRev uint64 // main revision of the last write, for WAIT

	watchedBytes int // of the keys in watched
	footprint    footprint
	sharding     sharding
}

// muted is the owner of an op whose reply is dropped.
type muted struct{ s *Session }

func (l *loop) newSession(conn transport) *Session {
	s := &Session{svc: l.svc, loop: l, conn: conn, proto: resp.RESP2}
	s.mutedMe.s = s
	s.info.id = l.svc.nextClient.Add(1)
	s.info.remote, s.info.local, s.info.kind = conn.Remote(), conn.Local(), conn.Kind()
	s.info.fd, s.info.host = fdOf(conn), hostOf(s.info.remote)
	s.info.created = time.Now()
	s.info.lastUsed.Store(l.svc.mono())
	s.info.multi.Store(-1)
	s.info.redirect.Store(-1)
	s.info.proto.Store(int32(resp.RESP2))
	s.logOut()
	s.stale = l.svc.conf.View().String("read-consistency") == "stale"
	l.sessions[s.info.id] = s
	l.svc.clients.add(s)
	s.measure()
	return s
}

// feed takes bytes from the socket and runs the commands they complete. The bytes are not kept.
func (s *Session) feed(b []byte) {
	if s.closed || s.closing || s.info.flags.Load()&flagKilled != 0 {
		return
	}
	s.loop.enter()
	defer s.loop.leave()
	s.svc.stats.Reads.Add(1)
	s.info.lastUsed.Store(s.svc.mono())
	if len(s.in) == 0 && !s.stuck() {
		n := s.parse(b)
		s.in = append(s.in, b[n:]...)
	} else {
		if len(s.in)+len(b) > cap(s.in) && len(s.in) > bufferKeepMax { // append would copy a long request five times
			s.in = append(make([]byte, 0, s.inputRoom(len(b))), s.in...)
		}
		s.in = append(s.in, b...)
		s.measure() // a command that takes too much does not run
		s.resume()
	}
	s.checkQuery()
}

// inputRoom returns the size of the next buffer for input, when so many bytes do not fit into the present one.
func (s *Session) inputRoom(more int) int {
	need := len(s.in) + more
	if whole := s.head + s.reader.Want(); whole > need { // it is in the middle of a request
		return min(2*need, whole+whole/4)
	}
	return need + need/4
}

// checkQuery closes a client whose command is too long, or that has sent too much without waiting for replies.
func (s *Session) checkQuery() {
	n := int64(len(s.in) - s.head)
	s.info.query.Store(n)
	limit := s.svc.limits.Load().Query
	if s.stuck() {
		limit = max(limit, backlogMax)
	}
	if limit > 0 && n > limit {
		s.svc.log.Warn("closing client that reached max query buffer length", "client", s.info.id, "bytes", n)
		s.close()
	}
	s.measure()
	s.pace()
}

// pace stops reading from a client that has sent far more than was run, until that has changed.
func (s *Session) pace() {
	halt := len(s.in)-s.head > aheadOfRepliesMax && s.parked && s.conn.Buffered() == 0
	if halt != s.halted && !s.closed {
		s.halted = halt
		s.conn.Halt(halt)
	}
}

// stuck reports whether the next command has to wait. Whatever it waits for calls resume.
func (s *Session) stuck() bool {
	return s.parked || s.waiting || s.closing || s.closed || s.unsent.held || s.loop.ending
}

// resume goes on parsing, if the session has nothing to wait for any more.
func (s *Session) resume() {
	if s.parked && s.pendingReads == 0 && !s.large.waits(s.pendingWrites) && s.window.open(s.pendingWrites, s.svc.writer.ApplyTime()) && !s.svc.pause.holds(s) {
		s.parked = false
	}
	if s.stuck() || len(s.in) == s.head {
		return
	}
	s.inUse = true
	s.head += s.parse(s.in[s.head:])
	s.inUse = false
	switch rest := len(s.in) - s.head; {
	case s.closed: // by the command itself
	case s.inKept:
		s.in, s.head, s.inKept = bytes.Clone(s.in[s.head:]), 0, false
	case rest == 0:
		if s.in, s.head = s.in[:0], 0; cap(s.in) > bufferKeepMax {
			s.in = nil
		}
	case s.head > rest: // each byte is moved once at most, however often the session waits
		copy(s.in, s.in[s.head:])
		s.in, s.head = s.in[:rest], 0
	}
	s.info.query.Store(int64(len(s.in) - s.head))
	s.pace()
}

// parse runs the commands in b until one is incomplete or the session is stuck, and returns how many bytes it has used.
func (s *Session) parse(b []byte) int {
	done := 0
	for done < len(b) && !s.stuck() {
		args, n, err := s.reader.Next(b[done:], &s.svc.limits.Load().Limits, s.authenticated)
		if err != nil {
			s.protocolError(err)
			done = len(b)
			break
		}
		if n == 0 {
			break
		}
		if s.loop.parsed, s.large.chain.mayGoOn = n, done+n < len(b); len(args) > 0 && !s.dispatch(args) {
			break // parked before this command; it is parsed again
		}
		if s.cache != nil && len(args) > 0 {
			s.cache.hasRun(args[0])
		}
		done += n
	}
	if s.sharding.queuedOwed > 0 && !s.parked { // the client may wait for these before it sends EXEC
		s.payQueued(queuedReply)
	}
	s.closeChain()
	return done
}

// keepArgs returns the arguments of the command that was parsed last, in memory that stays as it is. A long command takes too long to copy, so
// it keeps the input buffer.
func (s *Session) keepArgs(args [][]byte) [][]byte {
	if n := s.loop.parsed; n < inputKeptLeast || !s.inUse || 2*n < len(s.in)-s.head {
		return argv.Clone(args)
	}
	if s.inKept = true; len(args) <= argsQuickMax { // the reader may use a short list again
		return slices.Clone(args)
	}
	return args
}

// protocolError reports a protocol error to the client, behind the replies before it, and closes the session.
func (s *Session) protocolError(err error) {
	if errors.Is(err, resp.ErrQuery) { // without a reply, as in Redis
		s.svc.log.Warn("closing client that reached max query buffer length", "client", s.info.id)
	} else {
		s.svc.stats.ProtocolErrors.Add(1)
		s.reply(resp.Error(err.Error()))
	}
	s.closing = true
	s.loop.touch(s)
}

// reply answers a command that has run. It takes its turn behind pending replies.
func (s *Session) reply(v resp.Value) {
	if v.IsNone() {
		return
	}
	if s.sharding.queuedOwed > 0 {
		s.payQueued(queuedReply)
	}
	switch s.mode {
	case replyOff:
		return
	case replySkip:
		s.mode = replyOn
		return
	}
	if v.IsError() {
		s.svc.stats.ErrorReply(v.Text())
	}
	switch {
	case s.pendingWrites > 0:
		s.svc.rideReply(s, v)
	case s.pendingReads > 0:
		s.loop.queueRead(s, readOp{raw: v.Append(nil, s.proto), ready: true})
	default:
		s.out = v.Append(s.room(), s.proto)
		s.weigh()
		s.loop.touch(s)
		s.loop.shortRests = shortRestsMax
	}
}

// push sends an out-of-band message at once.
func (s *Session) push(v resp.Value) {
	s.out = v.Append(s.room(), s.proto)
	s.loop.touch(s)
}

// wait stops the session until finish is called on its loop. Meanwhile the command runs on another goroutine, or waits for an event.
func (s *Session) wait() { s.waiting = true }

// finish ends wait with the command's reply and goes on.
func (s *Session) finish(v resp.Value) {
	if !s.waiting {
		return
	}
	s.waiting = false
	late := s.late
	s.accountLate(v)
	if s.exec != nil {
		s.slotDone(v)
	} else {
		s.replyTo(late.entry, late.args, v)
	}
	s.resume()
}

// owner returns the receiver of an op's reply: the session, or muted after CLIENT REPLY OFF or SKIP.
func (s *Session) owner() any {
	switch s.mode {
	case replyOff:
		return &s.mutedMe
	case replySkip:
		s.mode = replyOn
		return &s.mutedMe
	}
	return s
}

// answerAgain adds a read, or a ready reply, behind the reads that were put off.
func (s *Session) answerAgain(op readOp) {
	s.pendingReads++
	s.again = append(s.again, op)
	s.loop.touch(s)
}

// room returns the buffer to which the next reply is appended.
func (s *Session) room() []byte {
	if s.out == nil {
		s.out = s.loop.spares.get()
	}
	return s.out
}

// flush writes the replies, unless they have to wait (see withhold), goes on with what was parked, and closes what is done.
func (s *Session) flush() {
	if s.closed {
		s.finishClosed()
		return
	}
	if s.parked || len(s.in) > s.head {
		s.resume()
	}
	if len(s.out) > 0 && s.loop.withhold(s) {
		return
	}
	s.write()
}

// write is the part of flush behind withhold: the replies may leave.
func (s *Session) write() {
	if len(s.out) > 0 {
		s.sendLong(s.long.Len())
		s.send(s.out)
		if s.out = s.out[:0]; cap(s.out) > bufferKeepMax {
			s.loop.spares.put(s.out)
			s.out = nil
		}
		s.checkOutput()
	} else if s.info.output.Load() != 0 {
		s.checkOutput()
	}
	s.measure()
	s.pace()
	if !s.closed {
		s.goOnReading()
	}
	if s.export != nil {
		s.exportTaken()
	}
	if !s.closed && (s.closing || s.ended) {
		s.finishClosing()
	}
}

func (s *Session) send(replies []byte) {
	s.conn.Write(replies)
	s.left += int64(len(replies))
	s.svc.stats.OutputBytes.Add(int64(len(replies)))
}

// close ends the connection from this side.
func (s *Session) close() {
	if s.closed {
		return
	}
	conn := s.conn
	s.gone()
	conn.Close()
}

// gone forgets the session. Ops in flight still run; their replies are dropped.
func (s *Session) gone() {
	if s.closed {
		return
	}
	s.closed, s.waiting = true, false
	s.in, s.head, s.multi, s.watched = nil, 0, nil, nil
	s.long = pieces.Queue{}
	for i := range s.again {
		s.again[i].kept.Drop()
	}
	delete(s.loop.sessions, s.info.id)
	s.svc.clients.remove(s)
	s.svc.clientMemory.remove(s)
	s.svc.pause.forget(s)
	s.svc.monitors.remove(s)
	s.unsubscribeAll()
	s.sharding.end()
	s.endCache()
	if s.export != nil {
		s.export.end()
	}
	if s.blocked != nil {
		s.blocked.forget(false)
	}
}

// finishClosed frees the replies of a session that is gone.
func (s *Session) finishClosed() { s.out = nil }
