package keyspace

import (
	"bytes"
	"math"

	"github.com/redoubt-db/redoubt/mvcc"
)

// StreamContent is the content of a stream, as a view or a request sees it. Its results are valid as long as that is.
type StreamContent struct {
	c    mvcc.Collection
	tx   *Tx   // reads values from disk, in a request,
	view *View // or in a view

	known int // the shape whose names are in the field names
	names [][]byte
}

// Stream returns the stream at key; false if there is none, and ErrWrongType if it is of another type. It counts as a use of the key.
func (v *View) Stream(key []byte) (s StreamContent, ok bool, err error) {
	c, ok, err := v.Elements(key, mvcc.Stream)
	if !ok {
		return s, false, err
	}
	return v.streamContent(&c), true, nil
}

func (v *View) streamContent(c *mvcc.Collection) StreamContent {
	return StreamContent{c: *c, view: v}
}

// value returns the value of an entry.
func (c *StreamContent) value(e *mvcc.Element) []byte {
	switch {
	case e.Cold == 0:
		return e.Value
	case c.tx != nil:
		return c.tx.ElementValue(e)
	}
	return c.view.ElementValue(&c.c, e)
}

// work returns the meter of the request or view.
func (c *StreamContent) work() meter {
	switch {
	case c.tx != nil:
		return c.tx.work
	case c.view != nil:
		return c.view.work
	}
	return meter{}
}

// delivers counts an entry of a reply. Members that make no reply must count the same.
func (c *StreamContent) delivers(e *mvcc.Element) {
	c.work().more(stepsOfLookup + e.Len()/bytesCopiedOfStep)
}

// Len returns the number of entries.
func (c *StreamContent) Len() int { return c.c.Len() }

// Size returns the number of elements on the side, which is how long a walk over them is.
func (c *StreamContent) Size() int { return c.c.Side.Len() }

func (c *StreamContent) head() (h streamHead) {
	if e, ok := c.c.Side.Find(sideHead, nil); ok {
		h.decode(e.Value)
	}
	return h
}

// rank returns how many entries come before an id.
func (c *StreamContent) rank(id StreamID) int {
	at := id.place()
	n, _ := c.c.Rank(at.Major, at.Name)
	return n
}

// Has reports whether there is an entry with that id.
func (c *StreamContent) Has(id StreamID) bool {
	c.work().more(2 * stepsOfLookup)
	at := id.place()
	_, ok := c.c.Find(at.Major, at.Name)
	return ok
}

// edge returns the id of the entry with a rank; zero if there is none.
func (c *StreamContent) edge(rank int) StreamID {
	e, ok := c.c.At(rank)
	if !ok {
		return StreamID{}
	}
	return entryID(&e)
}

// LastID returns the greatest id that the stream ever had.
func (c *StreamContent) LastID() StreamID {
	last, h := c.edge(c.Len()-1), c.head()
	if h.last.Compare(last) > 0 {
		return h.last
	}
	return last
}

// FirstID returns the id of the first entry; zero if there is none.
func (c *StreamContent) FirstID() StreamID { return c.edge(0) }

// NewestID returns the id of the last entry that exists; zero if there is none.
func (c *StreamContent) NewestID() StreamID { return c.edge(c.Len() - 1) }

// Added returns how many entries were ever added.
func (c *StreamContent) Added() uint64 {
	h := c.head()
	return h.removed + uint64(c.Len())
}

// Deleted returns the greatest id that was deleted, except by trimming.
func (c *StreamContent) Deleted() StreamID {
	h := c.head()
	return h.deleted
}

// Between returns how many entries there are from one id to another, both included.
func (c *StreamContent) Between(from, to StreamID) int {
	n := c.Len()
	if next, ok := to.Next(); ok {
		n = c.rank(next)
	}
	return max(n-c.rank(from), 0)
}

// Range calls fn with at most count entries from one id to another, both included. If down is true, it begins with the last one. The entry is
// the same object each time.
func (c *StreamContent) Range(from, to StreamID, count int, down bool, fn func(*StreamEntry)) {
	n := min(c.Between(from, to), count)
	if n == 0 {
		return
	}
	var entry StreamEntry
	each := func(e *mvcc.Element) bool {
		c.delivers(e)
		c.entry(e, &entry)
		fn(&entry)
		n--
		return n > 0
	}
	first := c.rank(from)
	if down {
		c.c.Descend(first+c.Between(from, to)-1, each)
	} else {
		c.c.Ascend(first, each)
	}
}

// Behind returns the rank of the first entry behind an id, and how many entries there are from there on.
func (c *StreamContent) Behind(id StreamID) (rank, n int) {
	next, ok := id.Next()
	if !ok {
		return 0, 0
	}
	rank = c.rank(next)
	return rank, c.Len() - rank
}

// IDs calls fn with the ids of n entries, beginning with the one of a rank. There must be that many.
func (c *StreamContent) IDs(rank, n int, fn func(StreamID)) {
	if n == 0 {
		return
	}
	c.c.Ascend(rank, func(e *mvcc.Element) bool {
		c.delivers(e)
		fn(entryID(e))
		n--
		return n > 0
	})
}

// From calls fn with n entries, beginning with the one of a rank. There must be that many. The entry is the same object each time.
func (c *StreamContent) From(rank, n int, fn func(*StreamEntry)) {
	if n == 0 {
		return
	}
	var entry StreamEntry
	c.c.Ascend(rank, func(e *mvcc.Element) bool {
		c.delivers(e)
		c.entry(e, &entry)
		fn(&entry)
		n--
		return n > 0
	})
}

// One reads the entry with an id; false if there is none. If into is nil, it only counts the steps.
func (c *StreamContent) One(id StreamID, into *StreamEntry) bool {
	at := id.place()
	e, ok := c.c.Find(at.Major, at.Name)
	c.work().more(stepsOfSort)
	if c.delivers(&e); ok && into != nil {
		c.entry(&e, into)
	}
	return ok
}

// sides calls fn with the elements on the side that have a major and whose names begin with prefix, from a name on, until fn returns false. fn
// gets the names without the prefix.
func (c *StreamContent) sides(major uint64, prefix, from []byte, fn func(name []byte, e *mvcc.Element) bool) {
	rank, _ := c.c.Side.Rank(major, append(prefix[:len(prefix):len(prefix)], from...))
	c.c.Side.Ascend(rank, func(e *mvcc.Element) bool {
		c.work().more(stepsOfLookup + len(e.Name)/bytesOfStep)
		return e.Major == major && bytes.HasPrefix(e.Name, prefix) && fn(e.Name[len(prefix):], e)
	})
}

// sideCount returns how many such elements there are.
func (c *StreamContent) sideCount(major uint64, prefix []byte) int {
	from, _ := c.c.Side.Rank(major, prefix)
	to := c.c.Side.Len()
	if behind := bytes.Clone(prefix); len(behind) > 0 {
		for i := len(behind) - 1; i >= 0; i-- {
			if behind[i]++; behind[i] != 0 {
				to, _ = c.c.Side.Rank(major, behind[:i+1])
				return to - from
			}
		}
	}
	if major < math.MaxUint64 {
		to, _ = c.c.Side.Rank(major+1, nil)
	}
	return to - from
}
