package shards

import (
	"bytes"
	"cmp"
	"errors"
	"time"

	"github.com/redoubt-db/redoubt/commit"
	"github.com/redoubt-db/redoubt/internal/slot"
	"github.com/redoubt-db/redoubt/resp"
	"github.com/redoubt-db/redoubt/shards/router"
)

// This file stands in for clients/internal/forward, which needs an event loop. It follows the same
// rules with what the Cluster tells it, on one connection for each attempt.

type simMode struct{ isTransaction, isStale bool }

type simSource struct {
	address    string
	mapVersion uint64
}

// forward sends a command to a shard, or to the owner of its key if shard is 0.
func (c *simClient) forward(mode simMode, shard uint64, args [][]byte) resp.Value {
	for first := time.Now(); ; {
		t := c.cluster.machine.Slots()
		if refusal := ForwardingRefusal(t); !refusal.IsNone() {
			return refusal
		}
		id := shard
		if id == 0 {
			id, _ = c.cluster.Owners(t).Of(slot.Of(args[1]))
		}
		reply, isRefused := c.attempt(t, id, mode, args)
		if !isRefused || time.Since(first) > simWriteTimeout || c.cluster.ctx.Err() != nil {
			return reply
		}
		c.cluster.sleep(time.Millisecond + time.Since(first)/4)
		_, _ = c.cluster.fetchHello(id, false)
	}
}

func (c *simClient) attempt(t *slot.Table, id uint64, mode simMode, args [][]byte) (v resp.Value, isRefused bool) {
	addresses, err := c.cluster.LinkAddresses(id), errors.New("it has no members")
	if id == t.Self {
		addresses = []string{c.address}
	}
	for _, address := range addresses {
		now := simSource{address, c.cluster.Owners(t).Version}
		c.sources[id] = cmp.Or(c.sources[id], simSource{address, c.mapVersion})
		caller := ForwardedClientState{Proto: resp.RESP2, Stale: mode.isStale && c.sources[id] == now}
		conn, closeConn, dialErr := c.cluster.dialFor(address, "AS", string(c.cluster.EncodeCaller(t, id, caller)))
		if err = dialErr; err != nil {
			continue
		}
		defer closeConn()
		request := resp.AppendHeader(nil, '*', len(args))
		for _, arg := range args {
			request = resp.AppendBulk(request, arg)
		}
		if mode.isTransaction {
			request = append(append([]byte("*1\r\n$5\r\nMULTI\r\n"), request...), "*1\r\n$4\r\nEXEC\r\n"...)
		}
		buf, n := make([]byte, 64<<10), 0
		if _, err = conn.Write(request); errors.Join(err, conn.SetDeadline(time.Now().Add(2*simWriteTimeout))) == nil {
			n, _ = conn.Read(buf) // after an error there is no reply
		}
		replies := router.Elements(append([]byte("*\r\n"), buf[:n]...))
		if len(replies) == 0 {
			return commit.OutcomeUnknown, false
		}
		switch reply := replies[len(replies)-1]; {
		case bytes.HasPrefix(reply, []byte("-MOVED ")), string(reply) == router.Moving:
			return movingReply, true
		case reply[0] == '-':
			return resp.Error(string(bytes.TrimSpace(reply[1:]))), false
		default:
			if !caller.Stale {
				c.sources[id] = now
			}
			return resp.Raw(reply), false
		}
	}
	return Unreachable(id, err), true
}

func (n stepNode) forwarder() *Forwarder {
	c := n.members[0].process.newClient("the client")
	return n.NewForwarder(func(e *Request, shards ...uint64) (replies []resp.Value) {
		for _, id := range shards {
			replies = append(replies, c.forward(simMode{}, id, e.Args))
		}
		return replies
	})
}
