package command

import (
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/resp"
)

// longRange is GETRANGE on the worker pool. absent is the reply for a missing key.
func (c *ReadCall) longRange(start, end int64, absent resp.Value) (resp.Value, error) {
	t, ok, err := c.View.Text(c.At(1))
	if !ok {
		return absent, err
	}
	from, to := keyspace.RangeOf(t.Len(), start, end)
	reply := c.startReply()
	c.View.UnlockedFor((to-from)/bytesPerItem, func() {
		reply.BulkFrom(to-from, func(dst []byte, at int) { t.Read(dst, from+at) })
	})
	return reply.Value(), nil
}

// bytesPerItem is how many bytes of a string take as long to copy as one item of a list.
const bytesPerItem = 64

// longMGet is MGET on the worker pool.
func (c *ReadCall) longMGet() resp.Value {
	type found struct {
		keyspace.StringReader
		ok bool
	}
	var texts []found
	c.View.ForEachKeyBatch(c.From(1), func(first bool, keys [][]byte) {
		if first {
			c.startReply().Array(c.Len() - 1)
		}
		texts = texts[:0]
		for _, key := range keys {
			t, ok, _ := c.View.Text(key) // a key of another type counts as absent
			texts = append(texts, found{t, ok})
		}
		c.View.Unlocked(func() {
			for _, t := range texts {
				if t.ok {
					c.reply.BulkFrom(t.Len(), t.Read)
				} else {
					c.reply.Put(resp.Null())
				}
			}
		})
	})
	return c.reply.Value()
}
