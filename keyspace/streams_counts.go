package keyspace

import "github.com/redoubt-db/redoubt/mvcc"

// This file summarizes the pending entries of a group without visiting them: see
// mvcc.Collection.MetaCounts.

// hasPendingCounts reports whether pendingCounts may be called. In apply, all members agree on it.
func (s *StreamReader) hasPendingCounts() bool {
	enabled := s.tx != nil && s.tx.Since(SemanticsOfPendingCounts) || s.view != nil && s.view.Since(SemanticsOfPendingCounts)
	return enabled && s.collection.HasMetaCounts()
}

func (s *StreamReader) pendingCounts(group []byte) map[string]*mvcc.MetaShare {
	s.work().chargeBudgeted(stepsPerLookup + len(group)/bytesPerStep)
	return s.collection.MetaCounts(countPending, group)
}

// IsKnownIdle reports whether the counts show that a consumer has no pending entries. It returns
// false if the stream has no counts.
func (s *StreamReader) IsKnownIdle(group, consumer []byte) bool {
	return s.hasPendingCounts() && s.pendingCounts(group)[string(consumer)] == nil
}

// countPending is an mvcc.MetaCounter.
func countPending(e mvcc.Element) (group, consumer []byte, at mvcc.MetaPosition, n int) {
	if e.OrderKey != metaRun {
		return nil, nil, at, 0
	}
	name := streamMetaDecoder{e.Name}
	consumer, n = countPendingRun(e.Value)
	group = name.bytes()
	return group, consumer, mvcc.MetaPosition(runID(name.unread)), n
}

// hasPendingIndex reports whether runsOf may be called. In apply, all members agree on it.
func (s *StreamReader) hasPendingIndex() bool {
	enabled := s.tx != nil && s.tx.Since(SemanticsOfPendingIndex) || s.view != nil && s.view.Since(SemanticsOfPendingIndex)
	return enabled && s.collection.HasMetaCounts()
}

// runsOf is storedRuns for the runs of one consumer.
func (s *StreamReader) runsOf(share *mvcc.MetaShare, group []byte, from StreamID, fn func(name, value []byte) bool) {
	name := appendSized(nil, group)
	prefixLen := len(name)
	share.Ascend(mvcc.MetaPosition(from), func(at mvcc.MetaPosition) bool {
		s.work().chargeBudgeted(stepsPerSortedItem + len(group)/bytesCopiedPerStep)
		name = appendRunName(name[:prefixLen], StreamID(at))
		e, _ := s.collection.StreamMeta.Find(metaRun, name)
		return fn(e.Name[prefixLen:], e.Value)
	})
}

// runsVisited returns how many runs PendingOf visits at most, and whether all are the consumer's.
func (s *StreamReader) runsVisited(group, consumer []byte) (n int, areOwn bool) {
	if consumer == nil || !s.hasPendingIndex() {
		return s.MetaLen(), consumer == nil
	}
	if share := s.pendingCounts(group)[string(consumer)]; share != nil {
		n = share.Len()
	}
	return n, true
}

// SummaryLen returns how many meta elements a read may visit that lists no pending entries.
func (s *StreamReader) SummaryLen() int {
	if s.hasPendingCounts() {
		return s.MetaLen() - s.countMeta(metaRun, nil)
	}
	return s.MetaLen()
}

// summaryFromCounts is PendingSummary for a stream with counts.
func (s *StreamReader) summaryFromCounts(group []byte) PendingSummary {
	counts, steps := s.pendingCounts(group), 2*stepsPerRunRead
	sum := PendingSummary{CountByConsumer: make(map[string]int, len(counts))}
	for consumer, share := range counts { // the order does not matter
		sum.CountByConsumer[consumer] = share.Count
		sum.Count += share.Count
		steps += stepsPerVisit + len(consumer)/bytesPerStep
	}
	if s.work().chargeBudgeted(steps); sum.Count == 0 {
		return sum
	}
	prefix := appendSized(nil, group)
	rank, _ := s.collection.StreamMeta.Rank(metaRun, prefix)
	first, _ := s.collection.StreamMeta.At(rank)
	last, _ := s.collection.StreamMeta.At(rank + s.countMeta(metaRun, prefix) - 1)
	list := readPendingRun(nil, runID(first.Name[len(prefix):]), first.Value)
	list = readPendingRun(list, runID(last.Name[len(prefix):]), last.Value)
	sum.FirstID, sum.LastID = list[0].ID, list[len(list)-1].ID
	return sum
}
