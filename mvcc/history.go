package mvcc

import (
	"fmt"
	"math"
)

// Pasts are linked from new to old. A walk in the other direction searches each one by the jumps of the list, which costs less than reading
// its record. Searches go by whole revisions, since one request may make a million changes of a key.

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
	if most := min(v.main, v.s.Revision()); to.Main > most {
		return EndOf(most)
	}
	return to
}

// History is Versions for the main revisions from..to.
func (v View) History(ks Keyspace, key []byte, from, to uint64, newestFirst bool, fn func(Version) bool) {
	v.Versions(ks, key, Revision{Main: from}, EndOf(to), newestFirst, fn)
}

// Versions calls fn with the versions of a key whose Mod is from..to, tombstones included, until fn returns false. It leaves out versions
// that only compacted views could see, and those above Revision or above the view.
func (v View) Versions(ks Keyspace, key []byte, from, to Revision, newestFirst bool, fn func(Version) bool) {
	s := v.s
	ref, c := v.cellOf(ks, key)
	if c == nil {
		return
	}
	to = v.published(to)
	now := c.mod().Compare(from) >= 0 && c.mod().Compare(to) <= 0
	if newestFirst {
		if !now || fn(s.versionNow(ref, c)) {
			s.eachPast(c, to, func(p *past) bool { return p.from().Compare(from) >= 0 && fn(s.versionThen(c, p)) })
		}
		return
	}
	for p, _ := s.pastsAround(c, from); p != nil && p.from().Compare(to) <= 0; p, _ = s.pastsAround(c, p.from().Next()) {
		if !fn(s.versionThen(c, p)) {
			return
		}
	}
	if now {
		fn(s.versionNow(ref, c))
	}
}

// BeforeNewest returns the revision of the version that a key had before its n newest ones up to the end of to, or zero if there is none. It
// takes n steps and does not read the disk. n is at least 1.
func (v View) BeforeNewest(ks Keyspace, key []byte, to uint64, n int) (rev Revision) {
	_, c := v.cellOf(ks, key)
	if c == nil {
		return Revision{}
	}
	end := v.published(EndOf(to))
	if c.modMain <= end.Main {
		n--
	}
	v.s.eachPast(c, end, func(p *past) bool {
		if n--; n < 0 {
			rev = p.from()
		}
		return n >= 0
	})
	return rev
}

// cellOf returns the cell of a key, live or not; nil if there is none.
func (v View) cellOf(ks Keyspace, key []byte) (uint32, *cell) {
	if sp := v.space(ks); sp != nil {
		if ref := sp.table.find(&v.s.heap, v.s.hash.name(key), key); ref != 0 {
			return ref, v.s.cell(ref)
		}
	}
	return 0, nil
}

// eachPast calls fn with the pasts that begin at to or before, newest first, until fn returns false.
func (s *Store) eachPast(c *cell, to Revision, fn func(*past) bool) {
	for _, p := s.pastsAround(c, to.Next()); p != nil && fn(p); {
		p = s.olderPast(p)
	}
}

// pastsAround returns the oldest past of a key that begins at rev or later, and the newest that begins before. Each is nil if there is none.
func (s *Store) pastsAround(c *cell, rev Revision) (later, before *past) {
	if c.past != 0 {
		before = s.past(c.past)
	}
	for before != nil && before.from().Compare(rev) >= 0 {
		if later = before; later.jump != 0 && later.jumpTo > s.compacted && s.past(later.jump).from().Compare(rev) >= 0 {
			before = s.past(later.jump)
		} else {
			before = s.olderPast(later)
		}
	}
	return later, before
}

// olderPast returns the past of a key before p, or nil if there is none or compaction may have freed it.
func (s *Store) olderPast(p *past) *past {
	if p.next == 0 || p.fromMain <= s.compacted {
		return nil
	}
	return s.past(p.next)
}

// ElementEvent is one change of a collection's elements.
type ElementEvent struct {
	Element        // the element that was put, or the place of one that was removed
	Removed int    // how many elements were removed: 0 if one was put, more than 1 if a cut removed this one and all in front of it
	Last    bool   // the cut removed this element and all behind it
	Changes uint64 // number of the collection's changes so far, including this one
}

// ElementHistory is ElementChanges after the revision behind and up to the end of to, oldest first.
func (v View) ElementHistory(it Item, behind Revision, to uint64, fn func(e *ElementEvent) bool) {
	v.ElementChanges(it, behind.Next(), EndOf(to), false, fn)
}

// ElementChanges calls fn with the changes of a collection's elements at from..to, until fn returns false. It leaves out changes that only
// compacted views could see, changes above Revision or above the view, and those of a stream's side. It reads the disk.
func (v View) ElementChanges(it Item, from, to Revision, newestFirst bool, fn func(e *ElementEvent) bool) {
	s, k := v.s, v.s.collection(it.coll)
	if to = v.published(to); from.Main <= s.compacted {
		from = Revision{Main: s.compacted + 1}
	}
	for from.Compare(to) <= 0 {
		var p *elementPast
		if newestFirst {
			_, p = s.changesAround(k, to.Next())
		} else {
			p, _ = s.changesAround(k, from)
		}
		if p == nil || p.to().Compare(from) < 0 || p.to().Compare(to) > 0 {
			return
		}
		if newestFirst {
			to = p.to().Previous()
		} else {
			from = p.to().Next()
		}
		if e, shown := s.elementEvent(it.Key, p.to()); shown && !fn(&e) {
			return
		}
	}
}

// elementEvent reads a change of elements. It returns false for one of a stream's side.
func (s *Store) elementEvent(key []byte, rev Revision) (ElementEvent, bool) {
	r, err := s.readRecord(rev)
	if err != nil || !r.ofElement() {
		panic(fmt.Sprintf("mvcc: record %v of an element of key %q: %v", rev, key, err))
	}
	e := ElementEvent{r.element, r.removed, r.kind == kindCut && r.flags&flagLast != 0, r.changes}
	if r.kind == kindNoElement {
		e.Removed = 1
	}
	return e, !r.ofSide()
}

// changesAround returns the pasts of the oldest change of elements at rev or later, and of the newest before. Each is nil if there is none.
// rev must be above the compacted revision.
func (s *Store) changesAround(k *collection, rev Revision) (later, before *elementPast) {
	for ref := k.past; ref != 0; {
		p := s.elementPast(ref)
		if p.to().Compare(rev) < 0 {
			return later, p
		}
		if later = p; p.jump != 0 && p.jumpTo >= rev.Main && s.past(p.jump).to().Compare(rev) >= 0 {
			ref = p.jump
		} else {
			ref = k.older(p)
		}
	}
	return later, nil
}
