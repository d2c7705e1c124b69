package clients

import (
	"slices"
	"sync"
	"sync/atomic"
)

// clientList holds every session of the node. Any goroutine may use it.
type clientList struct {
	mu    sync.Mutex
	byID  map[uint64]*Session
	count atomic.Int64
}

func (c *clientList) add(s *Session) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.byID == nil {
		c.byID = map[uint64]*Session{}
	}
	c.byID[s.info.id] = s
	c.count.Store(int64(len(c.byID)))
}

func (c *clientList) remove(s *Session) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.byID, s.info.id)
	c.count.Store(int64(len(c.byID)))
}

func (c *clientList) len() int { return int(c.count.Load()) }

// all returns the sessions in the order of their ids. If a session belongs to another loop, the
// caller may read only its info. A function posted to that loop may read the rest.
func (c *clientList) all() []*Session {
	c.mu.Lock()
	defer c.mu.Unlock()
	list := make([]*Session, 0, len(c.byID))
	for _, s := range c.byID {
		list = append(list, s)
	}
	slices.SortFunc(list, func(a, b *Session) int { return int(int64(a.info.id) - int64(b.info.id)) })
	return list
}

// ids returns the set of all clients' ids.
func (c *clientList) ids() map[uint64]bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	ids := make(map[uint64]bool, len(c.byID))
	for id := range c.byID {
		ids[id] = true
	}
	return ids
}

func (c *clientList) find(id uint64) *Session {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.byID[id]
}

func (c *clientList) largestBuffers() (input, output int64) {
	for _, s := range c.all() {
		input, output = max(input, s.info.queryBytes.Load()), max(output, s.info.outputBytes.Load())
	}
	return input, output
}
