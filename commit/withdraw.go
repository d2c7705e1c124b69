package commit

import (
	"time"

	"github.com/redoubt-db/redoubt/internal/interruption"
	"github.com/redoubt-db/redoubt/sm"
)

// Each time before a batch is proposed, the owners of its requests may take them back. A withdrawn
// request is never applied, and its op is delivered as sm.OpWithdrawn. They are asked on any
// goroutine, with the batcher's lock held.

// withdrawableCall receives the reply to a request that does not come from an event loop.
type withdrawableCall struct {
	isWithdrawn func() bool
	done        ReplyCallback
}

// Interruptions returns the watch whose reviews hold back the proposals of this node.
func (w *Writer) Interruptions() *interruption.Watch { return w.interruptions }

// withdrawals implements replica.Withdrawals.
type withdrawals struct{ *Writer }

func (w withdrawals) NoteAbsence(ago time.Duration) { w.interruptions.NoteAbsence(ago) }
func (w withdrawals) NoteNewLeader()                { w.interruptions.NoteNewLeader() }
func (w withdrawals) HoldsProposals() bool          { return w.interruptions.AwaitsReview() }

func (w withdrawals) HasWithdrawn(b *Batch) bool {
	for i := range b.LocalState.Ops {
		if op := &b.LocalState.Ops[i]; op.Kind == sm.OpRequest && w.isWithdrawn(op) {
			return true
		}
	}
	return false
}

func (w withdrawals) RemoveWithdrawn(b *Batch) {
	rest, removed := w.machine.Withdraw(b.LocalState, b.EncodedRequests, w.isWithdrawn)
	b.EncodedRequests = rest
	b.RequestCount -= removed
	b.InlineOpCount += removed
}

func (w withdrawals) isWithdrawn(op *sm.LocalOp) bool {
	if call, ok := op.ReplyReceiver.(*withdrawableCall); ok {
		return call.isWithdrawn()
	}
	return w.IsWithdrawn != nil && w.IsWithdrawn(op)
}
