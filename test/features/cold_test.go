package features

import (
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/test/lib/wire"
)

// The load of the test of maxmemory: 150 MB of values. A third of them are stored in the leaves of
// their collections, and the others outside.
const (
	coldLimit  = 48 << 20
	coldSlack  = coldLimit / 2 // memory may exceed the limit by this much, between two checks and for values that are not in the log yet
	coldKeys   = 100           // hashes, and as many lists
	coldSize   = 650           // elements of each
	coldLong   = 2000
	coldShort  = 200
	coldAtOnce = 50 // elements added by one command
)

// coldValue returns the value of an element. One in five is long.
func coldValue(key, i int) string {
	word := fmt.Sprintf("%d/%d.", key, i)
	n := coldShort
	if i%5 > 1 {
		n = coldLong
	}
	return strings.Repeat(word, n/len(word)+1)[:n]
}

// coldNode is a server with less memory than data.
type coldNode struct {
	t *testing.T
	c *wire.Conn
}

// all sends many commands at once and checks each reply.
func (n *coldNode) all(count int, command func(i int) []string, check func(i int, reply wire.Reply)) {
	n.t.Helper()
	n.c.Deadline(time.Now().Add(time.Minute))
	for i := range count {
		n.c.Append(command(i)...)
	}
	if err := n.c.Flush(); err != nil {
		n.t.Fatal(err)
	}
	for i := range count {
		reply, err := n.c.Read()
		if err != nil && reply.Err() == nil {
			n.t.Fatal(err)
		}
		check(i, reply)
	}
}

// infoNumber returns a field of an INFO.
func infoNumber(t *testing.T, info, name string) int {
	t.Helper()
	_, rest, _ := strings.Cut(info, name+":")
	number, err := strconv.Atoi(rest[:max(0, strings.IndexFunc(rest, func(r rune) bool { return r < '0' || r > '9' }))])
	if err != nil {
		t.Fatal(err)
	}
	return number
}

// fits checks the server's memory without Go's heap. That contains garbage and, after a start, the
// part of the log that was applied again.
func (n *coldNode) fits(when string) {
	n.t.Helper()
	info := n.c.Ask(n.t, "INFO", "memory").Text
	heap := infoNumber(n.t, info, "used_memory_go_heap")
	used := infoNumber(n.t, info, "used_memory") - heap
	n.t.Logf("%s: %d MiB used, and %d of Go's heap", when, used>>20, heap>>20)
	if used > coldLimit+coldSlack {
		n.t.Errorf("%s: %d bytes of memory are used, where %d is the limit", when, used, coldLimit)
	}
}

func (n *coldNode) load() {
	for key := range coldKeys {
		for from := 0; from < coldSize; from += coldAtOnce {
			n.all(2, func(which int) []string {
				args := []string{"HSET", fmt.Sprint("h", key)}
				if which == 1 {
					args = []string{"RPUSH", fmt.Sprint("l", key)}
				}
				for i := from; i < from+coldAtOnce; i++ {
					if which == 0 {
						args = append(args, strconv.Itoa(i))
					}
					args = append(args, coldValue(key, i))
				}
				return args
			}, func(_ int, reply wire.Reply) {
				if reply.Err() != nil {
					n.t.Fatalf("key %d from %d on: %v", key, from, reply.Err())
				}
			})
		}
		if key%20 == 19 {
			n.fits(fmt.Sprint("after key ", key))
		}
	}
}

func (n *coldNode) check(when string) {
	n.t.Helper()
	for key := range coldKeys {
		n.all(2, func(which int) []string {
			return [][]string{{"HGETALL", fmt.Sprint("h", key)}, {"LRANGE", fmt.Sprint("l", key), "0", "-1"}}[which]
		}, func(which int, reply wire.Reply) {
			if len(reply.Elems) != (2-which)*coldSize {
				n.t.Fatalf("%s key %d has %d elements", when, key, len(reply.Elems))
			}
			for i := range coldSize {
				field, value := i, reply.Elems[i*(2-which)+1-which].Text
				if which == 0 {
					field, _ = strconv.Atoi(reply.Elems[2*i].Text)
				}
				if value != coldValue(key, field) {
					n.t.Fatalf("%s element %d of key %d is %.50s", when, field, key, value)
				}
			}
		})
	}
	n.fits(when)
}

// Hashes and lists may be several times larger than maxmemory. Their values move to disk, no write
// is refused, and everything can be read, even after a crash.
func TestValuesOfElementsGoCold(t *testing.T) {
	s := serve(t, "--maxmemory", strconv.Itoa(coldLimit))
	n := &coldNode{t, wire.MustDial(t, s.Addr)}
	n.load()
	n.check("loaded")
	n.c = wire.MustDial(t, s.MustRestart(t).Addr)
	n.check("after a crash")
	for i := range 20 {
		if got, want := n.c.Ask(t, "LPOP", "l1").String(), strconv.Quote(coldValue(1, i)); got != want {
			t.Errorf("item %d popped is %.50s, want %.50s", i, got, want)
		}
	}
}
