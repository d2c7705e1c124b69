package clients

import (
	"time"

	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/conf"
)

// Limits of the commands that wait for replies, and of the replies that wait for the client.
const (
	// pendingMax bounds the commands of one pipeline that wait for their replies; beyond it the connection is
	// not parsed on. A session starts with windowFirst and is given more as long as its replies are small.
	pendingMax  = 16 << 10
	windowFirst = 64
	// aheadMax bounds the bytes of replies that are made for one session at a time. The window estimates them by the size of the latest replies.
	aheadMax = 16 << 20
	// applyAhead bounds the time that the pending writes of one session will take, since those of other clients come behind them. The window estimates it
	// by the time of the latest writes.
	applyAhead = 50 * time.Millisecond
	// unsentMax is how many bytes of replies may wait for a client without a limit of its own; beyond it the
	// client's commands wait too. Redis makes replies for as long as it has memory.
	unsentMax = 64 << 20
	// strangerUnsentMax is how many bytes of replies may wait for a client that has not authenticated. Such a client gets little more than errors.
	strangerUnsentMax = 64 << 10
	// unsentCheck is how many bytes of replies are gathered before the limits are checked.
	unsentCheck = 256 << 10

	lingerTick = 5 * time.Millisecond // between looks at a socket that has yet to take something
	lingerMax  = 10 * time.Second     // for which the client of a closing socket may take nothing
)

// window bounds the replies that one session waits for. It opens while they are small and come soon, and shuts when they are large, since all
// that are asked for at once are in memory at once, or take long:
//
//	a pipeline of SETs: 64, 128, ... 16384 commands at a time
//	a pipeline of GETs of 1 MB: 64, then 16 commands at a time
//	a pipeline of COPYs that take 2 ms each: 64, then 25 commands at a time
//	a thousand SETs and then such COPYs: 64, 128, ... SETs, 64 COPYs, then 25
type window struct {
	size  int
	heavy int    // bytes of the largest reply of late
	full  bool   // the session parked because of it
	known uint64 // kinds of commands that it was opened for: see entry.kind
}

// holds notes, if pending replies fill the window, that it was full. For a command that is new to the session it is as at first: it may take a
// thousand times as long as those before.
func (w *window) holds(pending int, kind uint64) bool {
	if w.known&kind == 0 {
		w.known |= kind
		w.size, w.full = windowFirst, false
		return pending >= w.size
	}
	if pending < w.size {
		return false
	}
	w.full = true
	return true
}

// open reports whether a session that parked may go on, with that many replies pending. applyTime is the time of a write in nanoseconds.
func (w *window) open(pending int, applyTime int64) bool {
	if pending > w.size/2 {
		return false
	}
	if w.full {
		w.full = false
		w.size = max(1, min(2*w.size, pendingMax, aheadMax/max(1, w.heavy), int(int64(applyAhead)/max(1, applyTime))))
	}
	return true
}

// replied takes note of the size of one reply.
func (w *window) replied(bytes int) { w.heavy = max(bytes, w.heavy-w.heavy/8) }

// unsent describes the replies that the client has not taken yet.
type unsent struct {
	held      bool  // too much: nothing is parsed
	missed    bool  // and not every change of a key was told: see hearInvalid
	pieces    int   // bytes of a transaction's reply that wait for what is in front of them
	lingering bool  // a look at the socket is due
	softSince int64 // monotonic nanoseconds; when the soft limit was passed, 0 below it
	buffered  int   // bytes beside Session.out, when they were last counted
	last      int   // bytes at the last look while closing
	moved     int64 // monotonic nanoseconds; when there were fewer than before
	taken     int64 // bytes, when closeIdle last looked while some waited
}

// replied accounts for one reply that waited for its turn and has just been appended to out.
func (s *Session) replied(bytes int) {
	s.window.replied(bytes)
	s.weigh()
}

// weigh checks the limits when many bytes of replies have gathered. Then it may close the client, or make its commands wait.
func (s *Session) weigh() {
	if len(s.out) >= unsentCheck {
		s.checkOutput()
		s.measure()
	}
}

// checkOutput compares the replies that the client has not taken with client-output-buffer-limit and unsentMax.
func (s *Session) checkOutput() {
	s.unsent.buffered = s.conn.Buffered() + s.long.Len()
	n := int64(len(s.out) + len(s.subs.heard) + s.unsent.buffered)
	s.info.output.Store(n)
	if n == 0 {
		s.unsent.softSince = 0
		s.hold(false)
		return
	}
	limit := s.svc.limits.Load().Output
	if s.listens() {
		limit = s.svc.limits.Load().PubSub
	}
	if s.export != nil { // is sent no more than it takes
		limit = conf.OutputLimit{}
	}
	if !s.authenticated {
		limit = conf.OutputLimit{Hard: strangerUnsentMax}
	}
	now := s.svc.mono()
	if limit.Soft <= 0 || n <= limit.Soft {
		s.unsent.softSince = 0
	} else if s.unsent.softSince == 0 {
		s.unsent.softSince = now
	}
	soft := s.unsent.softSince != 0 && now-s.unsent.softSince >= int64(secondsOf(limit.SoftSeconds))
	if limit.Hard > 0 && n > limit.Hard || soft {
		s.svc.log.Warn("client closed for overcoming of output buffer limits", "client", s.info.id, "bytes", n)
		s.out = nil
		s.close()
		return
	}
	most := max(unsentMax, limit.Hard)
	s.hold(n > most || s.unsent.held && n > most/2)
}

// replyShare is the part of this node's memory that one reply may take where client-output-buffer-limit has no hard limit.
const replyShare = 4

// replyMax is how many bytes one reply may take.
func (svc *Service) replyMax() int64 {
	if limits := svc.limits.Load(); limits != nil && limits.Output.Hard > 0 {
		return limits.Output.Hard
	}
	return svc.memory / replyShare
}

// overflows closes a client whose reply was cut off at the hard limit of client-output-buffer-limit; text is that of an error reply. Where there is no such
// limit, the client is told the error.
func (s *Session) overflows(text []byte) bool {
	if string(text) != string(command.ReplyTooLong) || s.svc.limits.Load().Output.Hard == 0 {
		return false
	}
	s.svc.log.Warn("client closed for overcoming of output buffer limits", "client", s.info.id, "limit", s.svc.limits.Load().Output.Hard)
	s.out = nil
	s.close()
	return true
}

// full reports whether the session's reads have to wait until the client has taken some replies. The window cannot ensure that, since the size of a reply is
// not known before: it would allow 64 replies to GETs of 100 MB, and thousands after small ones. If client-output-buffer-limit has a hard limit, that ends the
// connection instead, and no read waits.
func (s *Session) full() bool {
	return len(s.out)+s.unsent.buffered > aheadMax && s.svc.limits.Load().Output.Hard == 0
}

// goOnReading has the pool run the reads that were put off. If they wait for the client to take replies, it looks at the socket again soon.
func (s *Session) goOnReading() {
	switch {
	case !s.readsWait():
	case s.full():
		s.linger()
	default:
		s.readOffLoop()
	}
}

// readsWait reports whether reads were put off that no goroutine of the pool works on.
func (s *Session) readsWait() bool { return len(s.again) > 0 && !s.catching && !s.closed }

// hold stops the session's parsing or lets it go on. While it is stopped, the session looks at the socket regularly, since there may be no other event.
func (s *Session) hold(held bool) {
	if s.unsent.held && !held {
		s.loop.touch(s)
		s.hearMissed()
	}
	if s.unsent.held = held; held {
		s.linger()
	}
}

// checkUnread checks the limits of clients that have not taken all replies, since a soft limit ends them only after some time.
func (svc *Service) checkUnread() {
	for _, s := range svc.clients.all() {
		if s.info.output.Load() > 0 {
			s.loop.post(func() { s.loop.touch(s) })
		}
	}
}

// linger looks at the session again soon, unless its transport touches it when the socket has taken bytes.
func (s *Session) linger() {
	if s.unsent.lingering || tellsTaken(s.conn) && s.conn.Buffered() > 0 {
		return
	}
	s.unsent.lingering = true
	time.AfterFunc(lingerTick, func() {
		s.loop.post(func() {
			s.unsent.lingering = false
			s.loop.touch(s)
		})
	})
}

// closeIdle closes a client that has sent nothing since before, unless it waits for a reply or is taking one.
func (s *Session) closeIdle(before int64) {
	if s.info.lastUsed.Load() >= before {
		return
	}
	busy := s.waiting || s.parked || s.pendingWrites+s.pendingReads > 0
	if unsent := s.conn.Buffered(); unsent > 0 {
		taken := s.left - int64(unsent)
		busy = busy || taken != s.unsent.taken
		s.unsent.taken = taken
	}
	if !busy {
		s.close()
		return
	}
	s.info.lastUsed.Store(s.svc.mono())
}

// finishClosing closes a session that is to end, when everything is answered and the client has taken all replies, or none of them for a long time.
func (s *Session) finishClosing() {
	wait := s.readsWait()
	if !wait && (s.pendingWrites+s.pendingReads > 0 || !s.closing && (!s.ended || s.stuck())) {
		return
	}
	n, now := s.conn.Buffered(), s.svc.mono()
	if n == 0 && wait {
		return
	}
	if n == 0 {
		s.close()
		return
	}
	if s.unsent.moved == 0 || n < s.unsent.last {
		s.unsent.moved = now
	}
	if s.unsent.last = n; now-s.unsent.moved > int64(lingerMax) {
		s.close()
		return
	}
	s.linger()
}

// sideEnded is called when a client sends no more. If err is nil, it still reads, as in `printf ... | nc`. Then its commands are run and answered, up to one
// that would wait.
func (s *Session) sideEnded(err error) {
	if err != nil || s.export != nil || s.closed {
		s.gone()
		s.conn.Close()
		return
	}
	s.ended = true
	s.sharding.sideEnded()
	if s.blocked != nil {
		s.blocked.leave()
	}
	s.loop.touch(s)
}

// closeIdle closes clients that have sent nothing for the number of seconds in the directive timeout. It spares replicas, monitors, subscribers and
// clients in a blocking command.
func (svc *Service) closeIdle() {
	idle := svc.conf.Int("timeout")
	if idle <= 0 {
		return
	}
	before := svc.mono() - int64(secondsOf(idle))
	for _, s := range svc.clients.all() {
		if s.info.lastUsed.Load() < before && s.info.flags.Load()&(flagPubSub|flagBlocked|flagReplica|flagMonitor) == 0 {
			s.loop.post(func() { s.closeIdle(before) })
		}
	}
}
