package sm

import (
	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/resp"
)

// notifyUsers calls Options.Users with all users of a state that was opened.
func (m *Machine) notifyUsers(h *openStore) {
	if m.o.OnUsersChanged == nil {
		return
	}
	h.store.RLock()
	defer h.store.RUnlock()
	list, _ := h.space.Users()
	m.o.OnUsersChanged(list, true)
	m.publishUsersSerial(h.space)
}

// notifyDenials calls OnACLDenied, if a client of this node waits for the command.
func (o *Options) notifyDenials(op *LocalOp, by *command.Caller) {
	if op != nil && o.OnACLDenied != nil {
		o.OnACLDenied(op, by.Denials)
	}
	by.Denials = nil
}

// runReadFor runs a read with the rights of the client that waits for it.
func (e *batchExecutor) runReadFor(op *LocalOp, spec *command.Spec) resp.Value {
	if e.machine.o.RightsOfOp != nil {
		e.readCall.Rights, e.readCall.Renames = e.machine.o.RightsOfOp(op)
	}
	v := e.runRead(spec)
	if e.readCall.Denials != nil {
		e.machine.o.notifyDenials(op, &e.readCall.Caller)
	}
	return v
}
