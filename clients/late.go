package clients

import "github.com/redoubt-db/redoubt/resp"

// lateCommand is the command whose reply a session waits for. The statistics count it when the reply comes.
type lateCommand struct {
	entry *entry
	args  [][]byte
	start int64 // monotonic nanoseconds
	bytes int   // approximate memory of args
}

func newLate(e *entry, args [][]byte, start int64) lateCommand {
	return lateCommand{e, args, start, argumentBytes(args)}
}

func (s *Session) accountLate(v resp.Value) {
	if c := s.late; c.entry != nil {
		s.svc.account(s, c.entry, c.args, s.svc.mono()-c.start, v.IsError())
	}
	s.late = lateCommand{}
}

// Later runs work on the pool instead of the loop. Its result is the command's reply.
func (s *Session) Later(work func() resp.Value) resp.Value { return s.laterBy(s.svc.pool.Run, work) }

// laterBy is like Later, but calls run to start the work. run must not block.
func (s *Session) laterBy(run func(func()), work func() resp.Value) resp.Value {
	s.wait()
	run(func() {
		v, broken := s.guardedElsewhere(work)
		s.answer(v)
		if broken {
			s.loop.post(s.endBehindReplies)
		}
	})
	return resp.None
}

// answer sends the reply for which the session waits. Any goroutine may call it.
func (s *Session) answer(v resp.Value) {
	s.loop.post(func() {
		s.finish(v)
		s.loop.touch(s)
	})
}

// Wait stops the session until finish is called, which any goroutine may do once. finish runs then on the session's loop, and its result is the
// command's reply. The handler that calls Wait returns resp.None.
func (s *Session) Wait() (finish func(then func() resp.Value)) {
	s.wait()
	return func(then func() resp.Value) {
		s.loop.post(func() {
			s.finish(then())
			s.loop.touch(s)
		})
	}
}
