package search

import (
	"maps"
	"math"
	"slices"
	"sync"
	"time"
)

// Limits of the cursors of one node.
const (
	cursorsMax     = 1024
	cursorBytesMax = 128 << 20 // of the rows of all cursors

	pageRowsDefault = 1000            // as in Redis
	cursorIdleMax   = 5 * time.Minute // also the default, as in Redis
)

// Paging is the options of WITHCURSOR.
type Paging struct {
	rows int
	idle time.Duration
}

func parsePaging(a *arguments) Paging {
	p := Paging{pageRowsDefault, cursorIdleMax}
	for {
		switch {
		case a.accept("COUNT"):
			p.rows = a.integer("COUNT", 1, math.MaxInt)
		case a.accept("MAXIDLE"):
			p.idle = time.Duration(min(a.integer("MAXIDLE", 1, math.MaxInt), int(cursorIdleMax.Milliseconds()))) * time.Millisecond
		default:
			return p
		}
	}
}

// Cursors keeps the rows of aggregations that clients have not read yet. All rows are computed at
// the start, so the pages of a cursor show one revision. Any goroutine may use Cursors.
type Cursors struct {
	Now    func() time.Duration // a monotonic clock
	Random func() uint64        // for ids, so that no node or later run takes an id for one of its own

	mu    sync.Mutex
	open  map[int64]*cursor
	bytes int
}

type cursor struct {
	Paging
	index    *Index
	rest     [][]Property
	bytes    int
	deadline time.Duration
}

// Open returns the first page of rows, and the id of a cursor for the rest, or 0 if nothing
// remains. If there is no space for another cursor, the page has all rows.
func (c *Cursors) Open(x *Index, p Paging, rows [][]Property) (page [][]Property, id int64) {
	if len(rows) <= p.rows {
		return rows, 0
	}
	page, rest := rows[:p.rows], slices.Clone(rows[p.rows:])
	bytes := hitBytes + len(x.Name)
	for _, prefix := range x.Prefixes {
		bytes += sliceBytes + len(prefix)
	}
	for _, r := range rest {
		bytes += sliceBytes
		for _, property := range r {
			bytes += 16 + len(property.Name) + property.size()
		}
	}
	if id = c.add(&cursor{Paging: p, index: &Index{Name: x.Name, Prefixes: x.Prefixes}, rest: rest, bytes: bytes}); id == 0 {
		return rows, 0
	}
	for i := range rest { // only what was counted may stay in memory; no client knows the id yet
		rest[i] = slices.Clone(rest[i])
		for j := range rest[i] {
			rest[i][j].detach()
		}
	}
	return page, id
}

// add returns the id of a new cursor, or 0 if there is no space for it.
func (c *Cursors) add(cur *cursor) (id int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.open) == cursorsMax || c.bytes+cur.bytes > cursorBytesMax {
		return 0
	}
	for id == 0 || c.open[id] != nil {
		id = int64(c.Random() >> 11) // JavaScript's numbers have 53 bits
	}
	if c.open == nil {
		c.open = map[int64]*cursor{}
	}
	cur.deadline = c.Now() + cur.idle
	c.open[id], c.bytes = cur, c.bytes+cur.bytes
	return id
}

// Index returns the name and the prefixes of the index with which a cursor was opened, or nil if
// there is no such cursor.
func (c *Cursors) Index(id int64) *Index {
	c.mu.Lock()
	defer c.mu.Unlock()
	if cur := c.find(id); cur != nil {
		return cur.index
	}
	return nil
}

func (c *Cursors) find(id int64) *cursor {
	if cur := c.open[id]; cur != nil && c.Now() < cur.deadline {
		return cur
	}
	return nil
}

// Read returns the next page, and the id again, or 0 after the last page. A count other than 0 is
// the size of this and later pages. ok is false if there is no such cursor.
func (c *Cursors) Read(id int64, count int) (page [][]Property, next int64, ok bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	cur := c.find(id)
	if cur == nil {
		return nil, 0, false
	}
	if count > 0 {
		cur.rows = count
	}
	n := min(cur.rows, len(cur.rest))
	page = cur.rest[:n]
	cur.rest = cur.rest[n:]
	cur.deadline = c.Now() + cur.idle
	if len(cur.rest) > 0 {
		return page, id, true
	}
	c.remove(id)
	return page, 0, true
}

// Close removes a cursor, if it exists.
func (c *Cursors) Close(id int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.remove(id)
}

func (c *Cursors) remove(id int64) {
	if cur := c.open[id]; cur != nil {
		c.bytes -= cur.bytes
		delete(c.open, id)
	}
}

// Expire frees the cursors that have been idle for too long.
func (c *Cursors) Expire() {
	c.mu.Lock()
	defer c.mu.Unlock()
	maps.DeleteFunc(c.open, func(id int64, cur *cursor) bool {
		expired := c.find(id) == nil
		if expired {
			c.bytes -= cur.bytes
		}
		return expired
	})
}
