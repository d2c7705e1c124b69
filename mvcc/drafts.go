package mvcc

import (
	"bytes"

	"github.com/cockroachdb/pebble/v2"
)

// A draft is a collection that is filled by many requests, and then moved to its key by one. Until then it is an ordinary key of a database
// that View.Databases and the log of changes leave out.
const (
	DraftDatabase = madeFirst - 2
	DraftSpace    = Keyspace(DraftDatabase + 1)
)

// Expiring is Databases with that of drafts, which have deadlines too.
func (v View) Expiring() []DatabaseBinding {
	return append(v.Databases(), DatabaseBinding{DraftDatabase, DraftSpace})
}

// EditKind says what an Edit does. The numbers are in the log.
type EditKind uint8

const (
	EditPut      EditKind = iota + 1
	EditRemove            // the element at that place
	EditCutFirst          // as many elements as Major says
	EditCutLast
)

// Edit is one change of a collection's elements, as data.
type Edit struct {
	Kind        EditKind
	Side        bool
	Major       uint64
	Name, Value []byte
	Deadline    int64
}

// bytesOfWeight is how many bytes take about as long to write as one small element.
const bytesOfWeight = 128

// Weight estimates the time that the edit takes, in small elements.
func (e *Edit) Weight() int { return 1 + (len(e.Name)+len(e.Value))/bytesOfWeight }

// Edit changes the collection of a live item. It returns false if the edit does not fit the collection.
func (tx *Tx) Edit(it *Item, edit *Edit) bool {
	e := Element{Major: edit.Major, Name: edit.Name, Value: edit.Value, Deadline: edit.Deadline}
	switch {
	case !it.Type.HasElements(), edit.Side && it.Type != Stream, e.Deadline != 0 && it.Type != Hash:
		return false
	case edit.Kind == EditPut && edit.Side:
		tx.PutSide(it, e)
	case edit.Kind == EditPut && (it.Type != ZSet || len(e.Value) == 8):
		tx.PutElement(it.Ref, e)
	case edit.Kind == EditRemove && edit.Side:
		return tx.DeleteSide(it, e)
	case edit.Kind == EditRemove:
		return tx.DeleteElement(it.Ref, e)
	case edit.Kind >= EditCutFirst && placed(it.Type) == it.Type && 0 < e.Major && e.Major <= uint64(tx.Count(it)):
		tx.Cut(it, edit.Kind == EditCutLast, int(e.Major))
	default:
		return false
	}
	return true
}

// WriteKind says what a Write does to its key before its edits. The numbers are in the log.
type WriteKind uint8

const (
	WriteDelete WriteKind = iota + 1
	WriteNew              // a string, or an empty collection
	WriteAttr             // new attributes for its value
	WriteEdits            // nothing
	WriteDraft            // a draft becomes its value
	WriteFlush            // no key: the database is emptied
	WriteSwap             // no key: the database is exchanged with the one whose number is in Version
)

// Write is the change of one key, as data.
type Write struct {
	Kind     WriteKind
	DB       uint32
	Key      []byte
	Attr     Attr
	Version  uint64 // of the key before the edits. It counts the changes that the fork has made and not noted; 0 is the next one
	Value    []byte
	Draft    int // its index,
	Elements int // and its Len
	Edits    []Edit
}

// Write makes a change without its edits. draft is the key of its draft. It returns false if the change does not fit what the store has.
func (tx *Tx) Write(w *Write, draft []byte) bool {
	ks := tx.Keyspace(w.DB)
	tx.version = w.Version
	defer func() { tx.version = 0 }()
	switch it, _ := tx.Lookup(ks, w.Key); {
	case w.Kind == WriteDelete:
		return tx.Delete(ks, w.Key)
	case w.Kind == WriteFlush:
		tx.Flush(w.DB)
	case w.Kind == WriteSwap && w.Version < DraftDatabase:
		tx.Swap(w.DB, uint32(w.Version))
	case w.Kind == WriteAttr && w.Attr.Type == String && it.Type == String && it.Ref != 0:
		tx.SetAttr(ks, w.Key, w.Attr)
	case w.Kind == WriteNew && w.Attr.Type == String:
		tx.Put(ks, w.Key, w.Attr, w.Value)
	case w.Kind == WriteDraft:
		if ks == DraftSpace || !tx.HasDraft(draft, w.Attr.Type, w.Elements) {
			return false
		}
		tx.Move(DraftSpace, draft, ks, w.Key, w.Attr)
	case !w.Attr.Type.HasElements() || ks == DraftSpace:
		return false
	case w.Kind == WriteNew:
		tx.Make(ks, w.Key, w.Attr)
	case it.Type != w.Attr.Type:
		return false
	case w.Kind == WriteAttr:
		tx.SetAttr(ks, w.Key, w.Attr)
	}
	return true
}

// HasDraft reports whether a draft is there, and complete: n is what Draft.Len has returned.
func (tx *Tx) HasDraft(key []byte, t Type, n int) bool {
	it, ok := tx.Lookup(DraftSpace, key)
	switch {
	case !ok || it.Type != t:
		return false
	case t == String:
		return int(it.patches) == n
	}
	return tx.s.elementCount(tx.s.collection(it.coll)) == n
}

// setVersion gives a cell the version that Write asks for.
func (tx *Tx) setVersion(c *cell) {
	if c.version = tx.version; c.collection() {
		c.version -= tx.s.collection(c.handle()).changes
	}
}

// Followers of the log of changes never saw a draft. So the log shows its key as a new, empty collection, and its elements behind the last
// record of that revision, with the sub revisions that follow.

// adoption is a key that got a draft.
type adoption struct {
	ks  Keyspace
	key []byte
}

// leavesDrafts reports whether the next record gives a draft its key.
func (r *record) leavesDrafts() bool {
	return r.kind == kindTombstone && r.flags&flagMoved != 0 && r.keyspace == DraftSpace
}

// adopted holds the collection of an adoption as of the end of its revision.
func (s *Store) adopted(a adoption, at Revision) (Collection, Logged, error) {
	s.RLock()
	defer s.RUnlock()
	v, err := s.At(at.Main)
	if err != nil {
		return Collection{}, Logged{}, err
	}
	it, ok := v.Lookup(a.ks, a.key)
	if !ok || !it.Type.HasElements() {
		return Collection{}, Logged{}, errRecord
	}
	l := Logged{Kind: ChangeElementPut, Database: s.databaseOf(a.ks, at), Key: a.key, Attr: Attr{Type: it.Type}}
	c, err := v.Hold(it, s.Pause())
	if err == nil {
		c.hold.pause = noPause
	}
	return c, l, err
}

// handAdopted calls fn with the elements of the drafts that the revision read last has adopted, and returns their number.
func (c *ChangeReader) handAdopted(db pebble.Reader, after Revision, fn func(*Logged) error) (n int, err error) {
	if len(c.adoptions) > 0 {
		err = c.hand(db, fn)
	}
	for ; len(c.adoptions) > 0 && err == nil; c.adoptions = c.adoptions[1:] {
		elements, l, fault := c.Store.adopted(c.adoptions[0], c.last)
		if fault != nil {
			return n, fault
		}
		show := func(e *Element) bool {
			if c.last.Sub++; c.last.Compare(after) <= 0 {
				return true
			}
			l.Rev, l.Element, l.Element.Cold, n = c.last, *e, 0, n+1
			if l.Element.Value, err = elements.Load(e); err != nil {
				return false
			}
			if l.Attr.Type == Stream && c.Look != nil {
				l.Names = c.Look(&l.Element, elements.Side)
			}
			c.shown, err = true, fn(&l)
			return err == nil
		}
		if elements.Ascend(0, show); err == nil && c.copies != nil && l.Attr.Type == Stream {
			l.now.kind = kindSide
			elements.Side.Ascend(0, show)
		}
		elements.Release()
	}
	return n, err
}

// adoptedCounter counts the elements that the log of changes shows behind the records of a revision.
type adoptedCounter struct {
	elements uint32
	next     bool // the next record is an adoption
}

func (n *adoptedCounter) add(s *Store, rev Revision, b []byte) error {
	var r record
	if err := r.decode(rev, b); err != nil {
		return err
	}
	if n.next && r.kind == kindPut && r.attr.Type.HasElements() {
		c, _, err := s.adopted(adoption{r.keyspace, bytes.Clone(r.key)}, rev)
		if err != nil {
			return err
		}
		n.elements += uint32(c.Len())
		c.Release()
	}
	n.next = r.leavesDrafts()
	return nil
}
