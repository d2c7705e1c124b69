package command

import (
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/resp"
)

// listReply collects a reply that is a list of any length. On the worker pool, where long replies
// are built, it encodes each value at once, since a list of values would take twice the memory of
// the reply. Elsewhere it stores the values, which alias the store. The zero value stores them.
type listReply struct {
	values  []resp.Value
	encoded *resp.Reply // if not nil, used instead of values
	proto   resp.Protocol
	count   int
}

// newListReply starts a list of about n values. It uses the same buffer as startReply.
func (c *ReadCall) newListReply(n int) listReply {
	if c.onPool() {
		return listReply{encoded: c.startReply(), proto: c.Proto}
	}
	return listReply{values: c.newList(n)}
}

// extraListReply is like newListReply but has its own buffer, for a reply with several lists.
func (c *ReadCall) extraListReply() listReply {
	if !c.onPool() {
		return listReply{}
	}
	return encodedListReply(c.Proto, c.reply.Most)
}

// newListReply starts a list of about n values. A long list is encoded at once, unless it goes to a
// script.
func (c *WriteCall) newListReply(n int) listReply {
	const encodeMin = 1000
	if n < encodeMin || c.ReplyDeferrer == nil {
		return listReply{values: make([]resp.Value, 0, n)}
	}
	return encodedListReply(c.Proto, 0)
}

func encodedListReply(p resp.Protocol, limit int64) listReply {
	reply := &resp.Reply{Most: limit}
	reply.Reset(p)
	return listReply{encoded: reply, proto: p}
}

// onPool reports whether the reply goes to a client and may be built without the store's lock.
func (c *ReadCall) onPool() bool { return c.View.MayReleaseLock && !c.inScript }

func (l *listReply) add(v resp.Value) {
	l.count++
	if l.encoded == nil {
		l.values = append(l.values, v)
		return
	}
	l.encoded.Put(v)
	if limit := l.encoded.Most; limit > 0 && l.encoded.Len() > limit {
		panic(resp.ErrTooLong)
	}
}

// addArray adds an array of a few values. It does not keep the slice.
func (l *listReply) addArray(values ...resp.Value) {
	if l.encoded == nil {
		l.add(resp.Array(append([]resp.Value(nil), values...)...))
		return
	}
	l.encoded.Array(len(values))
	for _, v := range values {
		l.add(v)
	}
	l.count -= len(values) - 1
}

// addPair adds two values, which are an array of their own in RESP3.
func (l *listReply) addPair(a, b resp.Value, p resp.Protocol) {
	if p == resp.RESP3 {
		l.addArray(a, b)
		return
	}
	l.add(a)
	l.add(b)
}

// addMember adds a member of a sorted set, with or without its score.
func (l *listReply) addMember(m keyspace.ScoredMember, scores bool, n notation, p resp.Protocol) {
	if scores {
		l.addPair(resp.Bulk(m.Name), n.double(m.Score), p)
	} else {
		l.add(resp.Bulk(m.Name))
	}
}

func (l *listReply) array() resp.Value {
	if l.encoded == nil {
		return resp.Array(l.values...)
	}
	return l.withHeader('*')
}

func (l *listReply) set() resp.Value {
	switch {
	case l.encoded == nil:
		return resp.Set(l.values...)
	case l.proto == resp.RESP3:
		return l.withHeader('~')
	}
	return l.withHeader('*')
}

// pairs returns a map of the values, in which names and values alternate. The protocol is RESP3.
func (l *listReply) pairs() resp.Value {
	if l.encoded == nil {
		return resp.Map(l.values...)
	}
	return resp.Joined(resp.Raw(resp.AppendHeader(nil, '%', l.count/2)), l.encoded.Value())
}

func (l *listReply) withHeader(mark byte) resp.Value {
	return resp.Joined(resp.Raw(resp.AppendHeader(nil, mark, l.count)), l.encoded.Value())
}

// arrayOf replies with n values. value may run without the lock: see keyspace.View.Unlocked.
func (c *ReadCall) arrayOf(n int, value func(i int) resp.Value) resp.Value {
	if c.View.DeferIfLong(n) {
		return resp.None
	}
	list := c.newListReply(n)
	c.View.Unlocked(func() {
		for i := range n {
			list.add(value(i))
		}
	})
	return list.array()
}
