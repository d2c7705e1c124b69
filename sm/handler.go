package sm

import (
	"errors"
	"runtime"
	"runtime/debug"
	"slices"
	"strings"

	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/mvcc"
	"github.com/redoubt-db/redoubt/resp"
)

// runWrite runs a writing handler. If that returns an error or panics, its changes are rolled back, and the reply is an error. Otherwise a committed entry
// could stop all replicas, again at each start. Only a broken invariant of the packages below, or a disk that cannot be read, stops this node.
//
// fault is the handler's error. Some commands wait instead of returning one: see blocks.
func (m *Machine) runWrite(c *command.WriteCall, spec *command.Spec) (v resp.Value, fault error) {
	tx := c.Tx
	var mark keyspace.Mark
	tx.MarkIn(&mark)
	// Internal commands that can be undone run the scripts of clients.
	bounded := spec.Flags&command.Internal == 0 || spec.Flags&command.Undoable != 0 && tx.Since(keyspace.SemanticsOfWork)
	tx.Bounded(bounded)
	returned := false
	defer func() {
		if tx.Bounded(false); returned { // recover takes as long as a look-up
			return
		}
		switch reason := recover(); {
		case reason == nil:
			return
		case reason == error(keyspace.ErrTooSlow):
			fault = keyspace.ErrTooSlow
		case reason == error(mvcc.ErrAllowance):
			fault = keyspace.ErrTooMuch
		case reason == error(resp.ErrTooLong): // a reply to a script
			fault = command.ScriptTooMuch(tx.RunLimits().Bytes)
		default:
			m.survive(spec, reason)
			fault = errInternal
		}
		v = command.ErrorReply(fault)
		m.rollBack(tx, &mark, fault)
	}()
	if bounded && !m.x.follows { // the server that is followed has done the work already
		tx.BeginCommand()
	}
	v, fault = spec.Write(c)
	if fault != nil {
		m.rollBack(tx, &mark, fault)
	}
	if fault != nil && fault != command.ErrBlocked {
		v = command.ErrorReply(fault)
	}
	returned = true
	return v, fault
}

// rollBack undoes a command that has failed. On a fork, a limit or SCRIPT KILL ends the request.
func (m *Machine) rollBack(tx *keyspace.Tx, mark *keyspace.Mark, reason error) {
	m.abortFork(reason)
	tx.Rollback(*mark)
}

// abortFork panics with keyspace.AbortError if the error of a command ends a request on a fork.
func (m *Machine) abortFork(reason error) {
	if m.forked && (command.IsLimit(reason) || command.Killed(reason) || reason == errReplyTooLong) {
		panic(keyspace.AbortError{Err: reason})
	}
}

// blocks reports whether a command has to wait: it found nothing. When it is tried again, a key of another type counts as none.
func blocks(fault error, again bool) bool {
	return fault == command.ErrBlocked || again && fault != nil && errors.Is(fault, keyspace.ErrWrongType)
}

// RunRead runs a reading handler. If that returns an error or panics, or the disk cannot be read, the reply is an error. Any goroutine may call it that
// holds the lock of the call's view.
func (m *Machine) RunRead(c *command.ReadCall, spec *command.Spec) (v resp.Value) {
	c.View.ResetBudget(&c.Budget)
	v, _ = m.runRead(c, spec, m.replyMax())
	return v
}

// replyMax returns how many bytes a reply may take on this node; 0 is any number.
func (m *Machine) replyMax() int64 {
	if m.o.ReplyMax == nil {
		return 0
	}
	return m.o.ReplyMax()
}

// Errors that take the place of a command's reply.
var (
	errReplyTooLong error = command.ReplyTooLong
	errInternal     error = command.Error("ERR internal")
)

// runRead is RunRead for a reply of at most that many bytes; 0 is any number. It stops as soon as the reply is longer.
// If the reply is that of an error, err is that error.
func (m *Machine) runRead(c *command.ReadCall, spec *command.Spec, most int64) (v resp.Value, err error) {
	if m.copying.Load() && spec.Flags&command.Loading == 0 {
		return copyingNow, nil
	}
	hurried := c.View.Hurried() && (most == 0 || most > quickReplyMax)
	if hurried {
		most = quickReplyMax
	}
	c.Within(most)
	c.View.SpendFrom(&c.Budget)
	defer func() {
		c.View.SpendFrom(nil)
		if reason := recover(); reason != nil {
			switch disk, isDisk := reason.(*keyspace.DiskError); {
			case reason == error(keyspace.ErrTooSlow):
				err = keyspace.ErrTooSlow
			case reason == error(mvcc.ErrAllowance) || reason == error(resp.ErrTooLong):
				c.Budget.Made(most)
				err = tooLongFor(c.View, hurried)
			case isDisk:
				err = disk.Err
			default:
				m.survive(spec, reason)
				err = errInternal
			}
			v = command.ErrorReply(err)
		}
	}()
	c.Scripting = m.scripting
	c.Budget.BeginCommand()
	if t := c.View.Slots(); t != nil && !c.View.HasKeptKeys() { // the shard had those when they were kept
		v, err = m.readInShard(t, c, spec)
	} else {
		v, err = spec.Read(c)
	}
	if err == nil && most > 0 && v.Longer(most) {
		err = tooLongFor(c.View, hurried)
	}
	if err != nil {
		v = command.ErrorReply(err)
	}
	m.looked(c.View)
	return v, err
}

// survive reports a panic of a handler. It panics again if the handler was not the cause.
func (m *Machine) survive(spec *command.Spec, reason any) {
	if m.forked {
		panic(reason)
	}
	if disk, ok := reason.(*keyspace.DiskError); ok {
		panic(disk)
	}
	if Invariant(reason) {
		panic(reason)
	}
	m.counts.panics.Add(1)
	if m.o.Panicked != nil {
		m.o.Panicked(spec.Name, reason, debug.Stack())
	}
}

// Invariant reports whether the panic that is being recovered is due to a broken invariant of the store or the machine. Then the node has to stop.
func Invariant(reason any) bool {
	text, ok := reason.(string)
	return ok && invariantText(text) || invariantFrame()
}

// module is the path of this program's packages in names of functions.
const module = "github.com/redoubt-db/redoubt/"

func invariantText(text string) bool {
	return strings.HasPrefix(text, "mvcc:") || strings.HasPrefix(text, "sm:")
}

// invariantFrame reports whether the panic that is being recovered began in mvcc or lease, or in a function that these called, such as slices.Insert. Their
// work cannot be rolled back halfway, whatever the panic says.
func invariantFrame() bool {
	var pcs [64]uintptr
	frames := runtime.CallersFrames(pcs[:runtime.Callers(1, pcs[:])])
	raised := false // the frames of the recovery itself are behind us
	for {
		f, more := frames.Next()
		switch {
		case f.Function == "runtime.gopanic":
			raised = true
		case raised && strings.HasPrefix(f.Function, module):
			pkg := f.Function[len(module):]
			return slices.ContainsFunc([]string{"mvcc.", "lease.", "mvcc/internal/slab.", "mvcc/internal/ranked."}, func(below string) bool { return strings.HasPrefix(pkg, below) })
		}
		if !more {
			return false
		}
	}
}
