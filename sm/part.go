package sm

import (
	"github.com/redoubt-db/redoubt/mvcc"
)

// partStep is how many keys are hashed before the store's lock is released for apply.
const partStep = 200

// Cold values are read once coldPendingMax of them are pending, coldStep at a time. They are read
// in the order in which they are stored: in any other order each one costs a block read. The names
// of coldPendingMax values take 16 MB.
const (
	coldPendingMax = 1 << 16
	coldStep       = 1 << 12
)

// PartHash returns the hash of one part of the keys as of a revision: see mvcc.PartHasher. It is
// the same on every node, whatever was compacted. It locks the store for a few hundred keys or
// elements at a time. It returns mvcc.ErrCompacted if compaction passes the revision meanwhile, and
// mvcc.ErrStopped once stop is closed.
func (m *Machine) PartHash(rev uint64, part mvcc.Part, stop <-chan struct{}) (uint64, error) {
	w := partWalk{m: m, rev: rev, part: part}
	for {
		switch done, err := w.step(); {
		case err != nil:
			return 0, err
		case done:
			return w.hasher.Sum(), nil
		}
		select {
		case <-stop:
			return 0, mvcc.ErrStopped
		default:
		}
	}
}

// partWalk is a PartHash in progress.
type partWalk struct {
	m       *Machine
	rev     uint64
	part    mvcc.Part
	opened  *openStore
	hasher  *mvcc.PartHasher
	scanned bool // all keys were visited
	loading bool // cold values are being read
}

// step keeps the store open, and locks it only while it reads memory.
func (w *partWalk) step() (done bool, err error) {
	w.m.mu.RLock()
	defer w.m.mu.RUnlock()
	h := w.m.opened.Load()
	if h == nil || w.opened != nil && h != w.opened {
		return false, errClosed
	}
	w.opened = h
	if w.loading {
		err = w.hasher.Load(coldStep)
	} else {
		w.scanned, err = w.scanStep(h.store)
	}
	if err != nil {
		return false, err
	}
	waiting := w.hasher.PendingLoads()
	w.loading = waiting >= coldPendingMax || waiting > 0 && (w.loading || w.scanned)
	return w.scanned && waiting == 0, nil
}

func (w *partWalk) scanStep(store *mvcc.Store) (done bool, err error) {
	store.RLock()
	defer store.RUnlock()
	if w.hasher == nil {
		if w.hasher, err = store.PartHasher(w.rev, w.part); err != nil {
			return false, err
		}
	}
	return w.hasher.Step(partStep, store.Pause())
}
