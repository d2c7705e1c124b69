package forward

import (
	"time"

	"github.com/redoubt-db/redoubt/clients/internal/links"
	"github.com/redoubt-db/redoubt/internal/slot"
)

// This file opens the links of Links.popPool, and queues the pops that wait for them.

// connectPollInterval is the pause of the queued pops while their links connect.
const connectPollInterval = 2 * time.Millisecond

// healthyAddress lets the link for pops follow the ordinary link. It connects second, so that it
// does not take the last connection that maxclients allows.
func (l *Links) healthyAddress(shard uint64) []string {
	if link := l.pool.Healthy(shard); link != nil {
		return []string{link.Address()}
	}
	return nil
}

// popLink returns nil unless both links to a shard work, and lead to the same member.
func (l *Links) popLink(shard uint64) *links.Link {
	ordinary, link := l.pool.Healthy(shard), l.popPool.Healthy(shard)
	if ordinary == nil || link == nil || link.Address() != ordinary.Address() {
		return nil
	}
	return link
}

// connectForPops opens the next link that a pop lacks, and reports whether that is worth a wait.
func (l *Links) connectForPops(t *slot.Table, shard uint64) bool {
	switch {
	case len(l.queuedPops[shard]) > 0: // no worker may pass those
		return true
	case shard == t.Self || l.popLink(shard) != nil:
		return false
	case l.pool.Healthy(shard) == nil:
		return l.pool.IsAboutToConnect(shard)
	}
	if old := l.popPool.Healthy(shard); old != nil {
		l.popPool.Avoid(old)
	}
	if l.popPool.HasFailedLately(l.pool.Healthy(shard).Address()) { // each attempt would count as a refused client at maxclients
		return false
	}
	return l.popPool.IsAboutToConnect(shard)
}

// queuePop calls retry after a pause, and after the retries of the shard's earlier pops.
func (l *Links) queuePop(shard uint64, retry func()) {
	l.queuedPops[shard] = append(l.queuedPops[shard], retry)
	if len(l.queuedPops[shard]) == 1 {
		time.AfterFunc(connectPollInterval, func() { l.Post(func() { l.retryPops(shard) }) })
	}
}

func (l *Links) retryPops(shard uint64) {
	queue := l.queuedPops[shard]
	delete(l.queuedPops, shard)
	for _, retry := range queue {
		retry()
	}
}
