package shards

import (
	"bytes"
	"cmp"
	"fmt"
	"math/rand/v2"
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
	IsStale    bool               // it is a read that needs no quorum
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

// DoInAll runs a command in one shard after the other, and combines their replies.
func (f *Forwarder) DoInAll(how command.InShards, t *slot.Table, e *Request) resp.Value {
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
	return resp.Raw(combine(how, replies))
}

func combine(how command.InShards, replies [][]byte) []byte {
	switch how {
	case command.AllShardsFirstReply:
		return replies[0]
	case command.AllShardsSum:
		return concatReplies(replies)
	case command.AllShardsAnyReply:
		return anyKey(replies)
	case command.AllShardsAnd:
		return minReplies(replies)
	}
	panic(fmt.Sprintf("shards: the replies of InShards %d cannot be combined", how))
}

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
		if hasKey(replies[i]) {
			return replies[i]
		}
	}
	return replies[0]
}

func hasKey(reply []byte) bool {
	_, key := router.SplitHeader(reply)
	return len(key) > 0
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
