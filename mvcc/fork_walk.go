package mvcc

import "bytes"

// A fork has only the keys that its request has used. A walk over a database, for KEYS or SCAN,
// merges them with the keys of the real store, and takes none. The fork's own cell hides the real
// key of that name, also if it is a tombstone.

// A walk reads the real store in batches, each under one hold of the lock. They double in size, so
// that a SCAN with a small count reads little.
const (
	walkBatchMin = 16
	walkBatchMax = 1024
)

// walkedKey is a key of the real store. Its item has only the name and the attributes.
type walkedKey struct {
	hash uint64
	item Item
}

// forkWalk passes the keys of one keyspace, by name or by the hash of the name.
type forkWalk struct {
	f      *Fork
	own    *space
	db     uint32
	byHash bool
	fn     func(hash uint64, it Item) bool

	batch []walkedKey // real keys that were read and not passed yet
	size  int         // of the next batch
	done  bool        // the real store has no keys after the batch

	// The position at which the next batch begins.
	name []byte
	hash uint64
}

// walk calls fn with the live keys from a name or hash on, until fn returns false.
func (f *Fork) walk(sp *space, byHash bool, name []byte, hash uint64, fn func(hash uint64, it Item) bool) {
	db, hasSource := f.Source(sp.id)
	if hasSource {
		f.RequireLock(db)
	}
	w := forkWalk{f: f, own: sp, db: db, byHash: byHash, fn: fn, size: walkBatchMin, done: !hasSource, name: name, hash: hash}
	more := true
	w.ascend(sp, func(hash uint64, ref uint32) bool {
		c := f.Store.cell(ref)
		key := f.Store.key(c)
		more = w.passReal(func(k *walkedKey) bool { return k.hash < hash || k.hash == hash && bytes.Compare(k.item.Key, key) < 0 })
		if more && c.live() {
			more = fn(hash, f.Store.item(ref, c))
		}
		return more
	})
	if more {
		w.passReal(func(*walkedKey) bool { return true })
	}
}

// ascend passes the cells of a keyspace from the walk's position on. In a walk by name all hashes
// are 0.
func (w *forkWalk) ascend(sp *space, fn func(hash uint64, ref uint32) bool) {
	if w.byHash {
		sp.table.ascend(w.hash, fn)
		return
	}
	sp.tree.ascend(w.name, func(ref uint32) bool { return fn(0, ref) })
}

// passReal passes real keys as long as they are wanted. It returns false if the walk is to end.
func (w *forkWalk) passReal(wanted func(*walkedKey) bool) bool {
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

func (w *forkWalk) readBatch(real View) {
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
		if w.f.o.Taking(&it); w.f.allFieldsDue(real, it) {
			it.Deadline, it.Lease = w.f.o.Now, 0
		}
		w.batch = append(w.batch, walkedKey{hash, Item{Attr: it.Attr, Key: bytes.Clone(it.Key)}})
		return true
	})
	w.size = min(2*w.size, walkBatchMax)
}

// countKeys is View.Len on a fork.
func (f *Fork) countKeys(sp *space) int {
	n := sp.live - f.taken[sp.id]
	if db, ok := f.Source(sp.id); ok {
		f.RequireLock(db)
		f.readReal(func(real View) { n += real.Len(real.Keyspace(db)) })
	}
	return n
}

// databases makes the fork know each database that has keys in the real store.
func (f *Fork) databases() {
	f.RequireLock(AllDatabases)
	f.readReal(func(real View) {
		for _, b := range real.Databases() {
			f.Store.use(original(b.Database))
		}
	})
}
