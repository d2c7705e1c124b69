package clients

import (
	"slices"
	"sync"
	"sync/atomic"
)

// clientList holds sessions of all loops. Any goroutine may use it.
type clientList struct {
	mu           sync.Mutex
	sessionsByID map[uint64]*Session
	count        atomic.Int64
}

func (c *clientList) add(s *Session) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.sessionsByID == nil {
		c.sessionsByID = map[uint64]*Session{}
	}
	c.sessionsByID[s.info.id] = s
	c.count.Store(int64(len(c.sessionsByID)))
}

func (c *clientList) remove(s *Session) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.sessionsByID, s.info.id)
	c.count.Store(int64(len(c.sessionsByID)))
}

func (c *clientList) len() int { return int(c.count.Load()) }

// all returns the sessions in the order of their ids. If a session belongs to another loop, the
// caller may read only its info. A function posted to that loop may read the rest.
func (c *clientList) all() []*Session {
	c.mu.Lock()
	defer c.mu.Unlock()
	list := make([]*Session, 0, len(c.sessionsByID))
	for _, s := range c.sessionsByID {
		list = append(list, s)
	}
	slices.SortFunc(list, func(a, b *Session) int { return int(int64(a.info.id) - int64(b.info.id)) })
	return list
}

// ids returns the set of all clients' ids.
func (c *clientList) ids() map[uint64]bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	ids := make(map[uint64]bool, len(c.sessionsByID))
	for id := range c.sessionsByID {
		ids[id] = true
	}
	return ids
}

func (c *clientList) find(id uint64) *Session {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.sessionsByID[id]
}

func (c *clientList) largestBuffers() (input, output int64) {
	for _, s := range c.all() {
		input, output = max(input, s.info.unparsedBytes.Load()), max(output, s.info.unsentBytes.Load())
	}
	return input, output
}

func (c *clientList) subscribersAndWatchers() (subscribers, watchers, watchedKeys int) {
	for _, s := range c.all() {
		if s.info.clientType() == typePubSub {
			subscribers++
		}
		n := int(s.info.watchedKeyCount.Load())
		watchers, watchedKeys = watchers+min(n, 1), watchedKeys+n
	}
	return subscribers, watchers, watchedKeys
}

// listedSessions returns those that CLIENT LIST and KILL cover. Proxies are no connections, but
// show an operator who uses the shard.
func (svc *Service) listedSessions() []*Session {
	return append(svc.clients.all(), svc.proxies.all()...)
}

func (svc *Service) listOf(s *Session) *clientList {
	if s.sharding.proxy != nil {
		return &svc.proxies
	}
	return &svc.clients
}
