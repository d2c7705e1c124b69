package mvcc

import (
	"bytes"
	"encoding/binary"
	"slices"
)

const (
	// A scratch store rewrites a collection of the real store only if it has at most rewriteRatio
	// elements per change. Otherwise a client that fills a key in several requests would pay for
	// the whole key each time. List items are the fastest to write.
	rewriteRatio     = 4
	rewriteRatioList = 16
	// rewriteAlwaysMax is how many elements may be copied and rewritten regardless of that ratio.
	rewriteAlwaysMax = 1000
	// copyBytesPerWeight is how many bytes may be copied per unit of ScratchOptions.SmallWeightMax,
	// even if only a few elements change.
	copyBytesPerWeight = 4 << 10

	// A new collection is staged if its weight exceeds stagedWeightMin, and it would bring the
	// weight of the writes so far above outcomeWeightNew.
	stagedWeightMin  = 128
	outcomeWeightNew = 1000

	// OutcomeWeightMax is the weight of the writes that fit into the log entry that completes a
	// request.
	OutcomeWeightMax = 20_000
	// metaChangesPerWeight is how many changes of stream metadata count as one toward that limit.
	// Each of them saves apply the work for many pending entries.
	metaChangesPerWeight = 12
)

// SeenKey is a key that a scratch store has used, with its mod revision at that time; zero if it
// was absent.
type SeenKey struct {
	DB  uint32
	Key []byte
	Mod Revision
}

// Outcome is what a request has read and written on a scratch store. It is valid until Close.
type Outcome struct {
	SeenKey []SeenKey   // the keys that it has used outside of locked databases
	Staged  []StagedKey // Writes refer to these by index
	Weight  int         // total weight of Writes: see Edit.Weight

	// NewKinds says that there are flushes, swaps or new attributes for a string among Writes.
	// Members before release 0.4.0 do not know these.
	NewKinds bool

	f *ScratchStore
}

// Outcome ends the request. It may panic with ErrNeedsRealStore or ErrCopyTooLarge.
func (f *ScratchStore) Outcome() Outcome {
	p := outcomePass{f: f}
	p.run()
	return Outcome{SeenKey: f.seen, Staged: p.staged, Weight: p.weight + p.metaWeight/metaChangesPerWeight, NewKinds: p.newKinds, f: f}
}

// Writes calls fn with the writes that bring the real store to the state of the scratch store,
// until fn returns false. Each write is valid only during its call. They are generated one by one,
// since a list of them would use more memory than the scratch store.
func (o *Outcome) Writes(fn func(*Write) bool) {
	p := outcomePass{f: o.f, fn: fn, firstPassStaged: o.Staged}
	p.run()
}

// outcomePass iterates over the keys of a scratch store. The first pass chooses what to stage, and
// has no fn.
type outcomePass struct {
	f               *ScratchStore
	fn              func(*Write) bool
	firstPassStaged []StagedKey // the staged keys that the first pass chose
	stopped         bool        // fn has returned false

	staged             []StagedKey
	weight, metaWeight int
	newKinds           bool

	write Write
	edits []Edit
}

// run has three stages: keys of the databases as they were at first, then flushes and swaps, then
// keys of the databases that were flushed.
func (p *outcomePass) run() {
	f := p.f
	if f.rolledBack {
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
		if ks := f.Store.keyspace(db, latest); ks >= firstFlushSpace {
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
	for i := 0; i < len(p.f.cells) && !p.stopped; i++ {
		one := p.f.cells[i]
		ks := Keyspace(s.cell(one.ref).keyspace)
		if db, ok := database(ks); ok && p.f.isChanged(one.ref) && s.spaces[ks].drop.IsZero() {
			p.key(db, one)
		}
	}
}

func (p *outcomePass) emit(w Write) {
	p.weight += 1 + len(w.Key)/bytesPerWeight
	if p.write = w; p.fn != nil && !p.stopped {
		p.stopped = !p.fn(&p.write)
	}
}

// key adds the writes for one key.
func (p *outcomePass) key(db uint32, one scratchCell) {
	f := p.f
	c := f.Store.cell(one.ref)
	remove := Write{Kind: WriteDelete, DB: db, Key: f.Store.key(c)}
	if !c.live() {
		if !one.imported { // it existed for a while, which breaks a WATCH
			p.emit(Write{Kind: WriteNew, DB: db, Key: remove.Key, Attr: Attr{Type: Type(c.typ)}})
		}
		p.emit(remove)
		return
	}
	it := f.Store.item(one.ref, c)
	created := it.Create.Main > f.base
	if one.imported && created {
		p.emit(remove)
	}
	w := Write{Kind: WriteNew, DB: db, Key: it.Key, Attr: it.Attr, Version: it.Version}
	real := f.colls[it.coll]
	switch {
	case it.Cold && !created && f.strings[it.row.Sub].cell == one.ref:
		w.Kind, p.newKinds = WriteAttr, true
	case it.Len > scratchStringMax:
		p.stage(&w, func() StagedKey { return f.stageString(&it) })
	case it.Type.HasValue():
		w.Value = it.Value
		p.weight += it.Len / bytesPerWeight
	case real != nil && !created && real.cell == one.ref && !real.rewritten && it.Version > uint64(len(real.edits)):
		if w.Kind = WriteAttr; c.modMain <= f.base {
			w.Kind = WriteEdits
		}
		w.Edits, w.Version = real.edits, it.Version-uint64(len(real.edits))
		p.weight, p.metaWeight = p.weight+real.weight, p.metaWeight+real.metaWeight
	default:
		p.wholeCollection(&w, &it)
	}
	p.emit(w)
}

// wholeCollection completes the write of a new, renamed or rewritten collection.
func (p *outcomePass) wholeCollection(w *Write, it *Item) {
	d := p.f.stageCollection(it)
	n := d.Len()
	weight := n + int(d.c.Bytes()/bytesPerWeight)
	if n > p.f.o.SmallWeightMax || it.Version <= uint64(n) || weight > stagedWeightMin && p.weight+weight > outcomeWeightNew {
		p.stage(w, func() StagedKey { return d })
		return
	}
	p.weight += weight
	if p.fn == nil {
		return
	}
	p.edits = p.edits[:0]
	for e := range d.Edits {
		edit := *e
		if d.Type.HasScores() { // its buffer is reused
			edit.Value = bytes.Clone(e.Value)
		}
		p.edits = append(p.edits, edit)
	}
	w.Edits, w.Version = p.edits, it.Version-uint64(n)
}

// stage makes a write refer to the next staged key. Only the first pass calls build.
func (p *outcomePass) stage(w *Write, build func() StagedKey) {
	n := len(p.staged)
	if p.fn == nil {
		p.staged = append(p.staged, build())
	} else {
		p.staged = p.firstPassStaged[:n+1]
	}
	w.Kind, w.StagedIndex, w.Elements = WriteStaged, n, p.staged[n].Len()
}

// StagedKey is a collection or a long string of a scratch store that the real store receives in
// parts.
type StagedKey struct {
	Type    Type
	c       Collection
	value   []byte
	patches int // the cost of a string's edits
}

// Len returns the number of elements, including stream metadata. For a string it returns the cost
// of its patches.
func (d StagedKey) Len() int {
	switch {
	case d.Type.HasValue():
		return d.patches
	case d.Type.HasMeta():
		return d.c.Len() + d.c.Meta.Len()
	case d.Type.HasScores():
		return d.c.Scores.Len()
	}
	return d.c.Len()
}

// Bytes estimates the memory of the elements.
func (d StagedKey) Bytes() int64 {
	switch {
	case d.Type.HasValue():
		return int64(len(d.value))
	case d.Type.HasScores() && d.c.Len() == 0: // its tree by name will be about twice as large
		return 3 * d.c.Bytes()
	}
	return d.c.Bytes()
}

// Cost estimates the time that applying an edit of the staged key takes, in units of one short list
// item.
func (d StagedKey) Cost(e *Edit) int {
	const bytesPerCost, slowEditCost = 32, 4
	cost := 1 + (len(e.Name)+len(e.Value))/bytesPerCost
	if d.Type.HasScores() || e.Meta || e.Deadline != 0 {
		cost += slowEditCost - 1
	}
	return cost
}

// OrderedFieldsMax is the size up to which the fields of a hash keep the order of their revisions.
// Small hashes are shown in that order.
const OrderedFieldsMax = 4096

// Edits yields the changes that fill an empty collection. It reuses one Edit for all of them.
func (d StagedKey) Edits(yield func(*Edit) bool) {
	if d.Type.HasValue() {
		d.stringEdits(yield)
		return
	}
	edit, more := Edit{Kind: EditPut}, true
	if d.Type.HasScores() { // in score order, since random insertion hurts the tree by name less than the tree by score
		d.c.Scores.Ascend(0, func(e *Element) bool {
			edit.Name, edit.Value = e.Name, binary.BigEndian.AppendUint64(edit.Value[:0], e.Major)
			return yield(&edit)
		})
		return
	}
	put := func(e *Element) bool {
		edit.Name, edit.Value, edit.Deadline = e.Name, e.Value, e.Deadline
		if d.Type.IsPositional() {
			edit.Major = e.Major
		}
		more = yield(&edit)
		return more
	}
	if !d.Type.KeepsWriteOrder(d.Len()) {
		if d.c.Ascend(0, put); more && d.Type.HasMeta() {
			edit.Meta = true
			d.c.Meta.Ascend(0, put)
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
