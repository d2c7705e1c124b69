package mvcc

import (
	"bytes"
	"math"
)

// This file shows the store as an ordered map of strings, in which keys of other types do not
// exist.

// diskEffort is how many keys a walk can visit in the time that it takes to read one historical
// record.
const diskEffort = 30

// Strings calls fn with the strings whose keys are at least from and below to, in order. An empty
// to is no limit. The walk stops when fn returns false, or when it has passed about effort keys,
// deleted ones included. It returns the key at which to go on, or nil at the end.
func (v View) Strings(ks KeyspaceID, from, to []byte, effort int, fn func(*Item) bool) (next []byte) {
	var it Item
	return v.eachCell(ks, from, to, &effort, func(ref uint32, c *keyCell) {
		if !v.seesString(c) {
			return
		}
		if it, _ = v.see(ref); it.KeyHandle == 0 {
			effort -= diskEffort
		}
		if !fn(&it) {
			effort = 0
		}
	})
}

// CountStrings is Strings for callers that only count. It reads no disk.
func (v View) CountStrings(ks KeyspaceID, from, to []byte, effort int) (n int64, next []byte) {
	next = v.eachCell(ks, from, to, &effort, func(_ uint32, c *keyCell) {
		if v.seesString(c) {
			n++
		}
	})
	return n, next
}

// Between is Strings for the keys of all types, without a limit of effort.
func (v View) Between(ks KeyspaceID, from, to []byte, fn func(*Item) bool) {
	var it Item
	live, effort := false, math.MaxInt
	v.eachCell(ks, from, to, &effort, func(ref uint32, _ *keyCell) {
		if it, live = v.see(ref); live && !fn(&it) {
			effort = 0
		}
	})
}

func (v View) eachCell(ks KeyspaceID, from, to []byte, effort *int, fn func(ref uint32, c *keyCell)) (next []byte) {
	sp := v.space(ks)
	if sp == nil {
		return nil
	}
	sp.orderedKeys.ascendAt(v.mainRev, from, func(ref uint32) bool {
		c := v.store.cell(ref)
		switch key := v.store.key(c); {
		case len(to) > 0 && bytes.Compare(key, to) >= 0:
			return false
		case *effort <= 0:
			next = bytes.Clone(key)
			return false
		}
		*effort--
		fn(ref, c)
		return true
	})
	return next
}

func (v View) seesString(c *keyCell) bool {
	if c.modRevMain <= v.mainRev {
		return c.live() && !c.collection()
	}
	p := v.visibleOldVersion(c)
	return p != nil && p.flags&oldIsCollection == 0
}

// Put returns the version that a ChangePut has made. View.Load returns its whole value, even if the
// change wrote only a part.
func (c *FeedChange) Put() Item { return c.record.keyVersion(c.Rev) }

// Superseded returns the revision of the version that a change of a key superseded, or zero if the
// key did not exist.
func (c *FeedChange) Superseded() Revision { return c.supersededRev }

// VersionAt returns the version of a key that was written at a revision, and superseded at another.
// The error is ErrCompacted if that version is gone. The caller holds no lock of the store.
func (s *Store) VersionAt(rev, supersededAt Revision) (Item, error) {
	var r diskRecord
	var err error
	if s.IsInMemory() {
		s.RLock()
		r, err = s.readSupersededBy(supersededAt)
		s.RUnlock()
	} else {
		r, err = s.readRecordOf(s.db, rev)
	}
	return r.keyVersion(rev), missingAsCompacted(err)
}

func (r *diskRecord) keyVersion(rev Revision) Item {
	it := r.item(rev)
	it.Key = r.key
	it.CreateRev = r.createRev
	it.Version = r.versionNumber
	return it
}

// SetTypeChangeRecreates sets whether a key that gets a value of another type starts a new
// generation, with a new create revision and version 1. Otherwise its generation continues. It
// needs Lock.
func (s *Store) SetTypeChangeRecreates(begin bool) { s.typeChangeRecreates = begin }
