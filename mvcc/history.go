package mvcc

import (
	"fmt"
	"math"
)

// Old versions are linked from newest to oldest. A walk in the other direction finds each one
// through the list's jump pointers, which costs less than reading its record. Searches use full
// revisions, including Sub, since one request may change a key a million times.

// EndOf returns the last possible revision of a main revision.
func EndOf(main uint64) Revision { return Revision{main, math.MaxUint32} }

// Next returns the first possible revision after r.
func (r Revision) Next() Revision {
	if r.Sub == math.MaxUint32 {
		return Revision{Main: r.Main + 1}
	}
	return Revision{r.Main, r.Sub + 1}
}

// Previous returns the last possible revision before r, which must not be zero.
func (r Revision) Previous() Revision {
	if r.Sub == 0 {
		return EndOf(r.Main - 1)
	}
	return Revision{r.Main, r.Sub - 1}
}

// published lowers a revision to the newest one whose history the view shows.
func (v View) published(to Revision) Revision {
	if limit := min(v.mainRev, v.store.Revision()); to.Main > limit {
		return EndOf(limit)
	}
	return to
}

// History is Versions for the main revisions from..to.
func (v View) History(ks KeyspaceID, key []byte, from, to uint64, newestFirst bool, fn func(KeyVersion) bool) {
	v.Versions(ks, key, Revision{Main: from}, EndOf(to), newestFirst, fn)
}

// Versions calls fn with the versions of a key whose ModRev is from..to, tombstones included, until
// fn returns false. It leaves out versions that only compacted views could see, and those above
// Revision or above the view.
func (v View) Versions(ks KeyspaceID, key []byte, from, to Revision, newestFirst bool, fn func(KeyVersion) bool) {
	s := v.store
	ref, c := v.cellOf(ks, key)
	if c == nil {
		return
	}
	to = v.published(to)
	now := c.mod().Compare(from) >= 0 && c.mod().Compare(to) <= 0
	if newestFirst {
		if !now || fn(s.currentVersion(ref, c)) {
			s.eachOldVersion(c, to, func(p *oldVersion) bool { return p.from().Compare(from) >= 0 && fn(s.versionOfOld(c, p)) })
		}
		return
	}
	for p, _ := s.oldVersionsAround(c, from); p != nil && p.from().Compare(to) <= 0; p, _ = s.oldVersionsAround(c, p.from().Next()) {
		if !fn(s.versionOfOld(c, p)) {
			return
		}
	}
	if now {
		fn(s.currentVersion(ref, c))
	}
}

// BeforeNewest returns the revision of the version that a key had before its n newest ones up to
// the end of to, or zero if there is none. It takes n steps and does not read the disk. n is at
// least 1.
func (v View) BeforeNewest(ks KeyspaceID, key []byte, to uint64, n int) (rev Revision) {
	_, c := v.cellOf(ks, key)
	if c == nil {
		return Revision{}
	}
	end := v.published(EndOf(to))
	if c.modRevMain <= end.Main {
		n--
	}
	v.store.eachOldVersion(c, end, func(p *oldVersion) bool {
		n--
		if n < 0 {
			rev = p.from()
		}
		return n >= 0
	})
	return rev
}

// cellOf returns the cell of a key, live or not; nil if there is none.
func (v View) cellOf(ks KeyspaceID, key []byte) (uint32, *keyCell) {
	if sp := v.space(ks); sp != nil {
		if ref := v.store.findCell(sp, v.store.keyHasher.name(key), key); ref != 0 {
			return ref, v.store.cell(ref)
		}
	}
	return 0, nil
}

// eachOldVersion calls fn with the old versions that begin at or before to, newest first, until fn
// returns false.
func (s *Store) eachOldVersion(c *keyCell, to Revision, fn func(*oldVersion) bool) {
	for _, p := s.oldVersionsAround(c, to.Next()); p != nil && fn(p); {
		p = s.olderVersion(p)
	}
}

// oldVersionsAround returns a key's oldest old version that begins at or after rev, and the newest
// one that begins before rev. Each is nil if there is none.
func (s *Store) oldVersionsAround(c *keyCell, rev Revision) (later, before *oldVersion) {
	if c.newestOldVersion != 0 {
		before = s.oldVersion(c.newestOldVersion)
	}
	for before != nil && before.from().Compare(rev) >= 0 {
		if later = before; later.skipLink != 0 && later.skipToRevMain > s.compactedRev &&
			s.oldVersion(later.skipLink).from().Compare(rev) >= 0 {
			before = s.oldVersion(later.skipLink)
		} else {
			before = s.olderVersion(later)
		}
	}
	return later, before
}

// olderVersion returns the version of a key before p, or nil if there is none or compaction may
// have freed it.
func (s *Store) olderVersion(p *oldVersion) *oldVersion {
	if p.olderVersion == 0 || p.fromRevMain <= s.compactedRev {
		return nil
	}
	return s.oldVersion(p.olderVersion)
}

// ElementEvent is one change of a collection's elements.
type ElementEvent struct {
	Element             // the element that was put, or the position of one that was removed
	RemovedCount int    // how many elements were removed: 0 for a put, more than 1 if a trim removed this element and all before it
	TrimmedTail  bool   // the trim removed this element and all after it
	ChangeNumber uint64 // number of the collection's changes so far, including this one
}

// ElementHistory is ElementChanges from just after a revision to the end of to, oldest first.
func (v View) ElementHistory(it Item, after Revision, to uint64, fn func(e *ElementEvent) bool) {
	v.ElementChanges(it, after.Next(), EndOf(to), false, fn)
}

// ElementChanges calls fn with the changes of a collection's elements at from..to, until fn returns
// false. It omits changes that only compacted views could see, changes above Revision or above the
// view, and changes of stream metadata. It reads the disk.
func (v View) ElementChanges(it Item, from, to Revision, newestFirst bool, fn func(e *ElementEvent) bool) {
	s, k := v.store, v.store.collection(it.collectionHandle)
	if to = v.published(to); from.Main <= s.compactedRev {
		from = Revision{Main: s.compactedRev + 1}
	}
	for from.Compare(to) <= 0 {
		rev, found := s.outermostChange(k, from, to, newestFirst)
		if !found {
			return
		}
		if newestFirst {
			to = rev.Previous()
		} else {
			from = rev.Next()
		}
		if e, shown := s.elementEvent(it.Key, rev); shown && !fn(&e) {
			return
		}
	}
}

// outermostChange returns the oldest or the newest change of a collection's elements at from..to.
func (s *Store) outermostChange(k *collectionHeader, from, to Revision, newest bool) (rev Revision, found bool) {
	rev = from
	if newest {
		rev = to
	}
	switch later, before := s.changesAround(k, rev); {
	case later != nil && later.first().Compare(rev) <= 0:
	case newest && before != nil:
		rev = before.to()
	case !newest && later != nil:
		rev = later.first()
	default:
		return rev, false
	}
	return rev, from.Compare(rev) <= 0 && rev.Compare(to) <= 0
}

// elementEvent reads a change of elements. It returns false for a change of stream metadata.
func (s *Store) elementEvent(key []byte, rev Revision) (ElementEvent, bool) {
	r, err := s.readChange(rev)
	panicIfUnreadable(err)
	if err != nil || !r.isElementChange() {
		panic(fmt.Sprintf("mvcc: record %v of an element of key %q: %v", rev, key, err))
	}
	e := ElementEvent{r.element, r.trimmedCount, r.kind == kindTrim && r.flags&flagLast != 0, r.changeCount}
	if r.kind == kindElementRemoved {
		e.RemovedCount = 1
	}
	return e, !r.isStreamMeta()
}

// changesAround returns the oldest old version of an element whose last change is at or after rev,
// and the one before it. Each is nil if there is none. rev must be above the compacted revision.
func (s *Store) changesAround(k *collectionHeader, rev Revision) (later, before *oldElementVersion) {
	for ref := s.newestOldElement(k); ref != 0; {
		p := s.oldElement(ref)
		if p.to().Compare(rev) < 0 {
			return later, p
		}
		if later = p; p.skipLink != 0 && p.skipToRevMain >= rev.Main && s.oldVersion(p.skipLink).to().Compare(rev) >= 0 {
			ref = p.skipLink
		} else {
			ref = s.older(k, p)
		}
	}
	return later, nil
}
