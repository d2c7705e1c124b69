package clients

import (
	"github.com/redoubt-db/redoubt/clients/internal/clientmemory"
	"github.com/redoubt-db/redoubt/clients/internal/registry"
	"github.com/redoubt-db/redoubt/conf"
	"github.com/redoubt-db/redoubt/internal/diagnostics"
)

// This file measures the memory of each client, and closes those that package clientmemory chooses.
//
// A session is measured on its loop, after it has read input and after its replies were written.
// Measuring adds up a few numbers that the session has anyway. The lock is taken only if the sum
// has changed.

const (
	// sessionBytes estimates the memory of an idle session, including its socket and its entries in
	// lists.
	sessionBytes = 2 << 10
	// subscriptionBytes estimates the memory of a subscription without its name, in the session,
	// its loop and the hub.
	subscriptionBytes = 160
	// clientsMemoryMin replaces any smaller maxmemory-clients, with which no client could use the
	// node.
	clientsMemoryMin = 128 << 10
)

// memory returns the memory that the session takes. Writes that wait in a batch are counted with
// the batch instead.
func (s *Session) memory() int64 {
	if s.sharding.proxy != nil && s.svc.limits.Load().LimitsClients { // its replies count when they reach the client's node
		return int64(sessionBytes + cap(s.input.buf))
	}
	n := sessionBytes + cap(s.input.buf) + s.replies.BufferCapacity() + s.output.unsentBytes + s.output.waitingPieceBytes +
		s.input.reader.Room() + s.conn.MemoryBytes()
	n += s.transaction.memory() + s.pending.multiBytes + s.deferredCmd.argsBytes + s.sharding.sender.MemoryBytes()
	if s.clientCache != nil {
		_, bytes := s.clientCache.Size()
		n += bytes
	}
	return int64(n + s.subscriptions.memoryBytes + cap(s.subscriptions.deferredMessages) + s.subscriptions.unconfirmedBytes)
}

// reportMemory updates clientMemory if the session's memory has changed. That may close s at once,
// and other sessions a little later on their own loops.
func (s *Session) reportMemory() {
	if n := s.memory(); n != s.measuredBytes && !s.closed {
		s.measuredBytes = n
		e, isCounted := s.svc.clientMemory.Update(&s.memoryUse, n)
		if isCounted {
			s.info.MemoryBytes.Store(n)
		}
		s.svc.evictClients(e, s)
	}
}

// evictClients closes the victims, and runs no more of their commands. The caller is on the loop of
// self, or self is nil. self is closed at once, and the others on their own loops.
func (svc *Service) evictClients(e clientmemory.Eviction[*Session], self *Session) {
	for _, s := range e.Victims {
		svc.log.Info("Disconnected a client to stay within maxmemory-clients", "client", string((*Session)(nil).appendInfo(nil, s, nil)))
		svc.stats.EvictedClients.Add(1)
		svc.stats.Failures.Count(diagnostics.ClientEvicted)
		svc.clients.Remove(s.info.ID)
		s.setFlag(registry.Killed, true)
		if s == self {
			s.close()
		} else {
			s.loop.post(s.close)
		}
	}
	if e.StillOverLimit {
		svc.log.Warn("Clients still exceed maxmemory-clients, but none of the remaining ones may be closed")
	}
}

// clientsMemoryLimit returns maxmemory-clients in bytes. 0 is no limit.
func clientsMemoryLimit(view *conf.View) int64 {
	limit := view.BytesOf("maxmemory-clients", view.Bytes("maxmemory"))
	if limit == 0 {
		return 0
	}
	return max(limit, clientsMemoryMin)
}
