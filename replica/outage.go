package replica

// This file has what the node's users need in order to react to the loss of the leader.

// Changed returns a channel that is closed at the next change of the leader or the membership. Call
// it before [Replica.Leader], so that no change is missed.
func (r *Replica) Changed() <-chan struct{} { return r.nextChange() }

// AbandonPending fails all undecided batches, as if their WriteTimeout had expired.
func (b *Batcher[L]) AbandonPending() {
	b.mu.Lock()
	if len(b.inFlightBatches) > 0 && !b.incarnationRequest.pending {
		b.requestIncarnation() // there will be a gap in the numbers
	}
	b.abandonAll()
}
