package shards

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"strconv"

	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/internal/slot"
	"github.com/redoubt-db/redoubt/resp"
	"github.com/redoubt-db/redoubt/shards/router"
)

// DoInAll runs a command without keys in all shards, and returns the reply. It blocks. The command
// is not atomic across shards.
func (f *Forwarder) DoInAll(how command.InShards, t *slot.Table, e *ForwardedRequest) resp.Value {
	switch how {
	case command.AllShardsFirstReply:
		return f.fanOut(t, e, firstReply)
	case command.AllShardsSum:
		return f.fanOut(t, e, concatReplies)
	case command.AllShardsAnyReply:
		return f.fanOut(t, e, anyKey)
	case command.AllShardsAnd:
		return f.fanOut(t, e, andReplies)
	case command.AllShardsByCursor:
		return f.scan(t, e)
	}
	panic(fmt.Sprintf("shards: InShards %d is not for all shards", how))
}

// fanOut sends a request to each shard, and combines their replies.
func (f *Forwarder) fanOut(t *slot.Table, e *ForwardedRequest, combine func(replies [][]byte) []byte) resp.Value {
	var replies [][]byte
	for _, s := range t.Shards {
		v := f.sendWithRetries(e, s.ID)
		if v.IsError() && !e.ReadOnly && len(replies) > 0 {
			return router.PartlyApplied(v, fmt.Sprintf("the command was applied on %d of %d shards", len(replies), len(t.Shards)))
		}
		if v.IsError() {
			return v
		}
		replies = append(replies, v.Encode(e.Caller.Proto))
	}
	return resp.Raw(combine(replies))
}

func firstReply(replies [][]byte) []byte { return replies[0] }

// concatReplies adds up integers, or joins arrays.
func concatReplies(replies [][]byte) []byte {
	var all []byte
	count := 0
	for _, r := range replies {
		n, rest := router.SplitHeader(r)
		count, all = count+n, append(all, rest...)
	}
	return append(resp.AppendHeader(nil, replies[0][0], count), all...)
}

func anyKey(replies [][]byte) []byte {
	for _, i := range rand.Perm(len(replies)) {
		if _, key := router.SplitHeader(replies[i]); len(key) > 0 {
			return replies[i]
		}
	}
	return replies[0]
}

// andReplies combines equally long arrays of 0 and 1 with a logical AND.
func andReplies(replies [][]byte) []byte {
	all := replies[0]
	for _, r := range replies {
		for i := range min(len(all), len(r)) {
			all[i] = min(all[i], r[i])
		}
	}
	return all
}

// cursorBits is the number of bits in a shard's own cursor. The bits above them hold the shard's
// index in the list; the whole cursor still fits into a double.
const cursorBits = 42

// scan goes through one shard after the other.
func (f *Forwarder) scan(t *slot.Table, e *ForwardedRequest) resp.Value {
	args := e.Commands[0]
	cursor, err := strconv.ParseUint(string(args[1]), 10, 64)
	at := cursor >> cursorBits
	if err != nil || at >= uint64(len(t.Shards)) {
		return resp.Error("ERR invalid cursor")
	}
	args[1] = strconv.AppendUint(nil, cursor-at<<cursorBits, 10)
	v := f.sendWithRetries(e, t.Shards[at].ID)
	lines := bytes.SplitN(v.Encode(e.Caller.Proto), []byte("\r\n"), 4) // the array header, the cursor's length, the cursor, and the keys
	if len(lines) < 4 {
		return v
	}
	if cursor, _ = strconv.ParseUint(string(lines[2]), 10, 64); cursor == 0 {
		at = (at + 1) % uint64(len(t.Shards))
	}
	return resp.Array(resp.Bulk(strconv.AppendUint(nil, at<<cursorBits|cursor, 10)), resp.Raw(lines[3]))
}
