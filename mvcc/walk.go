package mvcc

import "bytes"

// KeyWalkCursor is a position in a walk over the keys of all databases, ordered by database and
// name. The zero value is the beginning.
type KeyWalkCursor struct {
	DB   uint32 `json:"db"`
	Key  []byte `json:"key"` // the next key to look at
	Done bool   `json:"done"`
}

// walkStep is how many names one step of a walk looks at, which takes well under a millisecond.
const walkStep = 1000

// Step continues a walk over the databases below a number. It calls fn with the live keys whose
// names are wanted. If fn returns false, the step ends, and the next one begins with the same key.
// The caller may release the lock between steps.
func (v View) Step(w *KeyWalkCursor, databases uint32, wanted func(key []byte) bool, fn func(*Item) bool) {
	for _, b := range v.Databases() {
		sp := v.space(b.Keyspace)
		if b.Database < w.DB || b.Database >= databases || sp == nil {
			continue
		}
		if b.Database > w.DB {
			w.DB, w.Key = b.Database, nil
		}
		var it Item
		left, goOn := walkStep, true
		sp.orderedKeys.ascendAt(v.mainRev, w.Key, func(ref uint32) bool {
			key, live := v.store.key(v.store.cell(ref)), false
			left--
			if left >= 0 && wanted(key) {
				it, live = v.see(ref)
			}
			if goOn = left >= 0 && (!live || fn(&it)); !goOn {
				w.Key = bytes.Clone(key)
			}
			return goOn
		})
		if goOn {
			w.DB, w.Key = w.DB+1, nil
		}
		return
	}
	w.Done = true
}
