package command

import (
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/resp"
)

// items gathers a reply that is a list of any length. On the pool, where the long ones are made, it encodes each value at once, since a long
// list of values would take twice the memory of the reply. Elsewhere it keeps the values, which alias the store. The zero value keeps them.
type items struct {
	list    []resp.Value
	encoded *resp.Reply // instead of list
	proto   resp.Protocol
	n       int
}

// items begins a list of about n values. It uses the buffer of long.
func (c *ReadCall) items(n int) items {
	if c.onPool() {
		return items{encoded: c.long(), proto: c.Proto}
	}
	return items{list: c.list(n)}
}

// moreItems is items with a buffer of its own, for a reply with several lists.
func (c *ReadCall) moreItems() items {
	if !c.onPool() {
		return items{}
	}
	return encodedItems(c.Proto, c.reply.Most)
}

// items begins a list of about n values. A long one is encoded at once, unless a script reads it.
func (c *WriteCall) items(n int) items {
	const encodedLeast = 1000
	if n < encodedLeast || c.Later == nil {
		return items{list: make([]resp.Value, 0, n)}
	}
	return encodedItems(c.Proto, 0)
}

func encodedItems(p resp.Protocol, most int64) items {
	reply := &resp.Reply{Most: most}
	reply.Reset(p)
	return items{encoded: reply, proto: p}
}

// onPool reports whether the reply is for a client, and may be made without the lock.
func (c *ReadCall) onPool() bool { return c.View.Pauses && !c.inScript }

func (l *items) add(v resp.Value) {
	if l.n++; l.encoded == nil {
		l.list = append(l.list, v)
		return
	}
	l.encoded.Put(v)
	if most := l.encoded.Most; most > 0 && l.encoded.Len() > most {
		panic(resp.ErrTooLong)
	}
}

// addArray adds an array of a few values. It does not keep the slice.
func (l *items) addArray(values ...resp.Value) {
	if l.encoded == nil {
		l.add(resp.Array(append([]resp.Value(nil), values...)...))
		return
	}
	l.encoded.Array(len(values))
	for _, v := range values {
		l.add(v)
	}
	l.n -= len(values) - 1
}

// addPair adds two values, which are an array of their own in RESP3.
func (l *items) addPair(a, b resp.Value, p resp.Protocol) {
	if p == resp.RESP3 {
		l.addArray(a, b)
		return
	}
	l.add(a)
	l.add(b)
}

// addMember adds a member of a sorted set, with or without its score.
func (l *items) addMember(m keyspace.Scored, scores bool, p resp.Protocol) {
	if scores {
		l.addPair(resp.Bulk(m.Name), resp.Double(m.Score), p)
	} else {
		l.add(resp.Bulk(m.Name))
	}
}

func (l *items) array() resp.Value {
	if l.encoded == nil {
		return resp.Array(l.list...)
	}
	return l.behind('*')
}

func (l *items) set() resp.Value {
	switch {
	case l.encoded == nil:
		return resp.Set(l.list...)
	case l.proto == resp.RESP3:
		return l.behind('~')
	}
	return l.behind('*')
}

func (l *items) behind(mark byte) resp.Value {
	return resp.Joined(resp.Raw(resp.AppendHeader(nil, mark, l.n)), l.encoded.Value())
}

// arrayOf replies with n values. value may run without the lock: see keyspace.View.Unlocked.
func (c *ReadCall) arrayOf(n int, value func(i int) resp.Value) resp.Value {
	if c.View.TooLong(n) {
		return resp.None
	}
	list := c.items(n)
	c.View.Unlocked(func() {
		for i := range n {
			list.add(value(i))
		}
	})
	return list.array()
}
