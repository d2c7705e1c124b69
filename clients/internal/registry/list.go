package registry

import (
	"maps"
	"slices"
	"sync"
	"sync/atomic"
)

// List holds sessions of all loops. S is the type of a session, which this package does not look
// into.
type List[S any] struct {
	mu           sync.Mutex
	sessionsByID map[uint64]S
	count        atomic.Int64
}

func (c *List[S]) Add(id uint64, s S) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.sessionsByID == nil {
		c.sessionsByID = map[uint64]S{}
	}
	c.sessionsByID[id] = s
	c.count.Store(int64(len(c.sessionsByID)))
}

func (c *List[S]) Remove(id uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.sessionsByID, id)
	c.count.Store(int64(len(c.sessionsByID)))
}

func (c *List[S]) Len() int { return int(c.count.Load()) }

// All returns the sessions in the order of their ids. If a session belongs to another loop, the
// caller may read only its Info. A function posted to that loop may read the rest.
func (c *List[S]) All() []S {
	c.mu.Lock()
	defer c.mu.Unlock()
	list := make([]S, 0, len(c.sessionsByID))
	for _, id := range slices.Sorted(maps.Keys(c.sessionsByID)) {
		list = append(list, c.sessionsByID[id])
	}
	return list
}

// IDs returns the set of all clients' ids.
func (c *List[S]) IDs() map[uint64]bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	ids := make(map[uint64]bool, len(c.sessionsByID))
	for id := range c.sessionsByID {
		ids[id] = true
	}
	return ids
}

func (c *List[S]) Find(id uint64) S {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.sessionsByID[id]
}
