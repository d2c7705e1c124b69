package mvcc

import (
	"cmp"
	"slices"
)

const (
	// A fork copies a collection of the real store, and writes it anew, only if that has at most rewriteShare elements for each change. Otherwise
	// a client that fills a key piece by piece would pay for all of it each time.
	rewriteShare = 4
	// rewriteFree is how many elements it copies and writes anyway.
	rewriteFree = 1000

	// The entry that ends a request has changes of outcomeWeightMax at most. Beyond outcomeWeightNew, new collections come as drafts.
	outcomeWeightMax = 20_000
	outcomeWeightNew = 1000
)

// Seen is a key that a fork has used, with its mod revision at that time; zero if it was absent.
type Seen struct {
	DB  uint32
	Key []byte
	Mod Revision
}

// Outcome returns the keys that the request has used, and the writes that give the real store the fork's state. These refer to the drafts by
// their index. All are valid until Close. It may panic with ErrNoFork.
func (f *Fork) Outcome() (seen []Seen, writes []Write, drafts []Draft) {
	o := outcome{f: f}
	for i := range f.keys {
		if seen = append(seen, f.keys[i].Seen); !f.undone {
			o.add(&f.keys[i])
		}
	}
	if o.weight > outcomeWeightMax {
		panic(ErrNoFork)
	}
	return seen, o.writes, o.drafts
}

type outcome struct {
	f      *Fork
	writes []Write
	drafts []Draft
	weight int // of writes
}

// add appends the writes for one key.
func (o *outcome) add(was *forkKey) {
	s := o.f.Store
	ref, c := s.find(original(was.DB), was.Key)
	if c == nil {
		return
	}
	remove := Write{Kind: WriteDelete, DB: was.DB, Key: was.Key}
	if !c.live() {
		if was.Mod.IsZero() { // it existed for a while, which breaks a WATCH
			o.writes = append(o.writes, Write{Kind: WriteNew, DB: was.DB, Key: was.Key, Attr: Attr{Type: Type(c.typ)}})
		}
		o.writes = append(o.writes, remove)
		return
	}
	it := s.item(ref, c)
	if it.Mod == was.Mod {
		return
	}
	if !was.Mod.IsZero() && it.Create != was.create {
		o.writes = append(o.writes, remove)
	}
	w := Write{Kind: WriteNew, DB: was.DB, Key: was.Key, Attr: it.Attr, Version: it.Version}
	switch {
	case it.Len > forkStringMax:
		o.longString(&w, &it)
	case it.Type == String:
		w.Value = it.Value
		o.weight += it.Len / bytesOfWeight
	case it.coll != was.handle || it.Create != was.create:
		o.elements(&w, &it)
	default:
		if w.Kind = WriteAttr; c.mod() == was.Mod {
			w.Kind = WriteEdits
		}
		o.elements(&w, &it)
	}
	o.writes = append(o.writes, w)
}

// elements completes the write of a collection by its few changes, or makes a draft of it.
func (o *outcome) elements(w *Write, it *Item) {
	c := cmp.Or(o.f.colls[it.coll], &forkCollection{})
	stays, most := w.Kind != WriteNew, outcomeWeightNew
	if stays {
		most = outcomeWeightMax
	}
	renamed := !stays && c.taken || it.Version <= uint64(len(c.edits))
	if !renamed && c.weight <= o.f.o.Few && o.weight+c.weight <= most {
		w.Edits, w.Version = c.edits, it.Version-uint64(len(c.edits))
		o.weight += c.weight
		return
	}
	s := o.f.Store
	s.elementsOf(it.coll)
	d := Draft{Type: it.Type, c: s.View().Collection(*it)}
	// Followers of the log of changes would take the old entries of a stream for new ones.
	if c.taken && (it.Type == Stream || d.Len() > max(c.weight*rewriteShare, rewriteFree)) {
		panic(ErrNoFork)
	}
	w.Kind, w.Draft, w.Elements = WriteDraft, len(o.drafts), d.Len()
	o.drafts = append(o.drafts, d)
}

// Draft is a collection or a long string of a fork that the real store gets in parts.
type Draft struct {
	Type  Type
	c     Collection
	value []byte
}

// Len returns the number of elements, with those on the side of a stream.
func (d Draft) Len() int {
	if d.Type == Stream {
		return d.c.Len() + d.c.Side.Len()
	}
	return d.c.Len()
}

// Bytes estimates the memory of the elements.
func (d Draft) Bytes() int64 {
	if d.Type == String {
		return int64(len(d.value))
	}
	return d.c.Bytes()
}

// draftOrderedMax is the size up to which the fields of a hash keep the order of their revisions. Small hashes are shown in that order.
const draftOrderedMax = 4096

// Edits yields the changes that fill an empty collection. It uses one Edit again and again.
func (d Draft) Edits(yield func(*Edit) bool) {
	if d.Type == String {
		d.patches(yield)
		return
	}
	edit, more := Edit{Kind: EditPut}, true
	put := func(e *Element) bool {
		edit.Name, edit.Value, edit.Deadline = e.Name, e.Value, e.Deadline
		if d.Type == List || d.Type == Stream {
			edit.Major = e.Major
		}
		more = yield(&edit)
		return more
	}
	if d.Type != Hash || d.Len() > draftOrderedMax {
		if d.c.Ascend(0, put); more && d.Type == Stream {
			edit.Side = true
			d.c.Side.Ascend(0, put)
		}
		return
	}
	var list []Element
	d.c.Ascend(0, func(e *Element) bool {
		list = append(list, *e)
		return true
	})
	slices.SortFunc(list, func(a, b Element) int { return Revision{a.Main, a.Sub}.Compare(Revision{b.Main, b.Sub}) })
	for i := 0; i < len(list) && more; i++ {
		put(&list[i])
	}
}
