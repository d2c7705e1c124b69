package mvcc

import (
	"encoding/binary"
	"slices"
)

const (
	// A fork writes a collection of the real store anew only if that has at most rewriteShare elements for each change. Otherwise a client
	// that fills a key piece by piece would pay for all of it each time.
	rewriteShare = 4
	// rewriteFree is how many elements it copies and writes anyway.
	rewriteFree = 1000
	// copiedOfChange is how many bytes it may copy for each of ForkOptions.Few, even if only a few elements change.
	copiedOfChange = 4 << 10

	// The entry that ends a request has changes of outcomeWeightMax at most. Beyond outcomeWeightNew, new collections come as drafts.
	outcomeWeightMax = 20_000
	outcomeWeightNew = 1000
	// It has up to sideWeightMax more for the side of each stream that exists. No draft can carry those, and each saves apply the work for many
	// pending entries.
	sideWeightMax = 250_000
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
	c := o.f.notes(it.coll)
	stays, most := w.Kind != WriteNew, outcomeWeightNew
	if stays {
		most = outcomeWeightMax
	}
	renamed := !stays && c.taken || it.Version <= uint64(len(c.edits))
	if !renamed && !c.many && o.weight+c.weight <= most {
		w.Edits, w.Version = c.edits, it.Version-uint64(len(c.edits))
		o.weight += c.weight
		return
	}
	s, n := o.f.Store, o.f.Batch.tx.Count(it)
	// Followers of the log of changes see the entries of a stream again, which is worth it only if many others go.
	if c.taken && (it.Type == Stream && (c.removed <= o.f.o.Few || n > c.removed*rewriteShare) || n > max(c.weight*rewriteShare, rewriteFree)) {
		panic(ErrNoFork)
	}
	k := s.collection(it.coll)
	if k.flags&collLent != 0 {
		o.f.complete(it.coll, k)
	}
	d := Draft{Type: it.Type, c: s.open(s.forest, k, k.root, k.scores)}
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
	switch d.Type {
	case Stream:
		return d.c.Len() + d.c.Side.Len()
	case ZSet:
		return d.c.Scores.Len()
	}
	return d.c.Len()
}

// Bytes estimates the memory of the elements.
func (d Draft) Bytes() int64 {
	switch {
	case d.Type == String:
		return int64(len(d.value))
	case d.Type == ZSet && d.c.Len() == 0: // its tree by name will be about twice as large
		return 3 * d.c.Bytes()
	}
	return d.c.Bytes()
}

// Cost estimates the time that an edit of the draft takes in apply, in short items of a list.
func (d Draft) Cost(e *Edit) int {
	const bytesOfCost, ofSlow = 32, 4
	cost := 1 + (len(e.Name)+len(e.Value))/bytesOfCost
	if d.Type == ZSet || e.Side || e.Deadline != 0 {
		cost += ofSlow - 1
	}
	return cost
}

// OrderedFieldsMax is the size up to which the fields of a hash keep the order of their revisions. Small hashes are shown in that order.
const OrderedFieldsMax = 4096

// Edits yields the changes that fill an empty collection. It uses one Edit again and again.
func (d Draft) Edits(yield func(*Edit) bool) {
	if d.Type == String {
		d.patches(yield)
		return
	}
	edit, more := Edit{Kind: EditPut}, true
	if d.Type == ZSet { // by score: of its two trees, that by name suffers less from a random order
		d.c.Scores.Ascend(0, func(e *Element) bool {
			edit.Name, edit.Value = e.Name, binary.BigEndian.AppendUint64(edit.Value[:0], e.Major)
			return yield(&edit)
		})
		return
	}
	put := func(e *Element) bool {
		edit.Name, edit.Value, edit.Deadline = e.Name, e.Value, e.Deadline
		if d.Type == List || d.Type == Stream {
			edit.Major = e.Major
		}
		more = yield(&edit)
		return more
	}
	if d.Type != Hash || d.Len() > OrderedFieldsMax {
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
