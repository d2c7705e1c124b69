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
	keyHash uint64
	item    Item
}

// scratchWalk visits the keys of one keyspace, ordered by name or by the hash of the name.
type scratchWalk struct {
	scratch     *ScratchStore
	scratchKeys *keyspaceIndex
	db          uint32
	inHashOrder bool
	visit       func(resumeHash uint64, it Item) bool

	unvisitedRealKeys []walkedKey // real keys that have been read but not visited yet
	nextBatchSize     int         // of the next batch
	realKeysExhausted bool        // the real store has no keys after the batch

	// The position at which the next batch begins.
	resumeKey  []byte
	resumeHash uint64
}

// walk calls fn with the live keys from a name or hash on, until fn returns false.
func (ss *ScratchStore) walk(sp *keyspaceIndex, byHash bool, name []byte, hash uint64, fn func(hash uint64, it Item) bool) {
	db, hasSource := ss.Source(sp.id)
	if hasSource {
		ss.RequireLock(db)
	}
	w := scratchWalk{scratch: ss, scratchKeys: sp, db: db, inHashOrder: byHash, visit: fn, nextBatchSize: walkBatchMin,
		realKeysExhausted: !hasSource, resumeKey: name, resumeHash: hash}
	more := true
	w.ascend(sp, latest, func(hash uint64, ref uint32) bool {
		c := ss.Store.cell(ref)
		key := ss.Store.key(c)
		more = w.visitReal(func(k *walkedKey) bool {
			return k.keyHash < hash || k.keyHash == hash && bytes.Compare(k.item.Key, key) < 0
		})
		if more && c.live() {
			more = fn(hash, ss.Store.item(ref, c))
		}
		return more
	})
	if more {
		w.visitReal(func(*walkedKey) bool { return true })
	}
}

// ascend visits the cells that a view of a main revision may see, starting at the walk's position.
// In a walk by name all hashes are 0.
func (w *scratchWalk) ascend(sp *keyspaceIndex, main uint64, fn func(hash uint64, ref uint32) bool) {
	if w.inHashOrder {
		sp.ascendHashesAt(main, w.resumeHash, fn)
		return
	}
	sp.orderedKeys.ascendAt(main, w.resumeKey, func(ref uint32) bool { return fn(0, ref) })
}

// visitReal visits real keys as long as wanted returns true. It returns false if the walk should
// stop.
func (w *scratchWalk) visitReal(wanted func(*walkedKey) bool) bool {
	for {
		for len(w.unvisitedRealKeys) == 0 && !w.realKeysExhausted {
			w.scratch.readReal(w.readBatch)
		}
		if len(w.unvisitedRealKeys) == 0 || !wanted(&w.unvisitedRealKeys[0]) {
			return true
		}
		k := &w.unvisitedRealKeys[0]
		w.unvisitedRealKeys = w.unvisitedRealKeys[1:]
		if !w.visit(k.keyHash, k.item) {
			return false
		}
	}
}

func (w *scratchWalk) readBatch(real View) {
	sp := real.space(real.Keyspace(w.db))
	w.realKeysExhausted = true
	if sp == nil {
		return
	}
	own := w.scratch.Store
	passed := 0
	last := uint64(0)
	w.unvisitedRealKeys = make([]walkedKey, 0, w.nextBatchSize)
	w.ascend(sp, real.mainRev, func(hash uint64, ref uint32) bool {
		if passed >= w.nextBatchSize && (!w.inHashOrder || hash != last) { // equal hashes stay together
			w.resumeKey = bytes.Clone(real.store.key(real.store.cell(ref)))
			w.resumeHash = hash
			w.realKeysExhausted = false
			return false
		}
		passed, last = passed+1, hash
		it, live := real.see(ref)
		if !live || own.findCell(w.scratchKeys, own.keyHasher.name(it.Key), it.Key) != 0 {
			return true
		}
		if w.scratch.o.OnImport(&it); w.scratch.allFieldsExpired(real, it) {
			it.DeadlineMillis, it.LeaseID = w.scratch.o.NowMillis, 0
		}
		w.unvisitedRealKeys = append(w.unvisitedRealKeys, walkedKey{hash, Item{KeyAttrs: it.KeyAttrs, Key: bytes.Clone(it.Key)}})
		return true
	})
	w.nextBatchSize = min(2*w.nextBatchSize, walkBatchMax)
}

// OwnKeys returns the names that the scratch store has used in a keyspace, including deleted keys.
// They alias the store.
func (ss *ScratchStore) OwnKeys(ks KeyspaceID) (keys [][]byte) {
	if sp := ss.Store.View().space(ks); sp != nil {
		sp.orderedKeys.ascend(nil, func(ref uint32) bool {
			keys = append(keys, ss.Store.key(ss.Store.cell(ref)))
			return true
		})
	}
	return keys
}

// countKeys is View.Len for a scratch store.
func (ss *ScratchStore) countKeys(sp *keyspaceIndex) int {
	n := sp.liveKeyCount - ss.importedByKeyspace[sp.id]
	if db, ok := ss.Source(sp.id); ok {
		ss.RequireLock(db)
		ss.readReal(func(real View) { n += real.Len(real.Keyspace(db)) })
	}
	return n
}

// databases adds each database that has keys in the real store to the scratch store.
func (ss *ScratchStore) databases() {
	ss.RequireLock(AllDatabases)
	ss.readReal(func(real View) {
		for _, b := range real.Databases() {
			ss.Store.ensureSpace(originalKeyspace(b.Database))
		}
	})
}
