package sm

import (
	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/resp"
)

// tellUsers calls Options.Users with all users of a state that was opened.
func (m *Machine) tellUsers(h *home) {
	if m.o.Users == nil {
		return
	}
	h.store.RLock()
	defer h.store.RUnlock()
	list, _ := h.space.Users()
	m.o.Users(list, true)
}

// tellDenials calls Options.Denied, if a client of this node waits for the command.
func (m *Machine) tellDenials(op *LocalOp, by *command.Caller) {
	if op != nil && m.o.Denied != nil {
		m.o.Denied(op, by.Denials)
	}
	by.Denials = nil
}

// runReadFor runs a read with the rights of the client that waits for it.
func (x *execution) runReadFor(op *LocalOp, spec *command.Spec) resp.Value {
	if x.m.o.Rights != nil {
		x.read.Rights = x.m.o.Rights(op)
	}
	v := x.runRead(spec)
	if x.read.Denials != nil {
		x.m.tellDenials(op, &x.read.Caller)
	}
	return v
}
