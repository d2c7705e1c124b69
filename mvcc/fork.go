package mvcc

import (
	"bytes"
	"errors"
)

// A fork is a private store for one large request: see docs/design/large.md. It has no disk and no history, and it cannot undo a change.
// It takes a key from the real store when the key is first looked up. A short string is copied then. A collection is only held (see Hold), and is
// copied before its first change: see fork_elements.go.

// ErrNoFork is the panic of a fork whose request has to run on the real store.
var ErrNoFork = errors.New("the request cannot run on a fork")

const (
	// ForkKeysMax is how many keys a fork may use. The entry that ends its request checks and writes them all at once.
	ForkKeysMax = 1000
	// forkStringMax is the length of the longest string in that entry. For longer ones see fork_strings.go.
	forkStringMax = 512 << 10
	// forkAhead is how far the revisions of a fork are above those of the real store, so that they differ.
	forkAhead = 1 << 24
	// forkKeptBlock is the size of the pieces in which a fork keeps the names of changed elements.
	forkKeptBlock = 64 << 10
)

// ForkOptions bound the work of a fork.
type ForkOptions struct {
	Few     int // the weight of changes of one collection up to which they are noted one by one: see Edit.Weight
	Changes int // how many changes the request is known to make at least

	LongStrings bool // all members know drafts of strings

	// Taking is called for each key that is taken, with the real store's lock held. It may panic with ErrNoFork.
	Taking func(real View, it *Item)
}

// Fork is for one goroutine, which holds no lock of the real store.
type Fork struct {
	Store *Store
	Batch *Batch

	real   *Store
	o      ForkOptions
	base   uint64 // revisions above it are the fork's own
	undone bool   // all changes count as undone, though the store still has them

	copied      int // elements
	copiedBytes int64

	keys  []forkKey // in the order of their first use
	known map[forkName]bool
	colls map[uint32]*forkCollection // by handle
	held  []Collection

	last       *forkCollection // that notes has returned
	lastHandle uint32

	strings []*lentString
	loaded  int // bytes of their copies
}

type forkName struct {
	ks  Keyspace
	key string
}

// forkKey is a key as the fork found it.
type forkKey struct {
	Seen
	create Revision
	handle uint32 // of its collection in the fork
}

// Fork returns an empty fork. It needs RLock. Detach must follow before the store is closed, and then Close.
func (s *Store) Fork(o ForkOptions) *Fork {
	f := &Fork{real: s, o: o, base: s.current + forkAhead, known: map[forkName]bool{}, colls: map[uint32]*forkCollection{}}
	own := &Store{index: newIndex(s.seed, s.o.HeapMemory), current: f.base}
	own.batch.s, own.batch.tx.s, own.batch.tx.b = own, own, &own.batch
	own.fork, f.Store, f.Batch = f, own, &own.batch
	return f
}

// Detach releases the collections of the real store. Only the results of Outcome may be used afterwards.
func (f *Fork) Detach() {
	for _, c := range f.held {
		c.Release()
	}
	for _, s := range f.strings {
		s.Release()
	}
	f.held, f.strings = nil, nil
}

// Close frees the fork's memory.
func (f *Fork) Close() { f.Store.release() }

// missed is called for a key without a cell. It returns the cell that a fork makes for it, or 0.
func (x *index) missed(sp *space, key []byte) uint32 {
	if x.fork == nil {
		return 0
	}
	return x.fork.take(sp, key)
}

// take returns the cell for a key that the fork does not have, or 0 if the real store did not have it either at its first use.
func (f *Fork) take(sp *space, key []byte) uint32 {
	if f.known[forkName{sp.id, string(key)}] {
		return 0
	}
	if len(f.keys) == ForkKeysMax {
		panic(ErrNoFork)
	}
	f.known[forkName{sp.id, string(key)}] = true
	f.real.RLock()
	defer f.real.RUnlock()
	real, db := f.real.View(), uint32(sp.id-1) // a fork binds no database anew
	it, ok := real.Lookup(real.Keyspace(db), key)
	f.keys = append(f.keys, forkKey{Seen: Seen{db, bytes.Clone(key), it.Mod}, create: it.Create})
	if !ok {
		return 0
	}
	if it.Mod.Main >= f.base {
		panic(ErrNoFork)
	}
	f.o.Taking(real, &it)
	s := f.Store
	ref, c := s.create(sp, s.hash.name(key), key)
	s.rise(sp, c, it.Mod, it.Attr)
	c.createMain, c.createSub, c.version = it.Create.Main, it.Create.Sub, it.Version
	if it.Len > forkStringMax {
		f.lendString(c, real, it)
		return ref
	}
	if it.Type == String {
		s.setValue(c, orNoFork(real.Load(it)), it.Mod)
		return ref
	}
	lent := orNoFork(real.Hold(it, noPause))
	handle := s.newCollection(it.Type, lent.ID)
	s.collection(handle).flags |= collLent
	f.held, *f.notes(handle) = append(f.held, lent), forkCollection{taken: true, lent: lent}
	c.value, f.keys[len(f.keys)-1].handle = uint64(handle), handle
	return ref
}

// noPause is the Pause of a reader that walks without the lock anyway.
func noPause() (resume func()) { return func() {} }

// orNoFork leaves errors of the disk to the real store.
func orNoFork[T any](v T, err error) T {
	if err != nil {
		panic(ErrNoFork)
	}
	return v
}

// load reads the cold value of an element of a held collection. The element does not say of which, but each record is written only once.
func (f *Fork) load(e *Element) []byte {
	for i := len(f.held) - 1; i >= 0; i-- {
		if f.held[i].hold.rows == nil { // it has no cold values
			continue
		}
		if value, err := f.held[i].Load(e); err == nil {
			return value
		}
	}
	panic(ErrNoFork)
}

// edited notes a change of a collection, in place of its record and its past.
func (f *Fork) edited(handle uint32, kind EditKind, side bool, e *Element) {
	c, edit := f.notes(handle), Edit{Kind: kind, Name: e.Name, Value: e.Value}
	if side && c.taken {
		c.side += edit.Weight()
	} else {
		c.weight += edit.Weight()
	}
	if kind == EditRemove && !side {
		c.removed++
	}
	if c.many = c.many || c.weight > f.o.Few || c.side > sideWeightMax; c.many {
		c.edits = nil
		return
	}
	c.edits = append(roomFor(c.edits, 1), Edit{kind, side, e.Major, bytes.Clone(e.Name), bytes.Clone(e.Value), e.Deadline})
}

// record is recordElement and recordElementGone on a fork.
func (f *Fork) record(handle uint32, k *collection, kind EditKind, side bool, e *Element) {
	rev := f.Batch.tx.Revision()
	k.changes++
	k.modMain, k.modSub, e.Main, e.Sub = rev.Main, rev.Sub, rev.Main, rev.Sub
	f.edited(handle, kind, side, e)
}

// cut is Tx.Cut on a fork.
func (f *Fork) cut(handle uint32, k *collection, last bool, n int) {
	kind, off := EditCutFirst, f.Store.cutOff(k, last, n)
	if last {
		kind = EditCutLast
	}
	f.Store.forest.Discard(&off)
	f.record(handle, k, kind, false, &Element{Major: uint64(n)})
	f.Store.current++
}

// changed ends the change of an element. It drops what would undo the change, so that no list grows with the request.
func (f *Fork) changed() {
	tx := &f.Batch.tx
	tx.s.current++
	tx.undo, tx.elements = tx.undo[:len(tx.undo)-1], tx.elements[:0]
	if len(tx.kept) > forkKeptBlock-rowRoom {
		tx.kept = make([]byte, 0, forkKeptBlock)
	}
}

// NextCommand frees what the commands so far have superseded. Their replies are not valid any more.
func (f *Fork) NextCommand() {
	if f.undone {
		panic(ErrNoFork)
	}
	tx := &f.Batch.tx
	for i := range tx.changes {
		c := &tx.changes[i]
		if c.Old.Type == String && tx.allowance != nil {
			tx.allowance.left += changeCost // no past is kept
		}
	}
	tx.s.current += uint64(len(tx.changes))
	tx.forgetUndo()
	allowance := tx.allowance
	tx.reset()
	tx.allowance = allowance
	tx.s.sweep()
}

// Progress returns the number of changes so far.
func (f *Fork) Progress() int { return int(f.Store.current-f.base) + len(f.Batch.tx.changes) }

// LastChanges returns the Progress right after the last change of each key that the fork has
// changed. Keys of the same name in several databases count as one.
func (f *Fork) LastChanges() map[string]int {
	last := map[string]int{}
	for i := range f.keys {
		k := &f.keys[i]
		ref, c := f.Store.find(original(k.DB), k.Key)
		if c == nil {
			continue
		}
		rev := c.mod()
		if c.live() {
			rev = f.Store.item(ref, c).Mod // includes the changes of elements
		}
		if rev.Main > f.base {
			last[string(k.Key)] = max(last[string(k.Key)], int(rev.Main-f.base)+int(rev.Sub))
		}
	}
	return last
}

// Rollback returns to an earlier Progress, which is possible only for the present one and for 0. After the latter, no command may follow.
func (f *Fork) Rollback(progress int) {
	switch progress {
	case f.Progress():
	case 0:
		f.undone = true
	default:
		panic(ErrNoFork)
	}
}
