package shards

import (
	"bytes"
	"math/rand/v2"
	"strconv"

	"github.com/redoubt-db/redoubt/resp"
	"github.com/redoubt-db/redoubt/shards/slot"
)

// ForAll has the commands without keys that a Forwarder runs in all shards, by their names in lower case. None of them is atomic across shards.
var ForAll = map[string]func(*Forwarder, *slot.Table, *Errand) resp.Value{
	"dbsize": gathered(joined), "keys": gathered(joined), "randomkey": gathered(anyKey), "scan": (*Forwarder).scan,
	"flushall": gathered(same), "flushdb": gathered(same), "script|load": gathered(same), "script|flush": gathered(same), "script|exists": gathered(least),
}

// gathered returns a function that asks each shard, and makes one reply of theirs.
func gathered(combine func(replies [][]byte) []byte) func(*Forwarder, *slot.Table, *Errand) resp.Value {
	return func(f *Forwarder, t *slot.Table, e *Errand) resp.Value {
		var replies [][]byte
		for _, s := range t.Shards {
			v := f.persist(e, s.ID)
			if v.IsError() {
				return v
			}
			replies = append(replies, v.Encode(e.Caller.Proto))
		}
		return resp.Raw(combine(replies))
	}
}

// head returns the number in the first line of a reply, and the other lines.
func head(reply []byte) (n int, rest []byte) {
	line, rest, _ := bytes.Cut(reply[1:], []byte("\r\n"))
	n, _ = strconv.Atoi(string(line))
	return n, rest
}

func same(replies [][]byte) []byte { return replies[0] }

// joined adds up integers, or joins arrays.
func joined(replies [][]byte) []byte {
	var all []byte
	count := 0
	for _, r := range replies {
		n, rest := head(r)
		count, all = count+n, append(all, rest...)
	}
	return append(resp.AppendHeader(nil, replies[0][0], count), all...)
}

func anyKey(replies [][]byte) []byte {
	for _, i := range rand.Perm(len(replies)) {
		if _, key := head(replies[i]); len(key) > 0 {
			return replies[i]
		}
	}
	return replies[0]
}

// least takes equally long arrays of 0 and 1, and returns 1 where all have it.
func least(replies [][]byte) []byte {
	all := replies[0]
	for _, r := range replies {
		for i := range min(len(all), len(r)) {
			all[i] = min(all[i], r[i])
		}
	}
	return all
}

// cursorBits is how many bits a shard's own cursor has. Above them is the shard's place in the list; the whole still fits into a double.
const cursorBits = 42

// scan goes through one shard after the other.
func (f *Forwarder) scan(t *slot.Table, e *Errand) resp.Value {
	args := e.Commands[0]
	cursor, err := strconv.ParseUint(string(args[1]), 10, 64)
	at := cursor >> cursorBits
	if err != nil || at >= uint64(len(t.Shards)) {
		return resp.Error("ERR invalid cursor")
	}
	args[1] = strconv.AppendUint(nil, cursor-at<<cursorBits, 10)
	v := f.persist(e, t.Shards[at].ID)
	lines := bytes.SplitN(v.Encode(e.Caller.Proto), []byte("\r\n"), 4) // of the array, the cursor's length, the cursor, and the keys
	if len(lines) < 4 {
		return v
	}
	if cursor, _ = strconv.ParseUint(string(lines[2]), 10, 64); cursor == 0 {
		at = (at + 1) % uint64(len(t.Shards))
	}
	return resp.Array(resp.Bulk(strconv.AppendUint(nil, at<<cursorBits|cursor, 10)), resp.Raw(lines[3]))
}
