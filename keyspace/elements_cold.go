package keyspace

import "github.com/redoubt-db/redoubt/mvcc"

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

// coldValues caches the element values that a request has read from disk, by the revisions of their
// records.
type coldValues struct {
	byRecord map[mvcc.Revision][]byte
	bytes    int
}

// coldValue returns the value of a cold element. It calls load unless the value is cached. The
// caller must not modify the value.
func (b *Budget) coldValue(e *mvcc.Element, load func(*mvcc.Element) ([]byte, error)) []byte {
	record := mvcc.Revision{Main: e.Main, Sub: e.Sub}
	caches := b != nil && b.commands >= coldCacheFromCommand
	if caches && b.coldCache == nil {
		b.coldCache = &coldValues{byRecord: map[mvcc.Revision][]byte{}}
	}
	if caches {
		if value, ok := b.coldCache.byRecord[record]; ok {
			return value
		}
	}
	value, err := load(e)
	if err != nil {
		panic(&DiskError{err})
	}
	if size := len(value) + coldOverhead; caches && b.coldCache.bytes+size <= coldBytesMax {
		b.coldCache.byRecord[record], b.coldCache.bytes = value[:len(value):len(value)], b.coldCache.bytes+size
	}
	return value
}

// chargeColdLoad charges a disk read for a value of that length, if n such values would not fit the
// cache. The steps that the collection adds to the budget pay for two searches.
func (b *Budget) chargeColdLoad(n, bytes int) {
	if n > coldBytesMax/(bytes+coldOverhead) {
		b.spend(stepsPerDiskRecord)
	}
}
