package sm

import (
	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/resp"
)

// notifyUsers calls Options.Users with all users of a state that was opened.
func (m *Machine) notifyUsers(h *openStore) {
	if m.o.OnUsers == nil {
		return
	}
	h.store.RLock()
	defer h.store.RUnlock()
	list, _ := h.space.Users()
	m.o.OnUsers(list, true)
}

// notifyDenials calls Options.OnDenied, if a client of this node waits for the command.
func (m *Machine) notifyDenials(op *LocalOp, by *command.Caller) {
	if op != nil && m.o.OnDenied != nil {
		m.o.OnDenied(op, by.Denials)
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
		x.m.notifyDenials(op, &x.read.Caller)
	}
	return v
}
