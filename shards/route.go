package shards

import (
	"bytes"
	"fmt"

	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/members"
	"github.com/redoubt-db/redoubt/resp"
	"github.com/redoubt-db/redoubt/shards/slot"
)

var (
	notServed = resp.Error("CLUSTERDOWN Hash slot not served")
	doubted   = resp.Error("CLUSTERDOWN " + slot.ErrDoubt.Error())
	moving    = command.ErrorReply(command.ErrMoving)
)

// owner returns the shard that has a slot as far as this node knows, and whether the slot is about to get another one.
func (c *Cluster) owner(t *slot.Table, n int) (id uint64, changing bool) {
	span := t.Spans.At(n)
	c.mu.Lock()
	if c.known != nil {
		if heard := c.known.At(n); heard.Epoch > span.Epoch && t.Shard(heard.Owner) != nil {
			span = heard
		}
	}
	c.mu.Unlock()
	if t.Out != nil && t.Out.Slots.Has(n) && span.Epoch <= t.Out.Epoch {
		return t.Out.Other, true
	}
	return span.Owner, span.Owner == t.Self || t.In != nil && t.In.Closing && t.In.Slots.Has(n)
}

// Route returns the reply for a slot that the table does not serve. If changing is true, the request had better wait: in a moment this node knows more.
func (c *Cluster) Route(t *slot.Table, n int, secure bool) (reply resp.Value, changing bool) {
	id, changing := c.owner(t, n)
	s := t.Shard(id)
	switch {
	case t.Doubt:
		return doubted, false
	case s == nil || t.Lost.Has(n):
		return notServed, false
	case id == t.Self: // this node has not applied yet what others know
		return moving, true
	}
	nodes := c.shown(s).Nodes
	if len(nodes) == 0 || c.silent(id) {
		return resp.Error("CLUSTERDOWN shard " + members.FormatID(id) + " does not answer; the command was not applied"), false
	}
	return resp.Error(fmt.Sprintf("MOVED %d %s:%d", n, nodes[0].Host, nodes[0].PortFor(secure))), changing
}

// Redirect is Route for a request whose client is not known. If the port depends on the client, that has to ask again.
func (c *Cluster) Redirect(t *slot.Table, n int) resp.Value {
	plain, _ := c.Route(t, n, false)
	if secure, _ := c.Route(t, n, true); !bytes.Equal(plain.Text(), secure.Text()) {
		return moving
	}
	return plain
}
