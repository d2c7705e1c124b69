package mvcc

import (
	"bytes"
	"errors"
	"fmt"
	"math"
)

// A fork is a private store for one large request: see docs/design/large.md. It has no disk and no
// history. It takes a key from the real store when the key is first looked up. A short string or a
// small collection is copied then. A larger collection is only held (see Hold), and is copied
// before its first change: see fork_elements.go.

// Panics of a fork whose request has to start again in another way.
var (
	// ErrNoFork means that the request has to run on the real store.
	ErrNoFork = errors.New("the request cannot run on a fork")
	// ErrCopyTooLarge means that the fork would copy far more than the request has changed, and
	// ForkOptions.CopyAll is not set.
	ErrCopyTooLarge = errors.New("the request would copy a large value for few changes")
)

// NeedsLockError is the panic of a fork whose request depends on a whole database that is not
// locked.
type NeedsLockError struct{ DB uint32 }

func (e NeedsLockError) Error() string { return fmt.Sprint("the request depends on database ", e.DB) }

// AllDatabases stands for every database in a lock.
const AllDatabases = math.MaxUint32

const (
	// ForkKeysMax is how many keys of databases that are not locked a fork may use. The entry that
	// ends its request names them all.
	ForkKeysMax = 1000
	// forkStringMax is the length of the longest string in a Write. For longer ones see
	// fork_strings.go.
	forkStringMax = 512 << 10
	// forkAhead is how far the revisions of a fork are above those of the real store, so that they differ.
	forkAhead = 1 << 32
	// forkKeptBlock is the size of the pieces in which a fork keeps the names of changed elements.
	forkKeptBlock = 64 << 10
	// forkCopiedAtOnce is the size in bytes up to which a collection is copied when it is taken.
	// To hold it would take about as much memory.
	forkCopiedAtOnce = 2 << 10
	// forkUnchangedMax is how many bytes a fork takes from a locked database before it drops the
	// keys that it has only read.
	forkUnchangedMax = 16 << 20
)

// ForkOptions bound the work of a fork.
type ForkOptions struct {
	Few     int   // the weight of changes of one collection up to which it is never rewritten: see Edit.Weight
	Changes int   // how many changes the request is known to make at least
	Now     int64 // log time of the request
	CopyAll bool  // values of any size may be copied

	Locked   bool   // LockedDB does not change while the request runs, or its result is rejected
	LockedDB uint32 // or AllDatabases

	LongStrings bool // all members know drafts of strings

	// Taking is called for each key that is taken or listed, with the real store's lock held. It
	// may panic with ErrNoFork.
	Taking func(it *Item)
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

	cells []forkCell       // in the order in which they were made
	taken map[Keyspace]int // how many of them are taken from the real store
	seen  []Seen           // keys of databases that are not locked
	known map[forkName]bool
	binds []Write // flushes and swaps, in order

	// dropUnchanged has not looked at the cells from this index on. They took that many bytes.
	recentFrom, recentBytes int

	colls      map[uint32]*forkCollection // those of the real store, by handle
	held       []*Collection
	heldOnDisk []*Collection // those of held that have cold values

	strings []*lentString
}

type forkName struct {
	ks  Keyspace
	key string
}

// forkCell is a key that a fork has taken or created.
type forkCell struct {
	ref   uint32
	taken bool // the real store has the key
}

// Fork returns an empty fork. It needs RLock. Detach must follow before the store is closed, and then Close.
func (s *Store) Fork(o ForkOptions) *Fork {
	f := &Fork{
		real: s, o: o, base: s.current + forkAhead,
		taken: map[Keyspace]int{}, known: map[forkName]bool{}, colls: map[uint32]*forkCollection{},
	}
	own := &Store{index: newIndex(s.seed, &Options{HeapMemory: s.o.HeapMemory}), current: f.base}
	own.batch.s, own.batch.tx.s, own.batch.tx.b = own, own, &own.batch
	own.fork, f.Store, f.Batch = f, own, &own.batch
	return f
}

// Detach releases the values of the real store. Only the Outcome may be used afterwards.
func (f *Fork) Detach() {
	for _, c := range f.held {
		c.Release()
	}
	for _, s := range f.strings {
		s.Release()
	}
	f.held, f.heldOnDisk = nil, nil
}

// Close frees the fork's memory.
func (f *Fork) Close() { f.Store.release() }

// Bytes returns the memory of the fork's keys and values.
func (f *Fork) Bytes() int64 { return f.Store.DataMemory().Used }

// Source returns the database whose keys a keyspace of the fork shows. It returns false for a
// keyspace that the request has made by a flush.
func (f *Fork) Source(ks Keyspace) (db uint32, ok bool) { return uint32(ks - 1), ks < madeFirst }

func (f *Fork) isLocked(db uint32) bool {
	return f.o.Locked && (f.o.LockedDB == db || f.o.LockedDB == AllDatabases)
}

// RequireLock panics with NeedsLockError unless a database is locked.
func (f *Fork) RequireLock(db uint32) {
	if !f.isLocked(db) {
		panic(NeedsLockError{db})
	}
}

// missed is called for a key without a cell. It returns the cell that a fork makes for it, or 0.
func (x *index) missed(sp *space, key []byte) uint32 {
	if x.fork == nil {
		return 0
	}
	return x.fork.take(sp, key)
}

// take returns the cell for a key that the fork does not have, or 0 if the real store did not have it either at its first use.
func (f *Fork) take(sp *space, key []byte) uint32 {
	db, ok := f.Source(sp.id)
	locked := f.isLocked(db)
	if !ok || !locked && f.known[forkName{sp.id, string(key)}] {
		return 0
	}
	if len(f.seen) == ForkKeysMax {
		f.RequireLock(db)
	}
	ref, mod := f.takeCell(sp, db, key)
	if !locked {
		f.known[forkName{sp.id, string(key)}] = true
		f.seen = append(f.seen, Seen{db, bytes.Clone(key), mod})
	}
	return ref
}

// takeCell makes the cell for a key of the real store. It returns 0 if there is no such key.
func (f *Fork) takeCell(sp *space, db uint32, key []byte) (ref uint32, mod Revision) {
	var lent Collection
	var expired bool
	s := f.Store
	f.readReal(func(real View) {
		it, ok := real.Lookup(real.Keyspace(db), key)
		if !ok {
			return
		}
		f.o.Taking(&it)
		var c *cell
		ref, c = s.create(sp, s.hash.name(key), key)
		s.rise(sp, c, it.Mod, it.Attr)
		c.createMain, c.createSub, c.version, mod = it.Create.Main, it.Create.Sub, it.Version, it.Mod
		s.Access(Ref(ref), f.real.Accessed(it.Ref))
		f.cells[len(f.cells)-1].taken = true
		f.taken[sp.id]++
		f.recentBytes += int(cellHead) + len(key)
		switch {
		case it.Len > forkStringMax:
			f.lendString(ref, real, it)
		case it.Type == String:
			s.setValue(c, orNoFork(real.Load(it)), it.Mod)
			f.recentBytes += it.Len
		default:
			lent, expired = orNoFork(real.Hold(it, noPause)), f.allFieldsDue(real, it)
		}
	})
	if lent.hold != nil {
		f.takeCollection(ref, lent, expired)
	}
	return ref, mod
}

// readReal calls fn with the real store's lock held.
func (f *Fork) readReal(fn func(real View)) {
	f.real.RLock()
	defer f.real.RUnlock()
	fn(f.real.View())
}

// allFieldsDue reports whether a real item is a hash whose fields have all expired.
func (f *Fork) allFieldsDue(real View, it Item) bool {
	last := real.LastDeadline(it)
	return last != 0 && last <= f.o.Now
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
	for i := len(f.heldOnDisk) - 1; i >= 0; i-- {
		if value, err := f.heldOnDisk[i].Load(e); err == nil {
			return value
		}
	}
	panic(ErrNoFork)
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
	for i := range tx.undo {
		if u := &tx.undo[i]; u.freeOld && u.old.collection() {
			f.dropCollection(u.old.handle())
		}
	}
	tx.s.current += uint64(len(tx.changes))
	tx.forgetUndo()
	allowance := tx.allowance
	tx.reset()
	tx.allowance = allowance
	tx.s.sweep()
	if f.recentBytes > forkUnchangedMax {
		f.dropUnchanged()
	}
}

// dropUnchanged frees the copies of keys that the request has only read, so that it can read more
// than fits into memory. Their database is locked, so they can be taken again.
func (f *Fork) dropUnchanged() {
	s, stay := f.Store, f.cells[:f.recentFrom]
	for _, one := range f.cells[f.recentFrom:] {
		c := s.cell(one.ref)
		sp := s.spaces[Keyspace(c.keyspace)]
		db, _ := f.Source(sp.id)
		isLent := c.cold() || c.collection() && s.collection(c.handle()).flags&collLent != 0
		if !one.taken || !f.isLocked(db) || isLent || f.isChanged(one.ref) {
			stay = append(stay, one)
			continue
		}
		if c.collection() {
			f.dropCollection(c.handle())
		}
		sp.live--
		f.taken[sp.id]--
		s.forget(sp, one.ref, c)
	}
	f.cells, f.recentFrom, f.recentBytes = stay, len(stay), 0
}

// isChanged reports whether the request has changed a key, or one of its elements.
func (f *Fork) isChanged(ref uint32) bool {
	c := f.Store.cell(ref)
	return c.modMain > f.base || c.collection() && f.Store.collection(c.handle()).modMain > f.base
}

// Progress returns the number of changes so far.
func (f *Fork) Progress() int { return int(f.Store.current-f.base) + len(f.Batch.tx.changes) }

// LastChange returns the Progress right after the last change of a key, or 0 if the fork has not
// changed it. Keys of the same name in several databases count as one.
func (f *Fork) LastChange(key []byte) (progress int) {
	s := f.Store
	for _, sp := range s.spaces { // the maximum does not depend on the order
		ref := sp.table.find(&s.heap, s.hash.name(key), key)
		if ref == 0 {
			continue
		}
		c := s.cell(ref)
		rev := c.mod()
		if c.live() {
			rev = s.item(ref, c).Mod // includes the changes of elements
		}
		if rev.Main > f.base {
			progress = max(progress, int(rev.Main-f.base)+int(rev.Sub))
		}
	}
	return progress
}

// Rollback returns to a mark, which was made at an earlier Progress. That is possible if the
// present command has only replaced or deleted whole keys since, as it does with expired ones.
// It is also possible for Progress 0, but then no command may follow.
func (f *Fork) Rollback(m Mark, progress int) {
	tx, changes := &f.Batch.tx, f.Progress()-progress
	if changes == 0 {
		return
	}
	possible := changes == len(tx.changes)-m.changes && changes == len(tx.undo)-m.undo
	for i := 0; possible && i < changes; i++ {
		possible = tx.undo[m.undo+i].kind == undoVersion
	}
	switch {
	case possible:
		tx.Rollback(m)
	case progress == 0:
		f.undone = true
	default:
		panic(ErrNoFork)
	}
}
