package clients

import (
	"slices"
	"time"

	"github.com/redoubt-db/redoubt/acl"
	"github.com/redoubt-db/redoubt/clients/internal/waits"
	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/commit"
	"github.com/redoubt-db/redoubt/internal/slot"
)

// A member checks a password against the users that it has applied, since operators must log in
// without a quorum. Unless a lease shows that those are current, the login is unconfirmed until a
// ReadIndex that began after it has returned. A change of users that arrives before that may be
// older than the login, so reviewSessions checks the password again.
//
//	a linearizable read   needs nothing more: the review runs before its own ReadIndex returns
//	a write               goes to the log at once, and apply decides: see preconditions.go
//	a denied write        waits for the confirmation, and is checked again
//	a change of the group waits for the confirmation, and delays no other client
//	a login within MULTI  is unconfirmed from when EXEC arrives, which waits if it uses any data
//	a forwarded command   takes the password's hash along, and the other shard does the same

// loginCheckInterval is the pause after a failed ReadIndex, and between checks for the end of
// startup or of a timeout.
const loginCheckInterval = 20 * time.Millisecond

// loginConfirmer confirms the logins of one loop, with one ReadIndex at a time.
type loginConfirmer struct {
	lastSerial      uint64 // numbers the logins that were not confirmed at once
	confirmedSerial uint64 // a request or its retry is under way while this is below lastSerial

	waiting          []loginWait
	isCheckScheduled bool
}

// loginWait is a session whose command waits for the confirmation.
type loginWait struct {
	session    *Session
	sinceNanos int64
}

// hasCurrentUsers must be asked before the password is checked.
func hasCurrentUsers(l *loop) bool {
	if l.svc.node.State.IsStarting() { // startup may still import an edited file
		return false
	}
	if l.reads.IsCurrent() {
		return true
	}
	_, current := l.reads.IsCurrentFor(0, nil)
	return current
}

// isUnconfirmed reports whether the session may have logged in with a revoked password.
func isUnconfirmed(s *Session) bool { return s.login.serial > s.loop.logins.confirmedSerial }

// confirmLater marks the login that the session has just made as unconfirmed.
func (c *loginConfirmer) confirmLater(s *Session, passwordHash string) {
	c.lastSerial++
	s.login.serial, s.login.passwordHash = c.lastSerial, passwordHash
	if c.lastSerial == c.confirmedSerial+1 {
		c.request(s.loop)
	}
}

func (c *loginConfirmer) request(l *loop) {
	retry := func() {
		if l.svc.ctx.Err() == nil {
			time.AfterFunc(loginCheckInterval, func() { l.post(func() { c.request(l) }) })
		}
	}
	if l.svc.node.State.IsStarting() {
		retry()
		return
	}
	serial := c.lastSerial
	l.reads.ReadIndex(func(err error) {
		if err != nil {
			retry()
			return
		}
		l.post(func() {
			if c.confirmedSerial = serial; serial < c.lastSerial {
				c.request(l)
			}
			c.endWaits(l.svc.writer.Timeout())
			l.svc.admission.wake()
		})
	})
}

// queuesForLogin reports whether a write waits for the confirmation in the node's queue of writes.
// It does if a member of the group knows no preconditions, or if its transaction changes the user.
// Later writes wait after it. If they passed, it could overwrite them after its client's timeout.
// Scripts that cannot write need no such position, and would wait for all earlier writes.
func queuesForLogin(s *Session, e *commandEntry, args [][]byte) bool {
	if !isUnconfirmed(s) || s.svc.node.State.IsStarting() || s.precondition.IsSet && !s.transaction.hasQueued(mayChangeUser) ||
		!needsConfirmation(s, s.svc.machine.Slots(), e, args) {
		return false
	}
	mayWrite := func(q queuedCommand) bool {
		if q.cmd.ScriptSource == 0 {
			return q.cmd.Write != nil
		}
		_, neverWrites := s.svc.machine.Scripting().Predict(q.cmd.Spec, q.args, s.renames())
		return !neverWrites
	}
	if s.transaction.queued != nil {
		return s.transaction.hasQueued(mayWrite)
	}
	return mayWrite(queuedCommand{e, args})
}

// hold is called for any other command of an unconfirmed session that has to wait. It returns the
// wait, or None if it has refused the command.
func (c *loginConfirmer) hold(s *Session, e *commandEntry, args [][]byte) waits.Reason {
	switch svc := s.svc; {
	case svc.node.State.IsStarting() && e.Flags&command.Loading == 0:
		s.rejectOrDeny(e, args, svc.node.LoadingReply())
	case s.admission.hasExpired(s):
		s.rejectOrDeny(e, args, commit.NoQuorum)
	default:
		c.waiting = append(c.waiting, loginWait{s, svc.mono()})
		c.scheduleCheck(s.loop)
		return waits.Login
	}
	return waits.None
}

// onExec is called before an EXEC waits for anything else. It could not wait between a login and
// the commands after it, so the session is unconfirmed from now on.
func (c *loginConfirmer) onExec(s *Session) {
	if m := s.transaction.queued; s.transaction.canExecute() && !m.hasReachedExec {
		if m.hasReachedExec = true; s.transaction.hasQueued(isLogin) && !hasCurrentUsers(s.loop) {
			c.confirmLater(s, unconfirmedHash(s))
		}
	}
}

// hasConfirmedExec reports whether a transaction runs whose logins need no further confirmation.
func hasConfirmedExec(s *Session) bool { return s.transaction.running != nil && !isUnconfirmed(s) }

func isLogin(q queuedCommand) bool { return q.cmd.FullName == "auth" || q.cmd.FullName == "hello" }

func changesGroup(q queuedCommand) bool {
	return q.cmd.ChangesGroup != nil && q.cmd.ChangesGroup(q.args)
}

func mayChangeUser(q queuedCommand) bool { return q.cmd.IsSession() && (isLogin(q) || changesGroup(q)) }

// readsAndLogsIn reports whether a command is an EXEC that reads data, but may replace the login
// before the review has seen it.
func readsAndLogsIn(s *Session, e *commandEntry) bool {
	return e.FullName == "exec" && s.transaction.canExecute() && s.transaction.hasQueued(isLogin) &&
		s.transaction.hasQueued(func(q queuedCommand) bool { return q.cmd.Read != nil })
}

// isDeniedWrite reports whether the user lacks a permission for a write. It may have got that in an
// entry which this member has yet to apply.
func isDeniedWrite(s *Session, e *commandEntry, args [][]byte) bool {
	rights := s.rights()
	if rights == nil || e.Write == nil || s.transaction.queued != nil {
		return false
	}
	v, _ := s.checkRights(rights, e, args)
	return v.Missing != acl.Nothing
}

func (c *loginConfirmer) scheduleCheck(l *loop) {
	if len(c.waiting) == 0 || c.isCheckScheduled {
		return
	}
	c.isCheckScheduled = true
	time.AfterFunc(loginCheckInterval, func() {
		l.post(func() {
			c.isCheckScheduled = false
			c.endWaits(l.svc.writer.Timeout())
			c.scheduleCheck(l)
		})
	})
}

// failWaiting answers the waiting commands at once, since their sessions are about to be drained.
func (c *loginConfirmer) failWaiting(l *loop) {
	for _, s := range l.svc.admission.expireLoginWaits(l) {
		s.resume()
	}
	waiting := slices.Clone(c.waiting)
	c.endWaits(0)
	for _, w := range waiting {
		w.session.resume()
	}
}

// endWaits ends the waits that are confirmed or have timed out, oldest first.
func (c *loginConfirmer) endWaits(timeout time.Duration) {
	c.waiting = slices.DeleteFunc(c.waiting, func(w loginWait) bool {
		s := w.session
		switch waited := time.Duration(s.svc.mono() - w.sinceNanos); {
		case s.closed, !isUnconfirmed(s):
		case waited < timeout:
			return false
		default:
			readAhead(s, closeSearchBytes)
			s.admission.expiredOffset = s.readConfirmation.receivedOffset
			onOutage(s)
		}
		s.waits.Remove(waits.Login)
		s.loop.markDirty(s)
		return true
	})
}

// needsConfirmation reports whether the session itself may put a command's change into a log
// without a precondition. t is nil unless the group is a shard. For a forwarded write its proxy
// decides that, but the session commands of its transaction run here.
func needsConfirmation(s *Session, t *slot.Table, e *commandEntry, args [][]byte) bool {
	has := func(matches func(queuedCommand) bool) bool {
		if s.transaction.queued == nil {
			return matches(queuedCommand{e, args})
		}
		return e.FullName == "exec" && s.transaction.hasQueued(matches)
	}
	switch {
	case has(changesGroup):
		return true
	case !has(func(q queuedCommand) bool { return q.cmd.Write != nil || q.cmd.Writes() }):
		return false
	case s.precondition.IsSet && !s.svc.node.State.IsStarting() && !has(func(q queuedCommand) bool {
		return q.cmd.Write == nil && q.cmd.Writes() || isLogin(q) ||
			t != nil && (q.cmd.UsesIndexes() || q.cmd.InShards == command.FirstShard)
	}):
		return false
	case t == nil || s.svc.node.State.IsStarting() || e.UsesIndexes(): // see routeBySlot
		return true
	}
	n, err := s.slotOf(e, args)
	return err == nil && (n == slot.None || t.Serves(n) && !(s.shouldForward() && runsAtShard(s, t, e, args)))
}
