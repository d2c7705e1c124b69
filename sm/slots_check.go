package sm

import (
	"slices"

	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/internal/slot"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/mvcc"
	"github.com/redoubt-db/redoubt/resp"
)

// A node redirects a client to the right shard before it proposes or reads. But slots may move
// meanwhile, so each request is checked again where it runs, with the store's lock held. Only this
// second check prevents two shards from serving one slot.

// slotRefusal returns the reply to a command that this shard may not apply, or resp.None.
func (e *batchExecutor) slotRefusal(tx *keyspace.Tx, spec *command.Spec) resp.Value {
	t, db := tx.Slots(), tx.Database()
	if t.Suspended && spec.Name == command.EvictKeys && e.machine.Semantics() >= uint64(keyspace.SemanticsOfResumedShards) {
		return resp.None
	}
	if spec.Flags&(command.Internal|command.AllowInMulti) == command.Internal { // expiry and eviction name keys of any slots
		if db != mvcc.StagingDatabase && slices.ContainsFunc(spec.Keys.Positions(nil, e.args), func(i int) bool {
			return !t.ServesKey(db, e.args[i])
		}) {
			return command.ErrorReply(command.ErrMoving)
		}
		return resp.None
	}
	n, err := spec.SlotInShard(t, db, e.args, slot.None)
	if err == command.ErrCrossSlot && tx.AllowsAnySlots() {
		return resp.None
	}
	return e.machine.slotReply(t, n, err)
}

// slotReply returns the error reply to a request whose slot is n, or resp.None if it may run.
func (m *Machine) slotReply(t *slot.Table, n int, err error) resp.Value {
	switch {
	case err != nil:
		return command.ErrorReply(err)
	case n == slot.None || t.Serves(n):
		return resp.None
	case m.o.RedirectReply == nil:
		return command.ErrorReply(command.ErrMoving)
	}
	return m.o.RedirectReply(t, n)
}

// refusesMulti checks a MULTI block before any of it runs. If this shard may not apply it,
// refusesMulti skips it and builds the reply. It leaves a damaged block to multi.
func (e *batchExecutor) refusesMulti(tx *keyspace.Tx, op *LocalOp) bool {
	t, d, n := tx.Slots(), e.decoder, slot.None
	var slotErr error
	for range d.count(guardSizeMin) {
		guard := d.guard()
		of := t.SlotOf(guard.DB, guard.Key)
		if n != slot.None && of != n {
			slotErr = command.ErrCrossSlot
		}
		n = of
	}
	for range d.count(opSizeMin) {
		kind := d.byte()
		if kind == opSlot {
			continue
		}
		var db uint32
		if db, e.args = d.command(e.args[:0]); d.malformed || kind != opCommand {
			return false
		}
		if spec, err := e.lookup(e.args); slotErr == nil && err == nil && spec.Arity.Allows(len(e.args)) {
			if n, slotErr = spec.SlotInShard(t, db, e.args, n); slotErr == command.ErrCrossSlot && tx.AllowsAnySlots() {
				slotErr = nil
			}
		}
	}
	refusal := e.machine.slotReply(t, n, slotErr)
	if d.malformed || refusal.IsNone() {
		return false
	}
	e.decoder = d
	if op != nil {
		e.local.EncodedReplies = refusal.Append(e.local.EncodedReplies, op.Proto)
	}
	return true
}

// readInShard runs a read handler if this shard serves its keys. A long read releases the lock, so
// it is checked again at its end.
func (m *Machine) readInShard(t *slot.Table, c *command.ReadCall, spec *command.Spec) (resp.Value, error) {
	n, err := spec.SlotInShard(t, c.View.Database(), c.From(0), slot.None)
	if err == command.ErrCrossSlot && c.View.AllowsAnySlots() {
		v, readErr := spec.Read(c)
		if !c.View.AllowsAnySlots() {
			return resp.None, command.ErrMoving
		}
		return v, readErr
	}
	if refusal := m.slotReply(t, n, err); !refusal.IsNone() {
		return refusal, nil
	}
	if c.View.Revision() < completeSince(t, n) {
		if c.View.IsHistorical() {
			return resp.None, mvcc.ErrCompacted
		}
		return resp.None, command.ErrMoving
	}
	v, err := spec.Read(c)
	if now := c.View.Slots(); now != t && now != nil && !spec.Keys.None() {
		if refusal := m.slotReply(now, n, nil); !refusal.IsNone() {
			return refusal, nil
		}
		if completeSince(now, n) != completeSince(t, n) {
			return resp.None, command.ErrMoving
		}
	}
	return v, err
}

// completeSince returns the revision since which this shard has had all keys of a slot. For
// slot.None it returns that revision for all of its slots.
func completeSince(t *slot.Table, n int) uint64 {
	if n == slot.None {
		return t.ChangedRevision
	}
	return t.SpanOf(n).Since
}
