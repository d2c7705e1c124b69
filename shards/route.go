package shards

import (
	"bytes"
	"fmt"

	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/internal/slot"
	"github.com/redoubt-db/redoubt/members"
	"github.com/redoubt-db/redoubt/resp"
)

var (
	notServedReply = resp.Error("CLUSTERDOWN Hash slot not served")
	suspendedReply = resp.Error("CLUSTERDOWN " + slot.ErrSuspended.Error())
	wholeReply     = resp.Error("ERR this database is not divided, and only the first shard serves it")
	movingReply    = command.ErrorReply(command.ErrMoving)
)

// Owners is what a node knows of the slots' owners at one moment.
type Owners struct {
	Table     *slot.Table
	Version   uint64 // increases when slots get new owners
	fromPeers slot.Spans
}

// Owners returns what the table and the other shards say.
func (c *Cluster) Owners(t *slot.Table) Owners {
	c.mu.Lock()
	defer c.mu.Unlock()
	return Owners{t, c.slotMapVersion.Load(), c.slotOwnersFromPeers}
}

func (c *Cluster) owner(t *slot.Table, n int) (id uint64, changing bool) { return c.Owners(t).Of(n) }

// Of returns the shard that owns a slot, and whether the owner is about to change.
func (o Owners) Of(n int) (id uint64, changing bool) {
	t := o.Table
	if n == slot.Whole {
		return t.First(), false
	}
	span := t.Spans.At(n)
	if o.fromPeers != nil {
		if reported := o.fromPeers.At(n); reported.Epoch > span.Epoch && t.Shard(reported.Owner) != nil {
			span = reported
		}
	}
	if t.Handoff != nil && t.Handoff.Slots.Has(n) && span.Epoch <= t.Handoff.Epoch {
		return t.Handoff.Peer, true
	}
	return span.Owner, span.Owner == t.Self || t.Import != nil && t.Import.CaughtUp && t.Import.Slots.Has(n)
}

// Route returns the reply for a slot that the table does not serve. If changing is true, the
// request should wait, because this node will soon know more.
func (c *Cluster) Route(t *slot.Table, n int, secure bool) (reply resp.Value, changing bool) {
	id, changing := c.owner(t, n)
	s := t.Shard(id)
	switch {
	case t.Suspended:
		return suspendedReply, false
	case n == slot.Whole:
		return wholeReply, false
	case s == nil || t.Lost.Has(n):
		return notServedReply, false
	case id == t.Self: // this node has not yet applied what other shards know
		return movingReply, true
	}
	nodes := c.visibleHello(s).Nodes
	if len(nodes) == 0 || c.isSilent(id) {
		return resp.Error("CLUSTERDOWN shard " + members.FormatID(id) + " does not answer; the command was not applied"), false
	}
	return resp.Error(fmt.Sprintf("MOVED %d %s:%d", n, nodes[0].Endpoint(c.EndpointType()), nodes[0].PortFor(secure))), changing
}

// Redirect is Route for a request whose client is not known. If the port depends on the client, the
// client has to retry.
func (c *Cluster) Redirect(t *slot.Table, n int) resp.Value {
	plain, _ := c.Route(t, n, false)
	if secure, _ := c.Route(t, n, true); !bytes.Equal(plain.Text(), secure.Text()) {
		return movingReply
	}
	return plain
}
