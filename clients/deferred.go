package clients

import (
	"unsafe"

	"github.com/redoubt-db/redoubt/commit"
	"github.com/redoubt-db/redoubt/resp"
)

// deferredCommand is the command whose reply a session waits for. It is added to the statistics
// when the reply arrives.
type deferredCommand struct {
	cmd        *commandEntry
	args       [][]byte
	startNanos int64 // monotonic nanoseconds
	argsBytes  int   // approximate memory of args
}

func newDeferredCommand(e *commandEntry, args [][]byte, start int64) deferredCommand {
	return deferredCommand{e, args, start, argumentBytes(args)}
}

func (s *Session) recordDeferred(v resp.Value) {
	if c := s.deferredCmd; c.cmd != nil {
		if awaitsReplicas(c.cmd) { // blocked time is not run time
			c.startNanos = s.svc.mono()
		}
		s.svc.recordCommand(s, c.cmd, c.args, s.svc.mono()-c.startNanos, v.IsError())
	}
	s.deferredCmd = deferredCommand{}
}

// RunOnPool runs work on the pool instead of the loop. Its result is the command's reply.
func (s *Session) RunOnPool(work func() resp.Value) resp.Value {
	return s.runDeferred(s.svc.pool.Run, work)
}

// runDeferred is like RunOnPool, but calls run to start the work. run must not block.
func (s *Session) runDeferred(run func(func()), work func() resp.Value) resp.Value {
	s.suspend()
	run(func() {
		v, panicked := s.callRecovering(work)
		s.answer(v)
		if panicked {
			s.loop.post(s.closeAfterReplies)
		}
	})
	return resp.None
}

// answer sends the reply for which the session waits. Any goroutine may call it.
func (s *Session) answer(v resp.Value) {
	s.loop.post(func() {
		s.finish(v)
		s.loop.markDirty(s)
	})
}

// Suspend stops the session until finish is called, which any goroutine may do once. finish calls
// its argument on the session's loop, and the result is the command's reply. The handler that calls
// Suspend returns resp.None.
func (s *Session) Suspend() (finish func(then func() resp.Value)) {
	s.suspend()
	return func(then func() resp.Value) {
		s.loop.post(func() {
			s.finish(then())
			s.loop.markDirty(s)
		})
	}
}

// afterReadIndex replies with the result of work, which runs on the pool as soon as this node has
// applied every write that was acknowledged before the call. A READONLY session waits only for
// those that this node has received.
func (s *Session) afterReadIndex(work func() resp.Value) resp.Value {
	s.suspend()
	s.requestReadIndex(func(err error) {
		if err != nil {
			s.answer(commit.NoQuorum)
			return
		}
		s.svc.pool.Run(func() {
			s.svc.machine.AwaitPublished()
			v, panicked := s.callRecovering(work)
			s.answer(v)
			if panicked {
				s.loop.post(s.closeAfterReplies)
			}
		})
	})
	return resp.None
}

func (s *Session) requestReadIndex(then func(error)) {
	if s.allowsStaleReads {
		s.loop.reads.ReadLocal(then)
		return
	}
	awaitReadIndex(s, 0, then)
}

// argumentBytes returns the memory that a command's arguments take.
func argumentBytes(args [][]byte) int {
	n := len(args) * int(unsafe.Sizeof([]byte{}))
	for _, a := range args {
		n += len(a)
	}
	return n
}
