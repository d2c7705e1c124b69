package keyspace

import (
	"bytes"
	"math"

	"github.com/redoubt-db/redoubt/mvcc"
)

// deletedPerRound is how many names a request without limits lists before it deletes them.
const deletedPerRound = mvcc.PrefetchMax

// DeleteKeys deletes keys with their events, and returns how many existed. It reads no string.
func (tx *Tx) DeleteKeys(keys [][]byte) (deleted int) {
	deleteAll := func() {
		for _, key := range keys {
			if tx.Delete(key) {
				tx.Notify(ClassGeneric, "del", key)
				deleted++
			}
		}
	}
	tx.ReserveKeys(len(keys))
	if f := tx.space.scratch; f != nil {
		f.OmitValues(deleteAll)
	} else {
		deleteAll()
	}
	return deleted
}

// DeletePrefix is DeleteKeys for all names that begin with a prefix, in order.
func (tx *Tx) DeletePrefix(prefix []byte) (deleted int) {
	tx.stepMeter.chargeBudgeted(2 * stepsPerSortedItem) // to find the prefix among all names
	if !tx.spills {                                     // a limit must be noticed before the work is done
		return tx.DeleteKeys(tx.keysToDelete(nil, prefix, prefix, math.MaxInt))
	}
	tx.storeTx.OffloadPrefix(tx.keyspace, prefix)
	var keys [][]byte
	for from := prefix; ; from = keys[len(keys)-1] {
		if keys = tx.keysToDelete(keys[:0], prefix, from, deletedPerRound); len(keys) == 0 {
			return deleted
		}
		tx.storeTx.View().PrefetchWrites(&tx.space.prefetcher, tx.keyspace, keys)
		deleted += tx.DeleteKeys(keys)
	}
}

// keysToDelete appends copies of at most limit names with a prefix, including those of expired
// keys. A bounded attempt fails as soon as they are too many to delete.
func (tx *Tx) keysToDelete(keys [][]byte, prefix, from []byte, limit int) [][]byte {
	var names byteArena
	tx.storeTx.View().Ascend(tx.keyspace, from, func(it mvcc.Item) bool {
		if !bytes.HasPrefix(it.Key, prefix) {
			return false
		}
		tx.stepMeter.chargeWalk(1)
		if !tx.space.Foreign(tx.db, it.Key) {
			keys = append(keys, names.copy(it.Key))
			tx.ExpectChanges(len(keys))
		}
		return len(keys) < limit
	})
	return keys
}
