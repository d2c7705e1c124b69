package clients

import (
	"runtime/debug"

	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/resp"
	"github.com/redoubt-db/redoubt/sm"
)

var errInternal = resp.Error("ERR internal")

// guarded runs a session command. A bug in the command must not end the process and the connections of all clients. So if
// the command panics, the client gets an error, and only its connection is closed, since the session's state may be broken.
// There are two exceptions: a broken invariant of the store stops the node, and after an error of the disk the connection
// stays open.
func (s *Session) guarded(e *entry, args [][]byte) (v resp.Value) {
	defer func() {
		if reason := recover(); reason != nil {
			if v = s.svc.survive(e.name, reason); !fromDisk(reason) {
				s.waiting = false
				s.endBehindReplies()
			}
		}
	}()
	return e.run(s, args)
}

func (s *Session) endBehindReplies() {
	s.closing = true
	s.loop.touch(s)
}

// guardedElsewhere does the same as guarded for work that a session command does later, under the store's lock or on a
// goroutine of the pool. If broken is true, the caller has to close the connection on the session's loop.
func (s *Session) guardedElsewhere(run func() resp.Value) (v resp.Value, broken bool) {
	defer func() {
		if reason := recover(); reason != nil {
			v, broken = s.svc.survive(s.lastCommand(), reason), !fromDisk(reason)
		}
	}()
	return run(), false
}

// survive returns the reply to a command that panicked. If an invariant of the store is broken, it panics again.
func (svc *Service) survive(name string, reason any) resp.Value {
	if disk, ok := reason.(*keyspace.DiskError); ok {
		return command.ErrorReply(disk.Err)
	}
	if sm.Invariant(reason) {
		panic(reason)
	}
	svc.panicked(name, reason, debug.Stack())
	return errInternal
}

func fromDisk(reason any) bool {
	_, ok := reason.(*keyspace.DiskError)
	return ok
}

// panicked logs a command's panic as a bug to report.
func (svc *Service) panicked(command string, reason any, stack []byte) {
	svc.log.Error("a command panicked; please report this with its stack", "command", command, "reason", reason, "stack", string(stack))
}

// lastCommand returns the name of the command that the session ran last.
func (s *Session) lastCommand() string {
	if e := s.info.command.Load(); e != nil {
		return e.name
	}
	return ""
}
