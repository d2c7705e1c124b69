package mvcc

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"math"

	"github.com/cockroachdb/pebble/v2"
)

// The log of changes is on disk already: above the compacted revision no record has been removed, so the records in their order are the
// whole history. The index adds what a record does not say, and has it for every revision above the compacted one:
//
//	HSET user:7 name Ada   at 3    put user:7, a collection      element of the collection 3-0: name Ada
//	RENAME user:7 u        at 4    tombstone user:7, moved       put u, the collection 3-0
//	HSET u name Bob        at 5    element of the collection 3-0: name Bob
//
// An element's record names its collection, but not the key. The past that ended with this change tells which key had the collection then.

// Logged is one change in the log. Its byte strings are valid until the function that received it returns.
type Logged struct {
	Kind     ChangeKind
	Rev      Revision
	Database uint32 // where the change happened
	Key      []byte // nil for ChangeBind
	Attr     Attr   // the new attributes for ChangePut; only the key's Type for a change of an element

	Value    []byte // of a string: the whole value, or with Part the bytes that were written at Offset
	Part     bool
	Offset   int
	Length   int  // length of the whole string, if Part is set
	SameAttr bool // ChangePut: only Attr changed
	Made     bool // ChangePut: the key got a new collection, which is still empty
	Moved    bool // ChangeDelete: the next change gives the value to another key

	// ChangePut: the previous name of a value that was renamed or moved; nil for any other change.
	// ChangeBind: the database with which this one was exchanged, unless Dropped is set.
	From         []byte
	FromDatabase uint32
	Dropped      bool // ChangeBind: the database was emptied

	Element Element // the element that was put, or the place of one that was removed
	Cut     bool    // ChangeElementDelete: all elements in front of this one were removed too,
	Last    bool    // or, if Last is set, all behind it
	Names   []byte  // for an element of a stream: the result of ChangeReader.Look

	Note bool // it is no change, but a note: see Tx.Note. Key is its name, and Value its text

	Had bool   // the key, or the element, existed before
	Was []byte // its previous value, if it was a string or an element and ChangeReader.Old is set

	now       record // the record of the change
	drafted   bool   // the value was a draft
	fromSpace Keyspace
	old       Revision // revision of the superseded record
}

// ChangeReader reads the log of changes. It is for one goroutine, which holds no lock of the store.
type ChangeReader struct {
	Store *Store
	Old   bool // fill in Logged.Was
	Keys  bool // leave out the values of strings
	Notes bool // pass notes on too

	// Look returns what a reader needs to understand an element that was put into a stream. It finds that in the stream's side (see
	// side.go). It runs with the store's lock held for reading, and its result must stay valid without the lock.
	Look func(e *Element, side Tree) []byte

	copies *Choice // of Store.Copy, which needs the sides of streams too

	rows  []Logged // read from disk, but without the names of their keys so far
	bytes []byte   // the records of rows
	keys  []byte
	prior record // the record before the next one, if both are of the same revision

	last      Revision   // of the last record
	adoptions []adoption // of its main revision: see drafts.go
	shown     bool       // the present Read has passed a change to its function

	binding   Keyspace // the keyspace that databaseOf looked up last,
	database  uint32   // and its database at that time
	isBinding bool
}

// changesAtOnce is how many changes are completed under one hold of the lock, which takes about ten microseconds.
const changesAtOnce = 64

// Read calls fn with the changes after a revision, in order. It stops at the end of a main revision once it has passed at least n changes,
// or records of at least size bytes. It returns the last main revision whose changes were all passed to fn. Changes of the side of a stream
// are left out.
//
// Read returns ErrCompacted if some of the changes are gone, possibly after fn was called for others, and ErrFuture if the revision has not
// happened yet.
func (c *ChangeReader) Read(after Revision, n, size int, fn func(*Logged) error) (to uint64, err error) {
	s := c.Store
	last := s.Revision() // read before the snapshot is taken, so the snapshot has everything up to this revision
	switch {
	case after.Main > last:
		return 0, ErrFuture
	case after.Main == last && after.Sub == math.MaxUint32:
		return last, nil
	}
	db := s.db.NewSnapshot()
	defer func() { err = errors.Join(err, db.Close()) }()
	if err := s.hasAfter(db, after); err != nil {
		return 0, err
	}
	from := after.Main
	if after.Sub == math.MaxUint32 {
		from++
	}
	rows, err := recordRowsFrom(db, from, last)
	if err != nil {
		return 0, err
	}
	defer func() { err = errors.Join(err, rows.close()) }()
	c.rows, c.bytes, c.prior, c.isBinding = c.rows[:0], c.bytes[:0], record{}, false
	c.adoptions, c.shown = nil, false
	seen, used, at := 0, 0, from
	err = rows.each(func(rev Revision, b []byte) error {
		if rev.Main < from {
			return nil
		}
		if rev.Main != at {
			adopted, err := c.handAdopted(db, after, fn)
			if err != nil {
				return err
			}
			if seen += adopted; seen >= n || used >= size {
				if err := c.hand(db, fn); err != nil || c.shown { // callers take a read without changes for the end of the log
					return cmp.Or(err, errEnough)
				}
				seen, used = 0, 0
			}
			at, c.prior = rev.Main, record{}
		}
		added, err := c.add(rev, after, b)
		if added {
			seen, used = seen+1, used+len(b)
			if r := &c.prior; c.copies != nil && r.flags&flagFarRow == 0 && c.copies.wants(r.key) {
				used += r.length // a page holds all of its values at once
			}
		}
		if err == nil && len(c.rows) == changesAtOnce {
			err = c.hand(db, fn)
		}
		return err
	})
	if err == nil {
		at = last
		_, err = c.handAdopted(db, after, fn)
	} else if errors.Is(err, errEnough) {
		err = nil
	}
	if err == nil {
		err = c.hand(db, fn)
	}
	return at, err
}

var errEnough = errors.New("mvcc: enough changes")

// hasAfter returns ErrCompacted if changes after a revision are gone. A reader that knows the whole compacted revision misses none.
func (s *Store) hasAfter(db pebble.Reader, after Revision) error {
	compacted := s.Compacted() // read after the snapshot was taken: records that are missing there were compacted before
	if after.Main != compacted || after.Sub == math.MaxUint32 || compacted == 0 {
		if after.Main < compacted {
			return ErrCompacted
		}
		return nil
	}
	end, err := s.lastOf(db, compacted)
	if err == nil && after.Sub < end {
		err = ErrCompacted
	}
	return err
}

// LastOf returns the number of the last change of a main revision, which must not be below the compacted one.
func (s *Store) LastOf(main uint64) (sub uint32, err error) { return s.lastOf(s.db, main) }

// lastOf reads the last record of the revision. That record exists even if the revision is the compacted one, since only a later change
// lets compaction remove it.
func (s *Store) lastOf(db pebble.Reader, main uint64) (sub uint32, err error) {
	rows, err := recordRowsFrom(db, main, main)
	if err != nil {
		return 0, err
	}
	var adopted adoptedCounter
	err = rows.each(func(rev Revision, b []byte) error {
		if rev.Main != main {
			return nil
		}
		sub = rev.Sub
		return adopted.add(s, rev, b)
	})
	return sub + adopted.elements, errors.Join(err, rows.close())
}

// recordRowsFrom returns the rows with the records of the main revisions from..last. The first row may begin with earlier records.
func recordRowsFrom(db pebble.Reader, from, last uint64) (*recordRows, error) {
	w := &recordRows{}
	for _, kind := range []byte{'r', 'c'} {
		it, err := db.NewIter(&pebble.IterOptions{LowerBound: []byte{kind}, UpperBound: appendRowKey(nil, kind, Revision{Main: last + 1})})
		if err != nil {
			return nil, errors.Join(err, w.close())
		}
		first := appendRowKey(nil, kind, Revision{Main: from})
		if kind == 'r' || !it.SeekLT(append(first, 0)) {
			it.SeekGE(first)
		}
		w.all = append(w.all, it)
	}
	return w, nil
}

// each calls fn with the records of the rows, in order, until it returns an error.
func (w *recordRows) each(fn func(rev Revision, record []byte) error) error {
	for ok := w.pick(); ok; ok = w.next() {
		rev, err := rowRevision(w.at.Key())
		if err != nil {
			return err
		}
		if w.at.Key()[0] == 'r' {
			if err := fn(rev, w.at.Value()); err != nil {
				return err
			}
			continue
		}
		r := readChunk(rev, w.at.Value())
		for record, more := r.next(); more; record, more = r.next() {
			if err := fn(r.rev, record); err != nil {
				return err
			}
		}
		if err := r.err(); err != nil {
			return err
		}
	}
	return nil
}

// add decodes a record and appends its change to c.rows, unless readers are not told of it. The record before it in the same revision tells
// what was renamed or exchanged.
func (c *ChangeReader) add(rev, after Revision, b []byte) (added bool, err error) {
	from := len(c.bytes)
	c.bytes = append(c.bytes, b...) // append may move the bytes, but earlier records stay valid in the old array
	var r record
	if err := r.decode(rev, c.bytes[from:]); err != nil {
		return false, fmt.Errorf("record %v: %w", rev, err)
	}
	prior := c.prior
	c.prior, c.last = r, rev
	if prior.leavesDrafts() && r.attr.Type != String {
		c.adoptions = append(c.adoptions, adoption{r.keyspace, bytes.Clone(r.key)})
	}
	if rev.Compare(after) <= 0 || r.ofSide() && c.copies == nil {
		return false, nil
	}
	l := Logged{Rev: rev, now: r, Key: r.key, Attr: r.attr}
	switch r.kind {
	case kindPut:
		l.Kind = ChangePut
		l.drafted = prior.leavesDrafts()
		l.Made = r.collection == rev || l.drafted && r.attr.Type != String
		if !prior.leavesDrafts() && prior.kind == kindTombstone && prior.flags&flagMoved != 0 {
			l.From, l.fromSpace = prior.key, prior.keyspace
		}
	case kindTombstone:
		l.Kind, l.Moved = ChangeDelete, r.flags&flagMoved != 0
	case kindBind:
		l.Kind, l.Database, l.Dropped = ChangeBind, r.database, r.dropped != 0
		if !l.Dropped {
			if prior.kind != kindBind || prior.dropped != 0 || prior.flags&flagSecond != 0 {
				return false, nil // the first record of an exchange, which the second one completes
			}
			c.prior.flags |= flagSecond
			l.FromDatabase = prior.database
		}
	case kindElement, kindSide:
		l.Kind, l.Element = ChangeElementPut, r.element
	case kindNoElement, kindNoSide:
		l.Kind, l.Element = ChangeElementDelete, r.element
	case kindCut:
		l.Kind, l.Element = ChangeElementDelete, r.element
		l.Cut, l.Last = true, r.flags&flagLast != 0
	default:
		return false, fmt.Errorf("record %v: %w", rev, errRecord)
	}
	c.rows = append(c.rows, l)
	return true, nil
}

// flagSecond marks the second record of an exchange of databases. It is set in memory only.
const flagSecond = 1 << 7

// hand completes the changes that were read and calls fn with each.
func (c *ChangeReader) hand(db pebble.Reader, fn func(*Logged) error) error {
	if len(c.rows) == 0 {
		return nil
	}
	if err := c.name(); err != nil {
		return err
	}
	for i := range c.rows {
		l := &c.rows[i]
		if l.Database == DraftDatabase && !(c.Notes && l.readNote()) {
			continue
		}
		if err := c.load(db, l); err != nil {
			return err
		}
		c.shown = true
		if err := fn(l); err != nil {
			return err
		}
	}
	clear(c.rows)
	c.rows, c.bytes = c.rows[:0], c.bytes[:0]
	if cap(c.bytes) > changesKeptMax {
		c.bytes = nil
	}
	if c.prior.kind != 0 { // its key aliases c.bytes, which the next records overwrite
		c.prior.key = bytes.Clone(c.prior.key)
	}
	return nil
}

// changesKeptMax is how many bytes of buffer for records a reader keeps.
const changesKeptMax = 1 << 20

// name fills in the keys of elements, the databases, and the superseded revisions.
func (c *ChangeReader) name() error {
	s := c.Store
	s.RLock()
	defer s.RUnlock()
	first := c.rows[0].Rev
	if first.Main <= s.compacted {
		return ErrCompacted
	}
	c.keys = c.keys[:0]
	at := s.pasts.before(func(ref uint32) bool { return s.past(ref).to().Compare(first) >= 0 })
	for i := range c.rows {
		l := &c.rows[i]
		if l.Kind == ChangeBind {
			c.isBinding = false
			continue
		}
		var p *past
		for ; at < s.pasts.len; at++ {
			if p = s.past(s.pasts.at(at)); p.to().Compare(l.Rev) >= 0 {
				break
			}
		}
		if p != nil && p.to() != l.Rev {
			if l.now.ofElement() && p.toMain == l.Rev.Main && s.ofDraft(s.pasts.at(at)) { // it has no past: see FillDraft
				l.Database = DraftDatabase
				continue
			}
			p = nil
		}
		if p != nil && p.flags&pastAbsent == 0 {
			l.Had, l.old = true, p.from()
		}
		ks := l.now.keyspace
		if l.now.ofElement() {
			if p == nil || p.flags&pastElement == 0 {
				return fmt.Errorf("change %v of an element is of no key: %w", l.Rev, errRecord)
			}
			e := s.elementPast(s.pasts.at(at))
			cell := s.cell(e.cell)
			ks = Keyspace(cell.keyspace)
			l.Key = c.keep(s.key(cell))
			if l.Kind == ChangeElementPut && l.Attr.Type == Stream && c.Look != nil {
				l.Names = c.Look(&l.Element, Tree{f: s.forest, root: s.collection(e.owner).scores})
			}
		}
		l.Database = c.databaseOf(ks, l.Rev)
		if l.From != nil {
			l.FromDatabase = c.databaseOf(l.fromSpace, l.Rev)
		}
	}
	return nil
}

// keep returns a copy of b that stays valid until fn has seen the changes.
func (c *ChangeReader) keep(b []byte) []byte {
	from := len(c.keys)
	c.keys = append(c.keys, b...)
	return c.keys[from:len(c.keys):len(c.keys)]
}

// databaseOf returns the database that was bound to a keyspace at a revision.
func (c *ChangeReader) databaseOf(ks Keyspace, at Revision) uint32 {
	if !c.isBinding || c.binding != ks {
		c.binding, c.database, c.isBinding = ks, c.Store.databaseOf(ks, at), true
	}
	return c.database
}

// databaseOf returns the database that was bound to a keyspace at a revision, which must be above the compacted one.
func (x *index) databaseOf(ks Keyspace, at Revision) uint32 {
	for db, list := range x.bound {
		for i := len(list) - 1; i >= 0; i-- {
			if list[i].from.Compare(at) <= 0 {
				if list[i].ks == ks {
					return db
				}
				break
			}
		}
	}
	return uint32(ks - 1) // its original database
}

// load reads the value that a change gave to a string, and the previous value if it is wanted.
func (c *ChangeReader) load(db pebble.Reader, l *Logged) (err error) {
	if c.Keys && !l.Note || c.copies != nil && !c.copies.wants(l.Key) {
		return nil
	}
	r := &l.now
	if l.Kind == ChangePut && l.Attr.Type == String {
		if l.Value = r.value; r.length > inlineMax {
			err = c.loadLarge(db, l)
		}
	}
	if err != nil || !c.Old || !l.Had {
		return err
	}
	was, err := c.Store.readRecordOf(db, l.old)
	switch {
	case err != nil:
		return gone(err)
	case was.putsElement():
		l.Was = was.element.Value
	case was.kind == kindPut && was.attr.Type == String:
		l.Was, err = c.Store.load(was.item(l.old))
	}
	return err
}

// loadLarge reads a large string, or only the part of it that was written.
func (c *ChangeReader) loadLarge(db pebble.Reader, l *Logged) (err error) {
	r := &l.now
	if r.flags&flagFarRow != 0 {
		part, closer, err := db.Get(appendPatchKey(nil, r.row, l.Rev))
		switch {
		case err == nil:
			at, n := binary.Uvarint(part)
			if n <= 0 {
				err = fmt.Errorf("patch %v: %w", l.Rev, errRecord)
			}
			l.Part, l.Length, l.Offset, l.Value = true, r.length, int(at), bytes.Clone(part[max(n, 0):])
			return errors.Join(err, closer.Close())
		case !errors.Is(err, pebble.ErrNotFound):
			return err
		case l.From == nil && !l.drafted:
			l.SameAttr = true
			return nil
		}
	}
	l.Value, err = c.Store.load(r.item(l.Rev))
	return err
}

func (p *past) to() Revision { return Revision{p.toMain, p.toSub} }

// item returns the version that the record of a string made.
func (r *record) item(rev Revision) Item {
	return Item{Attr: r.attr, Mod: rev, Len: r.length, Value: r.value, Cold: r.length > inlineMax, row: r.row, patches: r.patches}
}
