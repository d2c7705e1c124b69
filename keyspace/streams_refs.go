package keyspace

import (
	"cmp"
	"slices"

	"github.com/redoubt-db/redoubt/mvcc"
)

// PendingRefPolicy says what deleting an entry does to groups in which the entry is pending.
type PendingRefPolicy uint8

const (
	KeepRefs   PendingRefPolicy = iota // KEEPREF: the entry is deleted, and its ID stays pending
	DeleteRefs                         // DELREF: the ID is also removed from all groups
	OnlyAcked                          // ACKED: the entry is kept until every group has read and acknowledged it
)

// RemoveRefs removes IDs from the pending entries of all groups.
func (s *StreamWriter) RemoveRefs(ids []StreamID) {
	if !s.keyExists || len(ids) == 0 {
		return
	}
	c := s.Content()
	for _, g := range c.groupNames() {
		e := s.EditPending(g)
		for _, id := range ids {
			e.Remove(id)
		}
		e.Flush()
	}
}

// groupNames returns the names of all groups, which stay valid when the stream changes.
func (s *StreamReader) groupNames() (names [][]byte) {
	var strings byteArena
	for _, g := range s.Groups() {
		names = append(names, strings.copy(g.Name))
	}
	return names
}

// IsReferenced reports whether some group has not read an entry, or has not acknowledged it.
func (s *StreamReader) IsReferenced(id StreamID) bool {
	for _, g := range s.Groups() {
		referenced := g.LastDeliveredID.Compare(id) < 0
		if !referenced {
			s.Pending(g.Name, id, id, func(*PendingEntry) bool {
				referenced = true
				return false
			})
		}
		if referenced {
			return true
		}
	}
	return false
}

// readByAll returns the ID up to which all groups have read, or the last possible ID if there are
// no groups.
func (s *StreamReader) readByAll() StreamID {
	lowest := StreamIDMax()
	for _, g := range s.Groups() {
		if g.LastDeliveredID.Compare(lowest) < 0 {
			lowest = g.LastDeliveredID
		}
	}
	return lowest
}

// pendingUpTo returns the IDs up to last that some group has not acknowledged, in order.
func (s *StreamReader) pendingUpTo(last StreamID) (ids []StreamID) {
	for _, g := range s.Groups() {
		s.Pending(g.Name, StreamID{}, last, func(p *PendingEntry) bool {
			ids = append(ids, p.ID)
			return true
		})
	}
	slices.SortFunc(ids, StreamID.Compare)
	return slices.Compact(ids)
}

// trimRefs deletes those of the n oldest entries that t.PendingRefPolicy allows, and with
// DeleteRefs their pending IDs too. It returns how many entries it deleted. With MAXLEN, a later
// entry is deleted for each one that has to stay.
func (s *StreamWriter) trimRefs(t *StreamTrimOptions, n int) int {
	c, refs := s.Content(), t.PendingRefPolicy
	if refs == OnlyAcked {
		if !t.ByMinID && s.tx.Since(SemanticsOfRedis8) {
			for _, id := range c.pendingUpTo(c.readByAll()) {
				if c.rank(id) >= n {
					break
				}
				if c.Has(id) {
					n = min(n+1, c.Len())
				}
			}
		}
		if next, ok := c.readByAll().Next(); ok {
			n = min(n, c.rank(next))
		}
	}
	if n == 0 {
		return 0
	}
	pending := c.pendingUpTo(c.idAt(n - 1))
	pending = slices.DeleteFunc(pending, func(id StreamID) bool { return !c.Has(id) })
	if refs == DeleteRefs {
		s.trimOldest(n)
		s.RemoveRefs(pending)
		return n
	}
	leading := n
	if len(pending) > 0 {
		leading = c.rank(pending[0])
	}
	var later []StreamID // deleted one by one, since entries between them stay
	if leading < n {
		at := 0
		c.IDs(leading, n-leading, func(id StreamID) {
			for at < len(pending) && pending[at].Compare(id) < 0 {
				at++
			}
			if at == len(pending) || pending[at] != id {
				later = append(later, id)
			}
		})
	}
	s.trimOldest(leading)
	return leading + s.Delete(later)
}

// IdlePending returns at most n pending entries of a group that were delivered at the time until or
// earlier and are still in the stream. The oldest deliveries come first, after all entries that
// XNACK has released.
func (s *StreamReader) IdlePending(group []byte, until int64, n int) (list []PendingEntry) {
	older := func(a, b PendingEntry) int {
		return cmp.Or(cmp.Compare(a.DeliveredAtMillis, b.DeliveredAtMillis), a.ID.Compare(b.ID))
	}
	s.eachRun(group, StreamID{}, func(run []PendingEntry) bool {
		if run[0].DeliveredAtMillis > until { // all entries of a run were delivered together
			return true
		}
		for _, p := range run {
			if s.Has(p.ID) {
				list = append(list, p)
			}
		}
		if (len(list)-idleSlack)/2 > n {
			slices.SortFunc(list, older)
			list = list[:n]
		}
		return true
	})
	slices.SortFunc(list, older)
	return list[:min(n, len(list))]
}

// idleSlack is how many entries IdlePending collects beyond 2n before it sorts them and drops the
// newest.
const idleSlack = 1024

// GroupIdle reports whether a group has pending entries that were delivered at least that many
// milliseconds ago, or were released. Like GroupReady, it does not count as an access to the key.
func (v *View) GroupIdle(key, group []byte, millis int64) (found bool) {
	it, ok := v.storeView.Lookup(v.keyspace, key)
	if !ok || it.Type != mvcc.Stream {
		return false
	}
	c, until := StreamReader{collection: v.storeView.Collection(it)}, v.Clock()-millis
	c.eachRun(group, StreamID{}, func(run []PendingEntry) bool {
		for i := range run {
			found = found || run[i].DeliveredAtMillis <= until && c.Has(run[i].ID)
		}
		return !found
	})
	return found
}

// hasReleased reports whether a group has entries that no consumer has.
func (s *StreamReader) hasReleased(group []byte) (found bool) {
	s.eachRun(group, StreamID{}, func(run []PendingEntry) bool {
		found = run[0].Released()
		return !found
	})
	return found
}

// Released reports whether no consumer has the entry, as XNACK leaves it.
func (p *PendingEntry) Released() bool { return len(p.Consumer) == 0 && p.DeliveredAtMillis == 0 }
