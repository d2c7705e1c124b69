package shards

import (
	"net"
	"time"

	"github.com/redoubt-db/redoubt/internal/slot"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/resp"
)

// This file has what package clients needs to forward commands on shared links. Only DialLink
// blocks.

// TrackingState is the part of CLIENT TRACKING that other shards need.
type TrackingState struct {
	Broadcast bool     `json:"bcast,omitzero"`
	NoLoop    bool     `json:"noloop,omitzero"`
	Prefixes  [][]byte `json:"prefixes,omitzero"`
}

// EncodeCaller returns the state of a client for one shard.
func (c *Cluster) EncodeCaller(t *slot.Table, id uint64, caller ForwardedClientState) []byte {
	caller.Shard, caller.Group, caller.AcceptsCloseNotice = id, c.expectedIdentity(t, id), true
	return slot.Encode(&caller)
}

// ForwardingRefusal returns why a node with this table forwards nothing, or resp.None.
func ForwardingRefusal(t *slot.Table) resp.Value {
	switch {
	case t == nil:
		return movingReply
	case t.Suspended:
		return suspendedReply
	}
	return resp.None
}

// LacksLinks reports whether another shard is known to have members of release 0.8.0 or earlier.
func (c *Cluster) LacksLinks(id uint64) bool {
	h, _ := c.lastHello(id)
	return h.Table != nil && h.Semantics < uint64(keyspace.SemanticsOfSharedLinks)
}

// FailsFast reports whether the commands for another shard fail at once, instead of waiting for it
// for write-timeout.
func (c *Cluster) FailsFast(id uint64) bool {
	return c.isDown(id) && c.o.Conf.String("cross-shard") == "split"
}

// Refresh asks another shard for its slots and members, unless a request is in flight.
func (c *Cluster) Refresh(id uint64) {
	isDue := false
	c.withPeer(id, func(p *peerShard) { isDue, p.refreshInFlight = !p.refreshInFlight, true })
	if isDue {
		c.Go(func() {
			if _, err := c.fetchHello(id, false); err != nil {
				c.sleep(retryEvery)
			}
			c.withPeer(id, func(p *peerShard) { p.refreshInFlight = false })
		})
	}
}

// LinkAddresses returns those of another shard's members, the leader first.
func (c *Cluster) LinkAddresses(id uint64) []string {
	if t := c.machine.Slots(); t != nil {
		return c.addresses(t, id)
	}
	return nil
}

// DialLink connects to a member, and makes the connection a shared link. Stop closes it too.
func (c *Cluster) DialLink(address string) (conn net.Conn, closeConn func(), err error) {
	l, err := c.dial(c.ctx, address, c.o.ShardsPassword())
	if err != nil {
		return nil, nil, err
	}
	if _, err = l.Do(helloTimeout, "RAFT", "SHARD-CALL", "LINK", "{}"); err == nil {
		err = l.netConn.SetDeadline(time.Time{}) // heartbeats take over
	}
	if err != nil {
		l.close()
		return nil, nil, err
	}
	return l.netConn, l.close, nil
}
