package replica

// Progress returns how many batches were applied, and whether a write would have to wait for an
// earlier proposal. After a batch was abandoned, that is so until the log takes an entry again.
func (b *Batcher[L]) Progress() (applied uint64, isWaiting bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.stats.AppliedBatches, !b.empty() || b.incarnationRequest.pending
}
