package keyspace

import "github.com/redoubt-db/redoubt/mvcc"

// Reading an element from disk takes some hundred steps. A write cannot be charged for that, since members differ in what they have in
// memory. So a request of several commands keeps the values that it has read, and a script that searches one list for ever reads it once.
const (
	coldBytesMax  = 32 << 20 // that a request keeps
	coldOverhead  = 100      // bytes that a kept value takes in addition to its own
	coldLeast     = 64       // shorter values are never on disk only
	coldCommandAt = 3        // earlier commands of a request keep nothing, since most requests end with them
)

// coldValues are the values of elements that a request has read from disk, by the revisions of their records.
type coldValues struct {
	byRecord map[mvcc.Revision][]byte
	bytes    int
}

// coldValue returns the value of a cold element. It calls load unless the request has kept the value. The caller must not change it.
func (b *Budget) coldValue(e *mvcc.Element, load func(*mvcc.Element) ([]byte, error)) []byte {
	record := mvcc.Revision{Main: e.Main, Sub: e.Sub}
	keeps := b != nil && b.commands >= coldCommandAt
	if keeps && b.cold == nil {
		b.cold = &coldValues{byRecord: map[mvcc.Revision][]byte{}}
	}
	if keeps {
		if value, ok := b.cold.byRecord[record]; ok {
			return value
		}
	}
	value, err := load(e)
	if err != nil {
		panic(&DiskError{err})
	}
	if size := len(value) + coldOverhead; keeps && b.cold.bytes+size <= coldBytesMax {
		b.cold.byRecord[record], b.cold.bytes = value[:len(value):len(value)], b.cold.bytes+size
	}
	return value
}

// mayLoad counts a value of that length as read from disk, if a collection of n such values is more than a request keeps. The steps that
// the collection adds to the budget pay for two searches.
func (b *Budget) mayLoad(n, bytes int) {
	if n > coldBytesMax/(bytes+coldOverhead) {
		b.spend(stepsOfRecord)
	}
}
