package shards

import (
	"bytes"
	"cmp"
	"fmt"
	"math/rand/v2"
	"strconv"
	"time"

	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/internal/slot"
	"github.com/redoubt-db/redoubt/resp"
	"github.com/redoubt-db/redoubt/search"
	"github.com/redoubt-db/redoubt/shards/router"
)

// Request is a client's command without keys.
type Request struct {
	Args       [][]byte
	Proto      resp.Protocol
	ReadOnly   bool
	Timeout    time.Duration      // after which a shard that has not replied counts as down; 0 for none
	Statistics *search.Statistics // for the second round of a ranked search
}

// Forwarder runs one client's commands that concern several shards. Its methods block.
type Forwarder struct {
	cluster *Cluster
	send    SendFunc
}

// SendFunc sends a request to some shards at once, as the client, and returns their replies.
type SendFunc func(e *Request, shards ...uint64) []resp.Value

// NewForwarder returns a Forwarder that reaches the shards through send.
func (c *Cluster) NewForwarder(send SendFunc) *Forwarder { return &Forwarder{c, send} }

// DoInAll runs a command in all shards, and returns the reply. It is not atomic across shards.
func (f *Forwarder) DoInAll(how command.InShards, t *slot.Table, e *Request) resp.Value {
	switch how {
	case command.AllShardsFirstReply:
		return f.fanOut(t, e, firstReply)
	case command.AllShardsSum:
		return f.fanOut(t, e, concatReplies)
	case command.AllShardsAnyReply:
		return f.fanOut(t, e, anyKey)
	case command.AllShardsAnd:
		return f.fanOut(t, e, minReplies)
	case command.AllShardsByCursor:
		return f.scan(t, e)
	}
	panic(fmt.Sprintf("shards: InShards %d is not for all shards", how))
}

// fanOut sends a request to one shard after the other, and combines their replies.
func (f *Forwarder) fanOut(t *slot.Table, e *Request, combine func(replies [][]byte) []byte) resp.Value {
	var replies [][]byte
	for _, s := range t.Shards {
		v := f.send(e, s.ID)[0]
		if v.IsError() && !e.ReadOnly && len(replies) > 0 {
			return router.PartlyApplied(v, fmt.Sprintf("the command was applied on %d of %d shards", len(replies), len(t.Shards)))
		}
		if v.IsError() {
			return v
		}
		replies = append(replies, v.Encode(e.Proto))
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

// minReplies returns the lowest of some integers, or of each position in arrays of integers.
func minReplies(replies [][]byte) []byte {
	lowest := bytes.SplitAfter(replies[0], []byte("\n"))
	for _, r := range replies[1:] {
		for i, line := range bytes.SplitAfter(r, []byte("\n")) {
			if i < len(lowest) && cmp.Or(cmp.Compare(len(line), len(lowest[i])), bytes.Compare(line, lowest[i])) < 0 {
				lowest[i] = line
			}
		}
	}
	return bytes.Join(lowest, nil)
}

// cursorBits is the number of bits in a shard's own cursor. The bits above them hold the shard's
// index in the list; the whole cursor still fits into a double.
const cursorBits = 42

// scan goes through one shard after the other.
func (f *Forwarder) scan(t *slot.Table, e *Request) resp.Value {
	args := e.Args
	cursor, err := strconv.ParseUint(string(args[1]), 10, 64)
	at := cursor >> cursorBits
	if err != nil || at >= uint64(len(t.Shards)) {
		return resp.Error("ERR invalid cursor")
	}
	args[1] = strconv.AppendUint(nil, cursor-at<<cursorBits, 10)
	v := f.send(e, t.Shards[at].ID)[0]
	lines := bytes.SplitN(v.Encode(e.Proto), []byte("\r\n"), 4) // the array header, the cursor's length, the cursor, and the keys
	if len(lines) < 4 {
		return v
	}
	if cursor, _ = strconv.ParseUint(string(lines[2]), 10, 64); cursor == 0 {
		at = (at + 1) % uint64(len(t.Shards))
	}
	return resp.Array(resp.Bulk(strconv.AppendUint(nil, at<<cursorBits|cursor, 10)), resp.Raw(lines[3]))
}
