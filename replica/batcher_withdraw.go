package replica

import (
	"time"

	"github.com/redoubt-db/redoubt/replica/internal/core"
)

// A request may have to be withdrawn before it is proposed, or proposed again. Until its batch is
// sealed, it is simply removed. After that a copy of the batch may be on its way, with the same
// number. So the batcher first asks for a new incarnation:
//
//	(3, 7) has the requests a and b, and is proposed; b is withdrawn; (3, 7) is due again
//	the batcher asks for an incarnation instead
//	if (3, 7) is applied before that, a and b have run; otherwise (4, 1) is proposed, with a alone

// Withdrawals lets the owner of a Batcher take requests back. Its methods are called with
// Batcher.mu held, and must not block.
type Withdrawals[L any] interface {
	// NoteAbsence is called when the leader has refused a proposal, because it has not heard from
	// this member for a while. That silence has ended some time ago.
	NoteAbsence(ago time.Duration)
	// NoteNewLeader is called before the first proposal to a new leader, or to one that returns.
	NoteNewLeader()
	// HoldsProposals is true while the owner decides what to withdraw. It then calls Resume.
	HoldsProposals() bool
	HasWithdrawn(*Batch[L]) bool
	// RemoveWithdrawn must not change the old bytes of the batch, which Raft may still read.
	RemoveWithdrawn(*Batch[L])
}

// noWithdrawals is the default.
type noWithdrawals[L any] struct{}

func (noWithdrawals[L]) NoteAbsence(time.Duration)   {}
func (noWithdrawals[L]) NoteNewLeader()              {}
func (noWithdrawals[L]) HoldsProposals() bool        { return false }
func (noWithdrawals[L]) HasWithdrawn(*Batch[L]) bool { return false }
func (noWithdrawals[L]) RemoveWithdrawn(*Batch[L])   {}

// Resume proposes what Withdrawals.HoldsProposals has held back.
func (b *Batcher[L]) Resume() { b.wakeUp() }

// adoptToken is called when the leader has refused a proposal. The caller holds mu.
func (b *Batcher[L]) adoptToken(refusal core.AbsenceError) {
	if refusal.Token != b.token {
		b.token = refusal.Token
		b.o.Withdrawals.NoteAbsence(refusal.Ago)
	}
	b.pump()
}
