package shards

import (
	"context"
	"slices"
	"time"

	"github.com/redoubt-db/redoubt/internal/pool"
	"github.com/redoubt-db/redoubt/internal/slot"
	"github.com/redoubt-db/redoubt/keyspace"
)

// A publisher does not wait for a shard whose last response to RELAY has said that it has no
// subscriber at all. A member of that shard revokes this before the first subscription begins:
//
//	1. It begins an epoch in its log, without counts. No later response says so any more.
//	2. It sends SUBSCRIBING to the nodes that have relayed to this log. They wait again from now on,
//	   and respond when their earlier messages have arrived.
//	3. It reports the subscription, and confirms it.
//
// The messages are sent in any case. So a node that misses step 2 only counts too few receivers,
// until its next response from that shard. Doing this for each channel would spare more publishers,
// but then each SUBSCRIBE would wait for the other shards.

// A first subscription waits so long for a node that does not answer.
const (
	announcementWaitMax = 800 * time.Millisecond // many clients give up after a second
	downNodeWaitMax     = 20 * time.Millisecond  // if its shard has reported it as down; it may have just restarted
)

// lacksSubscribers reports whether this shard has none, and will announce the first.
func (c *Cluster) lacksSubscribers() bool {
	space := c.machine.Space()
	return space != nil && c.machine.Semantics() >= uint64(keyspace.SemanticsOfAnnouncedSubscribers) &&
		space.Subscribers.InUse.Load() && len(space.Subscribers.Epochs()) == 0
}

// AnnounceSubscribers is step 2. It blocks.
func (c *Cluster) AnnounceSubscribers() {
	t := c.machine.Slots()
	var senders []uint64
	if withReadLock(c.machine, func(s *keyspace.Space) { senders = s.RelayingNodes() }) != nil || t == nil || len(senders) == 0 {
		return
	}
	c.runUntil(time.Now().Add(announcementWaitMax), func() {
		_ = forEachShard(t, func(_ int, id uint64) error {
			if id != t.Self && !c.isSilent(id) {
				c.announceTo(t, id, senders)
			}
			return nil
		})
	})
}

func (c *Cluster) announceTo(t *slot.Table, id uint64, senders []uint64) {
	if h, _ := c.lastHello(id); h.Table == nil {
		_, _ = c.fetchHello(id, false) // after an error it has no nodes
	}
	h, _ := c.lastHello(id)
	var calls pool.Group
	for _, n := range h.Nodes {
		call := func() { _, _ = c.callMember(t, id, n.address(), "SUBSCRIBING") }
		switch {
		case !slices.Contains(senders, n.ID):
		case n.Up:
			calls.Go(call)
		default:
			calls.Go(func() { c.runUntil(time.Now().Add(downNodeWaitMax), call) })
		}
	}
	calls.Wait()
}

// serveSubscribing answers SUBSCRIBING.
func (c *Cluster) serveSubscribing(id uint64) {
	ctx, cancel := context.WithTimeout(c.ctx, announcementWaitMax)
	defer cancel()
	c.outboxOf(id).ExpectSubscribers(cancel)
	<-ctx.Done()
}
