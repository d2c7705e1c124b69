package shards

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/internal/slot"
	"github.com/redoubt-db/redoubt/mvcc"
	"github.com/redoubt-db/redoubt/resp"
	"github.com/redoubt-db/redoubt/shards/router"
)

// movingKeys answers commands on all keys for two shards with real tables. It moves the slot of key
// b before one of the requests.
type movingKeys struct {
	nodes        [2]stepNode
	keys         map[string]bool
	requestsLeft int // before the move
}

func (m *movingKeys) has(n stepNode, key string) bool {
	return m.keys[key] && n.table().Spans.At(slot.Of([]byte(key))).Owner == n.table().Self
}

// move gives the slot of a key to the other shard.
func (m *movingKeys) move(key string) {
	n, from, to := slot.Of([]byte(key)), m.nodes[0], m.nodes[1]
	if to.table().Serves(n) {
		from, to = to, from
	}
	to.succeeds(to.change(slot.Change{Op: slot.RequestSlots, Slots: slot.Range(n, n)}, nil))
	for range 2 { // one call begins the import, and one commits it
		to.succeeds(to.fetch(to.table()))
	}
	from.succeeds(from.sweep(from.table()))
	to.want(to.table().Serves(n), "true")
}

func (m *movingKeys) send(e *Request, ids ...uint64) []resp.Value {
	if m.requestsLeft--; m.requestsLeft == -1 {
		m.move("b")
	}
	n := m.nodes[slices.IndexFunc(m.nodes[:], func(n stepNode) bool { return n.table().Self == ids[0] })]
	var keys []resp.Value
	cursor, next := uint64(0), uint64(0)
	if len(e.Args) > 1 {
		cursor, _ = strconv.ParseUint(string(e.Args[1]), 10, 64)
	}
	for _, key := range slices.Sorted(maps.Keys(m.keys)) {
		switch position := uint64(key[0]) * mvcc.CursorStep; {
		case !m.has(n, key) || position < cursor || next != 0:
		case string(e.Args[0]) == "SCAN" && len(keys) == 1:
			next = position
		default:
			keys, m.keys[key] = append(keys, resp.BulkString(key)), e.ReadOnly
		}
	}
	switch string(e.Args[0]) {
	case "SCAN":
		return []resp.Value{scanReply(next, resp.Array(keys...))}
	case "KEYS":
		return []resp.Value{resp.Array(keys...)}
	}
	return []resp.Value{resp.Int(int64(len(keys)))}
}

func namesIn(array []byte) (names []string) {
	for _, element := range router.Elements(array) {
		_, name := router.SplitHeader(element)
		names = append(names, strings.TrimSpace(string(name)))
	}
	return names
}

// TestCommandsOnAllKeysMissNoMovingSlot moves a slot in each direction before each request.
func TestCommandsOnAllKeysMissNoMovingSlot(t *testing.T) {
	playSteps(t, func(first, second, _ stepNode) {
		m := &movingKeys{nodes: [2]stepNode{first, second}}
		m.move("c")
		run := func(f *Forwarder, how command.InShards, line string) []byte {
			e := requestOf(line)
			e.ReadOnly = line != "DELPREFIX"
			return f.DoOnAllKeys(how, e).Encode(resp.RESP2)
		}
		results := map[string]func(*Forwarder) string{
			"[a b c d]": func(f *Forwarder) string {
				return fmt.Sprint(slices.Sorted(slices.Values(namesIn(run(f, command.AllShardsSum, "KEYS")))))
			},
			":4\r\n": func(f *Forwarder) string { return string(run(f, command.AllShardsSum, "DBSIZE")) },
			":4\r\nmap[a:false b:false c:false d:false]": func(f *Forwarder) string {
				return string(run(f, command.AllShardsSum, "DELPREFIX")) + fmt.Sprint(m.keys)
			},
			"abcd": func(f *Forwarder) string {
				var names []string
				for cursor := "0"; len(names) == 0 || cursor != "0"; {
					reply := run(f, command.AllShardsByCursor, "SCAN "+cursor)
					if reply[0] == '-' {
						return string(reply)
					}
					cursor, names = namesIn(reply)[0], append(names, namesIn(router.Elements(reply)[1])...)
				}
				return strings.Join(slices.Compact(slices.Sorted(slices.Values(names))), "")
			},
		}
		for _, want := range slices.Sorted(maps.Keys(results)) {
			for i := range 16 {
				m.keys, m.requestsLeft = map[string]bool{"a": true, "b": true, "c": true, "d": true}, i/4
				if got := results[want](m.nodes[i/2%2].NewForwarder(m.send)); got != want {
					t.Errorf("case %d: got %q, want %q", i, got, want)
				}
			}
		}
	})
}

func TestCursorsOfLayout(t *testing.T) {
	for _, count := range []int{1, 2, 3, slot.ShardsMax} {
		l := layout{spans: slot.Spans{{Last: slot.Count - 1, Owner: 1, Epoch: 1}}, owners: make([]uint64, count)}
		const ownLast = mvcc.CursorEnd - mvcc.CursorStep
		cursor := l.cursor(count-1, ownLast)
		if index, own := l.parseCursor(cursor); index != count-1 || own != ownLast || uint64(float64(cursor+1)) != cursor+1 {
			t.Errorf("%d owners: cursor %d is read as owner %d at %d", count, cursor, index, own)
		}
		l.spans[0].Epoch++
		for _, other := range []uint64{cursor, ownLast} {
			if index, own := l.parseCursor(other); index != 0 || own != 0 {
				t.Errorf("%d owners: cursor %d of another layout continues with owner %d at %d", count, other, index, own)
			}
		}
	}
}
