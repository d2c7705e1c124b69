package mvcc

import (
	"bytes"
	"encoding/binary"
	"slices"
)

const (
	// A fork rewrites a collection of the real store only if that has at most rewriteShare elements
	// for each change. Otherwise a client that fills a key piece by piece would pay for all of it
	// each time. The items of a list are the quickest to write.
	rewriteShare     = 4
	rewriteShareList = 16
	// rewriteFree is how many elements it copies and writes anyway.
	rewriteFree = 1000
	// copiedOfChange is how many bytes it may copy for each of ForkOptions.Few, even if only a few elements change.
	copiedOfChange = 4 << 10

	// A new collection comes as a draft if it has more than the weight draftWeightMin, and the
	// writes so far have more than outcomeWeightNew with it.
	draftWeightMin   = 128
	outcomeWeightNew = 1000

	// OutcomeWeightMax is the weight of the writes that fit into the entry that ends a request.
	OutcomeWeightMax = 20_000
	// sideShare is how many changes on the side of a stream count as one for that limit. Each of
	// them saves apply the work for many pending entries.
	sideShare = 12
)

// Seen is a key that a fork has used, with its mod revision at that time; zero if it was absent.
type Seen struct {
	DB  uint32
	Key []byte
	Mod Revision
}

// Outcome is what a request has read and written on a fork. It is valid until Close.
type Outcome struct {
	Seen   []Seen  // the keys that it has used outside of locked databases
	Drafts []Draft // to which Writes refer by their index
	Weight int     // of Writes: see Edit.Weight

	// NewKinds says that there are flushes, swaps or new attributes for a string among Writes.
	// Members before release 0.4.0 do not know these.
	NewKinds bool

	f *Fork
}

// Outcome ends the request. It may panic with ErrNoFork or ErrCopyTooLarge.
func (f *Fork) Outcome() Outcome {
	p := outcomePass{f: f}
	p.run()
	return Outcome{Seen: f.seen, Drafts: p.drafts, Weight: p.weight + p.sideWeight/sideShare, NewKinds: p.newKinds, f: f}
}

// Writes calls fn with the writes that give the real store the fork's state, until fn returns
// false. Each is valid during its call only. They are made one by one, since a list of them would
// take more memory than the fork does.
func (o *Outcome) Writes(fn func(*Write) bool) {
	p := outcomePass{f: o.f, fn: fn, known: o.Drafts}
	p.run()
}

// outcomePass goes over the keys of a fork. The first pass chooses the drafts and has no fn.
type outcomePass struct {
	f     *Fork
	fn    func(*Write) bool
	known []Draft // of the first pass
	ended bool    // fn has returned false

	drafts             []Draft
	weight, sideWeight int
	newKinds           bool

	write Write
	edits []Edit
}

// run has three stages: keys of the databases as they were at first, then flushes and swaps, then
// keys of the databases that were flushed.
func (p *outcomePass) run() {
	f := p.f
	if f.undone {
		return
	}
	p.keys(f.Source)
	for _, w := range f.binds {
		p.newKinds = true
		p.emit(w)
	}
	if len(f.binds) == 0 {
		return
	}
	flushed := map[Keyspace]uint32{}
	for db := range f.Store.bound {
		if ks := f.Store.keyspace(db, latest); ks >= madeFirst {
			flushed[ks] = db
		}
	}
	p.keys(func(ks Keyspace) (uint32, bool) {
		db, ok := flushed[ks]
		return db, ok
	})
}

// keys adds the changed keys of the keyspaces for which database returns a number.
func (p *outcomePass) keys(database func(Keyspace) (uint32, bool)) {
	s := p.f.Store
	for i := 0; i < len(p.f.cells) && !p.ended; i++ {
		one := p.f.cells[i]
		ks := Keyspace(s.cell(one.ref).keyspace)
		if db, ok := database(ks); ok && p.f.isChanged(one.ref) && s.spaces[ks].drop.IsZero() {
			p.key(db, one)
		}
	}
}

func (p *outcomePass) emit(w Write) {
	p.weight += 1 + len(w.Key)/bytesOfWeight
	if p.write = w; p.fn != nil && !p.ended {
		p.ended = !p.fn(&p.write)
	}
}

// key adds the writes for one key.
func (p *outcomePass) key(db uint32, one forkCell) {
	f := p.f
	c := f.Store.cell(one.ref)
	remove := Write{Kind: WriteDelete, DB: db, Key: f.Store.key(c)}
	if !c.live() {
		if !one.taken { // it existed for a while, which breaks a WATCH
			p.emit(Write{Kind: WriteNew, DB: db, Key: remove.Key, Attr: Attr{Type: Type(c.typ)}})
		}
		p.emit(remove)
		return
	}
	it := f.Store.item(one.ref, c)
	created := it.Create.Main > f.base
	if one.taken && created {
		p.emit(remove)
	}
	w := Write{Kind: WriteNew, DB: db, Key: it.Key, Attr: it.Attr, Version: it.Version}
	real := f.colls[it.coll]
	switch {
	case it.Cold && !created && f.strings[it.row.Sub].home == one.ref:
		w.Kind, p.newKinds = WriteAttr, true
	case it.Len > forkStringMax:
		p.draft(&w, func() Draft { return f.stringDraft(&it) })
	case it.Type == String:
		w.Value = it.Value
		p.weight += it.Len / bytesOfWeight
	case real != nil && !created && real.home == one.ref && !real.rewritten && it.Version > uint64(len(real.edits)):
		if w.Kind = WriteAttr; c.modMain <= f.base {
			w.Kind = WriteEdits
		}
		w.Edits, w.Version = real.edits, it.Version-uint64(len(real.edits))
		p.weight, p.sideWeight = p.weight+real.weight, p.sideWeight+real.sideWeight
	default:
		p.wholeCollection(&w, &it)
	}
	p.emit(w)
}

// wholeCollection completes the write of a new, renamed or rewritten collection.
func (p *outcomePass) wholeCollection(w *Write, it *Item) {
	d := p.f.collectionDraft(it)
	n := d.Len()
	weight := n + int(d.c.Bytes()/bytesOfWeight)
	if n > p.f.o.Few || it.Version <= uint64(n) || weight > draftWeightMin && p.weight+weight > outcomeWeightNew {
		p.draft(w, func() Draft { return d })
		return
	}
	p.weight += weight
	if p.fn == nil {
		return
	}
	p.edits = p.edits[:0]
	for e := range d.Edits {
		edit := *e
		if d.Type == ZSet { // its buffer is used again
			edit.Value = bytes.Clone(e.Value)
		}
		p.edits = append(p.edits, edit)
	}
	w.Edits, w.Version = p.edits, it.Version-uint64(n)
}

// draft makes a write refer to the next draft. Only the first pass calls build.
func (p *outcomePass) draft(w *Write, build func() Draft) {
	n := len(p.drafts)
	if p.fn == nil {
		p.drafts = append(p.drafts, build())
	} else {
		p.drafts = p.known[:n+1]
	}
	w.Kind, w.Draft, w.Elements = WriteDraft, n, p.drafts[n].Len()
}

// Draft is a collection or a long string of a fork that the real store gets in parts.
type Draft struct {
	Type    Type
	c       Collection
	value   []byte
	patches int // the cost of a string's edits
}

// Len returns the number of elements, with those on the side of a stream. For a string it returns
// the cost of its patches.
func (d Draft) Len() int {
	switch d.Type {
	case String:
		return d.patches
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
		d.stringEdits(yield)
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
