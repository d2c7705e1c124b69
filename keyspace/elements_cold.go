package keyspace

import (
	"bytes"

	"github.com/redoubt-db/redoubt/mvcc"
)

// Reading an element from disk costs a few hundred steps. A write cannot be charged for that,
// because members differ in what they have in memory. Instead, a request with several commands
// caches the values that it has read, so a script that searches one list repeatedly reads it only
// once.
const (
	coldBytesMax         = 32 << 20 // size of one request's cache
	coldOverhead         = 100      // bytes that a cached value takes in addition to its length
	coldValueMin         = 64       // shorter values always stay in memory
	coldCacheFromCommand = 3        // earlier commands cache nothing, because most requests have no more commands than that
)

// coldValueCache caches the element values that a request has read from disk, by the revisions of
// their records.
type coldValueCache struct {
	valuesByRecordRev map[mvcc.Revision][]byte
	cachedBytes       int
}

// coldValue returns the value of a cold element. It calls load unless the value is cached. The
// caller must not modify the value.
func (b *StepBudget) coldValue(e *mvcc.Element, load func(*mvcc.Element) ([]byte, error)) []byte {
	record := mvcc.Revision{Main: e.RevMain, Sub: e.RevSub}
	caches := b != nil && b.commandsStarted >= coldCacheFromCommand
	if caches && b.coldValueCache == nil {
		b.coldValueCache = &coldValueCache{valuesByRecordRev: map[mvcc.Revision][]byte{}}
	}
	if caches {
		if value, ok := b.coldValueCache.valuesByRecordRev[record]; ok {
			return value
		}
	}
	value, err := load(e)
	if err != nil {
		panic(&DiskError{Err: err})
	}
	if size := len(value) + coldOverhead; caches && b.coldValueCache.cachedBytes+size <= coldBytesMax {
		b.coldValueCache.valuesByRecordRev[record], b.coldValueCache.cachedBytes = value[:len(value):len(value)],
			b.coldValueCache.cachedBytes+size
	}
	return value
}

// loadElement returns the value of a cold element, and adds it to Loaded. The store ignores it if
// the element is not that of the key which was accessed last.
func (v *View) loadElement(c *mvcc.Collection, e *mvcc.Element) []byte {
	value := v.stepMeter.budget.coldValue(e, c.Load)
	if len(value) < mvcc.LongString && v.loadedFromDisk.accepts(&mvcc.Item{KeyHandle: v.lastAccessedKey, ValueLen: len(value)}) {
		v.loadedFromDisk = append(v.loadedFromDisk, mvcc.LoadedValue{
			KeyHandle: v.lastAccessedKey, ModRev: mvcc.Revision{Main: e.RevMain, Sub: e.RevSub}, Value: value,
			IsElement: true, OrderKey: e.OrderKey, ElementName: bytes.Clone(e.Name),
		})
	}
	return value
}

// chargeColdLoad charges a disk read for a value of that length, if n such values would not fit the
// cache. The steps that the collection adds to the budget pay for two searches.
func (b *StepBudget) chargeColdLoad(n, bytes int) {
	if n > coldBytesMax/(bytes+coldOverhead) {
		b.spend(stepsPerDiskRecord)
	}
}
