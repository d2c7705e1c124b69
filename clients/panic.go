package clients

import (
	"runtime/debug"

	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/resp"
	"github.com/redoubt-db/redoubt/sm"
)

var errInternal = resp.Error("ERR internal")

// runRecovering runs a session command. A bug in the command must not terminate the process and the
// connections of all clients. So if the command panics, the client gets an error, and only its
// connection is closed, since the session's state may be corrupt. There are two exceptions: a
// broken invariant of the store stops the node, and after a disk error the connection stays open.
func (s *Session) runRecovering(e *commandEntry, args [][]byte) (v resp.Value) {
	defer func() {
		if reason := recover(); reason != nil {
			if v = s.svc.panicReply(e.FullName, reason); !isDiskError(reason) {
				s.waits.Clear()
				s.closeAfterReplies()
			}
		}
	}()
	return e.SessionHandler(s, args)
}

func (s *Session) closeAfterReplies() {
	s.closing = true
	s.loop.markDirty(s)
}

// callRecovering is runRecovering for work that a session command does later, under the store's
// lock or on the pool. If panicked is true, the caller must close the connection on the session's
// loop.
func (s *Session) callRecovering(run func() resp.Value) (v resp.Value, panicked bool) {
	defer func() {
		if reason := recover(); reason != nil {
			v, panicked = s.svc.panicReply(s.lastCommand(), reason), !isDiskError(reason)
		}
	}()
	return run(), false
}

// panicReply returns the reply to a command that panicked. If an invariant of the store is broken,
// it panics again.
func (svc *Service) panicReply(name string, reason any) resp.Value {
	if disk, ok := reason.(*keyspace.DiskError); ok {
		return command.ErrorReply(disk.Err)
	}
	if sm.IsInvariantPanic(reason) {
		panic(reason)
	}
	svc.logPanic(name, reason, debug.Stack())
	return errInternal
}

func isDiskError(reason any) bool {
	_, ok := reason.(*keyspace.DiskError)
	return ok
}

// logPanic logs a command's panic as a bug to report.
func (svc *Service) logPanic(command string, reason any, stack []byte) {
	svc.log.Error("a command panicked; please report this with its stack", "command", command, "reason", reason, "stack", string(stack))
}

// lastCommand returns the name of the command that the session ran last.
func (s *Session) lastCommand() string {
	if e := s.info.lastCommand.Load(); e != nil {
		return e.FullName
	}
	return ""
}
