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

// PartHash returns the hash of one part of the keys as of a revision: see mvcc.PartitionHasher. It
// is the same on every node, whatever was compacted. It locks the store for a few hundred keys or
// elements at a time. It returns mvcc.ErrCompacted if compaction passes the revision meanwhile, and
// mvcc.ErrStopped once stop is closed.
func (m *Machine) PartHash(rev uint64, part mvcc.KeyPartition, stop <-chan struct{}) (uint64, error) {
	w := partitionHashWalk{machine: m, rev: rev, partition: part}
	for {
		var done bool
		err := m.Guard("a content check", func() (err error) {
			done, err = w.step()
			return err
		})
		switch {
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

// partitionHashWalk is a PartHash in progress.
type partitionHashWalk struct {
	machine           *Machine
	rev               uint64
	partition         mvcc.KeyPartition
	storeAtStart      *openStore
	hasher            *mvcc.PartitionHasher
	allKeysVisited    bool // all keys were visited
	loadingColdValues bool // cold values are being read
}

// step keeps the store open, and locks it only while it reads memory.
func (w *partitionHashWalk) step() (done bool, err error) {
	w.machine.mu.RLock()
	defer w.machine.mu.RUnlock()
	h := w.machine.currentStore.Load()
	if h == nil || w.storeAtStart != nil && h != w.storeAtStart {
		return false, errClosed
	}
	w.storeAtStart = h
	if w.loadingColdValues {
		err = w.hasher.Load(coldStep)
	} else {
		w.allKeysVisited, err = w.scanStep(h.store)
	}
	if err != nil {
		return false, err
	}
	waiting := w.hasher.PendingLoads()
	w.loadingColdValues = waiting >= coldPendingMax || waiting > 0 && (w.loadingColdValues || w.allKeysVisited)
	return w.allKeysVisited && waiting == 0, nil
}

func (w *partitionHashWalk) scanStep(store *mvcc.Store) (done bool, err error) {
	store.RLock()
	defer store.RUnlock()
	if w.hasher == nil {
		if w.hasher, err = store.PartHasher(w.rev, w.partition); err != nil {
			return false, err
		}
	}
	return w.hasher.Step(partStep, store.Pause())
}
