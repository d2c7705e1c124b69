package watch

import (
	"math"

	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/mvcc"
)

// consumerPosition is the position of a client in the feed. The client's next call continues there,
// although the client can only pass the id of the last change that it received.
type consumerPosition struct {
	lastActiveNanos  int64 // monotonic time of the client's last request or reply
	feedKeyPositions []feedKeyPosition
}

type feedKeyPosition struct {
	feedKey                     string
	lastReceivedID, readUpToRev mvcc.Revision // as in feedKeyRead
}

// sameNamesMax is how many positions of one name register considers. A client that repeats a name
// more often reads some changes again needlessly.
const sameNamesMax = 16

// register records a client as a consumer, with its position. If the client passes the same id as
// before, it continues after the changes that were already read for it. The first client starts the
// reader.
func (f *Feed) register(q *Request) {
	f.mu.Lock()
	defer f.mu.Unlock()
	p := f.positionsByClientID[q.client.ID()]
	if p == nil {
		p = &consumerPosition{}
		f.positionsByClientID[q.client.ID()] = p
		f.consumerCount.Store(int32(len(f.positionsByClientID)))
	}
	if !f.readerStarted {
		f.readerStarted = true
		f.done.Go(f.run)
	}
	before := map[string][]feedKeyPosition{}
	for _, at := range p.feedKeyPositions {
		if list := before[at.feedKey]; len(list) < sameNamesMax {
			before[at.feedKey] = append(list, at)
		}
	}
	for i := range q.feedKeyReads {
		v := &q.feedKeyReads[i]
		if v.WithOldValues {
			f.wantOldValues.Store(true)
		}
		for _, at := range before[string(v.rawFeedKey)] {
			if at.lastReceivedID == v.lastReceivedID && at.readUpToRev.Compare(v.readUpToRev) > 0 {
				v.readUpToRev = at.readUpToRev
			}
		}
	}
	f.savePositionLocked(q)
	f.wake()
}

// Resumes reports whether the ids continue at the recorded position of the client, and if so, sets
// the position of the request. The client can then wait at once. The node need not request the read
// index first, because the reader will send the client all new changes.
func (f *Feed) Resumes(q *Request, ids [][]byte) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	p := f.positionsByClientID[q.client.ID()]
	if p == nil || len(p.feedKeyPositions) != len(q.feedKeyReads) {
		return false
	}
	for i, at := range p.feedKeyPositions {
		id, _ := command.ParseChangeID(ids[i], math.MaxUint64) // "$" never equals a recorded id
		if at.feedKey != string(q.feedKeyReads[i].rawFeedKey) || at.lastReceivedID != id {
			return false
		}
		q.feedKeyReads[i].lastReceivedID, q.feedKeyReads[i].readUpToRev = at.lastReceivedID, at.readUpToRev
	}
	return true
}

// savePosition is savePositionLocked for callers that do not hold mu. The client must not be in
// f.waiting.
func (f *Feed) savePosition(q *Request) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.savePositionLocked(q)
}

// savePositionLocked records the position of a consumer. The caller holds mu.
func (f *Feed) savePositionLocked(q *Request) {
	p := f.positionsByClientID[q.client.ID()]
	if p == nil {
		return
	}
	p.lastActiveNanos = f.MonotonicNanos()
	if len(p.feedKeyPositions) != len(q.feedKeyReads) {
		p.feedKeyPositions = make([]feedKeyPosition, len(q.feedKeyReads))
	}
	for i := range q.feedKeyReads {
		v, at := &q.feedKeyReads[i], &p.feedKeyPositions[i]
		if at.feedKey != string(v.rawFeedKey) {
			at.feedKey = string(v.rawFeedKey)
		}
		at.lastReceivedID, at.readUpToRev = v.lastReceivedID, v.readUpToRev
	}
}

// PruneConsumers removes consumers that are no longer connected, and those that do not wait and
// have been idle for longer than consumerIdleMax. clients returns the ids of the connected clients.
// Waiting does not count as idle: savePositionLocked updates the time of waiting consumers with
// each block.
func (f *Feed) PruneConsumers(clients func() map[uint64]bool) {
	if f.consumerCount.Load() == 0 {
		return
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	here := clients()
	waits := map[uint64]bool{}
	olds := false
	for _, list := range f.waitingRequestsByKey {
		for _, q := range list {
			waits[q.client.ID()] = true
		}
	}
	for id, p := range f.positionsByClientID {
		if !here[id] || !waits[id] && f.MonotonicNanos()-p.lastActiveNanos > int64(consumerIdleMax) {
			delete(f.positionsByClientID, id)
			continue
		}
		for _, v := range p.feedKeyPositions {
			n, _ := Parse([]byte(v.feedKey))
			olds = olds || n.WithOldValues
		}
	}
	f.wantOldValues.Store(olds)
	if f.consumerCount.Store(int32(len(f.positionsByClientID))); len(f.positionsByClientID) == 0 {
		f.wake()
	}
}

// RetainedRevision returns the main revision up to which compaction may go: clients of this node
// have yet to read the changes after it. ok is false if no client holds compaction back. Clients
// whose position is older than the compacted revision count only while the ring can serve them.
func (f *Feed) RetainedRevision(compacted uint64) (rev uint64, ok bool) {
	if f.consumerCount.Load() == 0 {
		return 0, false
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	rev = math.MaxUint64
	for _, p := range f.positionsByClientID {
		for _, v := range p.feedKeyPositions {
			if main := knownMain(v.readUpToRev); main >= compacted {
				rev = min(rev, main)
			} else if f.recentChanges.Find(v.readUpToRev, false) != nil {
				rev = compacted
			}
		}
	}
	return rev, rev != math.MaxUint64
}

// knownMain returns the last main revision of which a client at the position known has read all
// changes.
func knownMain(known mvcc.Revision) uint64 {
	if known.Sub == math.MaxUint32 || known.Main == 0 {
		return known.Main
	}
	return known.Main - 1
}

// AnnouncedRetention returns the result of RetainedRevision as it is sent to other members: 0 if no
// client holds compaction back, otherwise the revision plus one.
func (f *Feed) AnnouncedRetention() uint64 {
	if f.consumerCount.Load() == 0 {
		return 0
	}
	_, compacted := f.Revisions()
	if rev, ok := f.RetainedRevision(compacted); ok {
		return rev + 1
	}
	return 0
}
