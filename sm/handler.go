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
	if m.refusals != nil {
		if reply, ok := m.refusals.known(tx); ok {
			return reply, nil
		}
	}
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
			v = command.ErrorReply(keyspace.ErrTooSlow)
		case reason == error(mvcc.ErrAllowance):
			v = command.ErrorReply(keyspace.ErrTooMuch)
		case reason == error(resp.ErrTooLong): // a reply to a script
			v = command.ErrorReply(command.ScriptTooMuch(tx.ScriptLimits().Bytes))
		default:
			m.survive(spec, reason)
			v = internalError()
		}
		m.refusals.note(tx, &mark, v)
		tx.Rollback(mark)
		fault = nil
	}()
	if bounded && !m.x.follows { // the server that is followed has done the work already
		tx.BeginCommand()
	}
	v, fault = spec.Write(c)
	if fault != nil {
		m.killed = m.killed || command.Killed(fault)
		if m.refusals != nil && spec.RunsScript() && !m.killed { // a script keeps its writes unless it has passed a limit
			m.refusals.note(tx, &mark, command.ErrorReply(fault))
		}
		tx.Rollback(mark)
	}
	if fault != nil && fault != command.ErrBlocked {
		v = command.ErrorReply(fault)
	}
	returned = true
	return v, fault
}

// blocks reports whether a command has to wait: it found nothing. When it is tried again, a key of another type counts as none.
func blocks(fault error, again bool) bool {
	return fault == command.ErrBlocked || again && fault != nil && errors.Is(fault, keyspace.ErrWrongType)
}

// RunRead runs a reading handler. If that returns an error or panics, or the disk cannot be read, the reply is an error. Any goroutine may call it that
// holds the lock of the call's view.
func (m *Machine) RunRead(c *command.ReadCall, spec *command.Spec) (v resp.Value) {
	if shared := c.View.SharedBudget(); shared != nil {
		c.Budget = *shared
		v = m.runRead(c, spec, m.replyMax())
		*shared, c.Budget = c.Budget, keyspace.Budget{}
		return v
	}
	c.Budget.Reset(c.View.RequestSteps())
	return m.runRead(c, spec, m.replyMax())
}

// replyMax returns how many bytes a reply may take on this node; 0 is any number.
func (m *Machine) replyMax() int64 {
	if m.o.ReplyMax == nil {
		return 0
	}
	return m.o.ReplyMax()
}

func replyTooLong() resp.Value { return command.ErrorReply(command.ReplyTooLong) }

// runRead is RunRead for a reply of at most that many bytes; 0 is any number. It stops as soon as the reply is longer.
func (m *Machine) runRead(c *command.ReadCall, spec *command.Spec, most int64) (v resp.Value) {
	if m.copying.Load() && spec.Flags&command.Loading == 0 {
		return copyingNow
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
			if reason == error(keyspace.ErrTooSlow) {
				v = command.ErrorReply(keyspace.ErrTooSlow)
				return
			}
			if reason == error(mvcc.ErrAllowance) || reason == error(resp.ErrTooLong) {
				c.Budget.Made(most)
				v = tooLongFor(c.View, hurried)
				return
			}
			if disk, ok := reason.(*keyspace.DiskError); ok {
				v = command.ErrorReply(disk.Err)
				return
			}
			m.survive(spec, reason)
			v = internalError()
		}
	}()
	c.Scripting = m.scripting
	c.Budget.BeginCommand()
	var err error
	if t := c.View.Slots(); t != nil {
		v, err = m.readInShard(t, c, spec)
	} else {
		v, err = spec.Read(c)
	}
	if err != nil {
		v = command.ErrorReply(err)
	} else if most > 0 && v.Longer(most) {
		v = tooLongFor(c.View, hurried)
	}
	m.looked(c.View)
	return v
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

func internalError() resp.Value { return resp.Error("ERR internal") }
