package mvcc

import "bytes"

// A scratch store has only the keys that its request has used. A walk over a database, for KEYS or
// SCAN, merges them with the keys of the real store, and imports none. A cell of the scratch store
// hides the real key of the same name, even if the cell is a tombstone.

// A walk reads the real store in batches, each under one acquisition of the lock. The batches
// double in size, so that a SCAN with a small count reads little.
const (
	walkBatchMin = 16
	walkBatchMax = 1024
)

// walkedKey is a key of the real store. Its item has only the name and the attributes.
type walkedKey struct {
	hash uint64
	item Item
}

// scratchWalk visits the keys of one keyspace, ordered by name or by the hash of the name.
type scratchWalk struct {
	f      *ScratchStore
	own    *space
	db     uint32
	byHash bool
	fn     func(hash uint64, it Item) bool

	batch []walkedKey // real keys that have been read but not visited yet
	size  int         // of the next batch
	done  bool        // the real store has no keys after the batch

	// The position at which the next batch begins.
	name []byte
	hash uint64
}

// walk calls fn with the live keys from a name or hash on, until fn returns false.
func (f *ScratchStore) walk(sp *space, byHash bool, name []byte, hash uint64, fn func(hash uint64, it Item) bool) {
	db, hasSource := f.Source(sp.id)
	if hasSource {
		f.RequireLock(db)
	}
	w := scratchWalk{f: f, own: sp, db: db, byHash: byHash, fn: fn, size: walkBatchMin, done: !hasSource, name: name, hash: hash}
	more := true
	w.ascend(sp, func(hash uint64, ref uint32) bool {
		c := f.Store.cell(ref)
		key := f.Store.key(c)
		more = w.visitReal(func(k *walkedKey) bool { return k.hash < hash || k.hash == hash && bytes.Compare(k.item.Key, key) < 0 })
		if more && c.live() {
			more = fn(hash, f.Store.item(ref, c))
		}
		return more
	})
	if more {
		w.visitReal(func(*walkedKey) bool { return true })
	}
}

// ascend visits the cells of a keyspace, starting at the walk's position. In a walk by name all
// hashes are 0.
func (w *scratchWalk) ascend(sp *space, fn func(hash uint64, ref uint32) bool) {
	if w.byHash {
		sp.table.ascend(w.hash, fn)
		return
	}
	sp.tree.ascend(w.name, func(ref uint32) bool { return fn(0, ref) })
}

// visitReal visits real keys as long as wanted returns true. It returns false if the walk should
// stop.
func (w *scratchWalk) visitReal(wanted func(*walkedKey) bool) bool {
	for {
		for len(w.batch) == 0 && !w.done {
			w.f.readReal(w.readBatch)
		}
		if len(w.batch) == 0 || !wanted(&w.batch[0]) {
			return true
		}
		k := &w.batch[0]
		if w.batch = w.batch[1:]; !w.fn(k.hash, k.item) {
			return false
		}
	}
}

func (w *scratchWalk) readBatch(real View) {
	sp := real.space(real.Keyspace(w.db))
	if w.done = true; sp == nil {
		return
	}
	own, passed, last := w.f.Store, 0, uint64(0)
	w.batch = make([]walkedKey, 0, w.size)
	w.ascend(sp, func(hash uint64, ref uint32) bool {
		if passed >= w.size && (!w.byHash || hash != last) { // equal hashes stay together
			w.name, w.hash, w.done = bytes.Clone(real.s.key(real.s.cell(ref))), hash, false
			return false
		}
		passed, last = passed+1, hash
		it, live := real.see(ref)
		if !live || w.own.table.find(&own.heap, own.hash.name(it.Key), it.Key) != 0 {
			return true
		}
		if w.f.o.OnImport(&it); w.f.allFieldsExpired(real, it) {
			it.Deadline, it.Lease = w.f.o.Now, 0
		}
		w.batch = append(w.batch, walkedKey{hash, Item{Attr: it.Attr, Key: bytes.Clone(it.Key)}})
		return true
	})
	w.size = min(2*w.size, walkBatchMax)
}

// countKeys is View.Len for a scratch store.
func (f *ScratchStore) countKeys(sp *space) int {
	n := sp.live - f.imported[sp.id]
	if db, ok := f.Source(sp.id); ok {
		f.RequireLock(db)
		f.readReal(func(real View) { n += real.Len(real.Keyspace(db)) })
	}
	return n
}

// databases adds each database that has keys in the real store to the scratch store.
func (f *ScratchStore) databases() {
	f.RequireLock(AllDatabases)
	f.readReal(func(real View) {
		for _, b := range real.Databases() {
			f.Store.ensureSpace(originalKeyspace(b.Database))
		}
	})
}
