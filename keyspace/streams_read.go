package keyspace

import (
	"bytes"
	"math"

	"github.com/redoubt-db/redoubt/mvcc"
)

// StreamReader is the content of a stream, as a view or a request sees it. Its results are valid
// as long as that is.
type StreamReader struct {
	collection mvcc.Collection
	tx         *Tx   // loads cold values in a request
	view       *View // loads cold values in a view

	cachedFieldListID int // the shape whose names are in cachedFieldNames
	cachedFieldNames  [][]byte
}

// Stream returns the stream at key; false if there is none, and ErrWrongType if it is of another
// type. It counts as an access to the key.
func (v *View) Stream(key []byte) (s StreamReader, ok bool, err error) {
	c, ok, err := v.Elements(key, mvcc.Stream)
	if !ok {
		return s, false, err
	}
	return v.streamContent(&c), true, nil
}

func (v *View) streamContent(c *mvcc.Collection) StreamReader {
	return StreamReader{collection: *c, view: v}
}

// value returns the value of an entry.
func (c *StreamReader) value(e *mvcc.Element) []byte {
	switch {
	case e.ColdValueLen == 0:
		return e.Value
	case c.tx != nil:
		return c.tx.ElementValue(e)
	}
	return c.view.ElementValue(&c.collection, e)
}

// work returns the meter of the request or view.
func (c *StreamReader) work() stepMeter {
	switch {
	case c.tx != nil:
		return c.tx.stepMeter
	case c.view != nil:
		return c.view.stepMeter
	}
	return stepMeter{}
}

// chargeEntry charges for an entry of a reply. Members that build no reply must charge the same.
func (c *StreamReader) chargeEntry(e *mvcc.Element) {
	c.work().chargeBudgeted(stepsPerLookup + e.Len()/bytesCopiedPerStep)
}

// Len returns the number of entries.
func (c *StreamReader) Len() int { return c.collection.Len() }

// MetaLen returns the number of meta elements, which is the length of a scan over them.
func (c *StreamReader) MetaLen() int { return c.collection.StreamMeta.Len() }

func (c *StreamReader) head() (h streamHeader) {
	if e, ok := c.collection.StreamMeta.Find(metaHead, nil); ok {
		h.decode(e.Value)
	}
	return h
}

// rank returns how many entries come before an id.
func (c *StreamReader) rank(id StreamID) int {
	at := id.position()
	n, _ := c.collection.Rank(at.OrderKey, at.Name)
	return n
}

// Has reports whether there is an entry with that id.
func (c *StreamReader) Has(id StreamID) bool {
	c.work().chargeBudgeted(2 * stepsPerLookup)
	at := id.position()
	_, ok := c.collection.Find(at.OrderKey, at.Name)
	return ok
}

// idAt returns the id of the entry with a rank; zero if there is none.
func (c *StreamReader) idAt(rank int) StreamID {
	e, ok := c.collection.At(rank)
	if !ok {
		return StreamID{}
	}
	return entryID(&e)
}

// LastID returns the greatest id that the stream ever had.
func (c *StreamReader) LastID() StreamID {
	last, h := c.idAt(c.Len()-1), c.head()
	if h.lastID.Compare(last) > 0 {
		return h.lastID
	}
	return last
}

// FirstID returns the id of the first entry; zero if there is none.
func (c *StreamReader) FirstID() StreamID { return c.idAt(0) }

// NewestID returns the id of the last entry that exists; zero if there is none.
func (c *StreamReader) NewestID() StreamID { return c.idAt(c.Len() - 1) }

// Added returns how many entries were ever added.
func (c *StreamReader) Added() uint64 {
	h := c.head()
	return h.removedCount + uint64(c.Len())
}

// MaxDeletedID returns the greatest id that was deleted, except by trimming.
func (c *StreamReader) MaxDeletedID() StreamID {
	h := c.head()
	return h.maxDeletedID
}

// CountBetween returns how many entries there are from one id to another, both included.
func (c *StreamReader) CountBetween(from, to StreamID) int {
	n := c.Len()
	if next, ok := to.Next(); ok {
		n = c.rank(next)
	}
	return max(n-c.rank(from), 0)
}

// Range calls fn with at most count entries from one ID to another, both included. If reverse is
// true, it starts with the last one. The entry is the same object each time.
func (c *StreamReader) Range(from, to StreamID, count int, reverse bool, fn func(*StreamEntry)) {
	n := min(c.CountBetween(from, to), count)
	if n == 0 {
		return
	}
	var entry StreamEntry
	each := func(e *mvcc.Element) bool {
		c.chargeEntry(e)
		c.decodeEntry(e, &entry)
		fn(&entry)
		n--
		return n > 0
	}
	first := c.rank(from)
	if reverse {
		c.collection.Descend(first+c.CountBetween(from, to)-1, each)
	} else {
		c.collection.Ascend(first, each)
	}
}

// After returns the rank of the first entry after an ID, and the number of entries from there to
// the end.
func (c *StreamReader) After(id StreamID) (rank, n int) {
	next, ok := id.Next()
	if !ok {
		return 0, 0
	}
	rank = c.rank(next)
	return rank, c.Len() - rank
}

// IDs calls fn with the ids of n entries, beginning with the one of a rank. There must be that
// many.
func (c *StreamReader) IDs(rank, n int, fn func(StreamID)) {
	if n == 0 {
		return
	}
	c.collection.Ascend(rank, func(e *mvcc.Element) bool {
		c.chargeEntry(e)
		fn(entryID(e))
		n--
		return n > 0
	})
}

// EntriesFrom calls fn with n entries, beginning with the one of a rank. There must be that many.
// The entry is the same object each time.
func (c *StreamReader) EntriesFrom(rank, n int, fn func(*StreamEntry)) {
	if n == 0 {
		return
	}
	var entry StreamEntry
	c.collection.Ascend(rank, func(e *mvcc.Element) bool {
		c.chargeEntry(e)
		c.decodeEntry(e, &entry)
		fn(&entry)
		n--
		return n > 0
	})
}

// ReadEntry reads the entry with an id; false if there is none. If into is nil, it only counts the
// steps.
func (c *StreamReader) ReadEntry(id StreamID, into *StreamEntry) bool {
	at := id.position()
	e, ok := c.collection.Find(at.OrderKey, at.Name)
	c.work().chargeBudgeted(stepsPerSortedItem)
	if c.chargeEntry(&e); ok && into != nil {
		c.decodeEntry(&e, into)
	}
	return ok
}

// eachMeta calls fn with the meta elements with that major whose names start with prefix, starting
// at the name from, until fn returns false. fn gets the names without the prefix.
func (c *StreamReader) eachMeta(major uint64, prefix, from []byte, fn func(name []byte, e *mvcc.Element) bool) {
	rank, _ := c.collection.StreamMeta.Rank(major, append(prefix[:len(prefix):len(prefix)], from...))
	c.collection.StreamMeta.Ascend(rank, func(e *mvcc.Element) bool {
		c.work().chargeBudgeted(stepsPerLookup + len(e.Name)/bytesPerStep)
		return e.OrderKey == major && bytes.HasPrefix(e.Name, prefix) && fn(e.Name[len(prefix):], e)
	})
}

// countMeta returns the number of meta elements with that major whose names start with prefix.
func (c *StreamReader) countMeta(major uint64, prefix []byte) int {
	from, _ := c.collection.StreamMeta.Rank(major, prefix)
	to := c.collection.StreamMeta.Len()
	if upper := bytes.Clone(prefix); len(upper) > 0 {
		for i := len(upper) - 1; i >= 0; i-- {
			if upper[i]++; upper[i] != 0 {
				to, _ = c.collection.StreamMeta.Rank(major, upper[:i+1])
				return to - from
			}
		}
	}
	if major < math.MaxUint64 {
		to, _ = c.collection.StreamMeta.Rank(major+1, nil)
	}
	return to - from
}
