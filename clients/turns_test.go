package clients

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/test/talk"
)

// TestSenderWaits: what a client sends is not taken faster than it is run, as long as the client takes its replies.
func TestSenderWaits(t *testing.T) {
	const sets, large = 1000, 64 << 10
	n := startNode(t)
	c, w := n.dial(t), n.wire(t)
	w.Send("CLIENT", "ID")
	r, err := w.Read()
	if err != nil {
		t.Fatal(err)
	}
	c.Want("CLIENT PAUSE 20000 WRITE", "OK")
	var sent atomic.Bool
	go func() {
		value := strings.Repeat("x", large)
		for range sets {
			w.Append("SET", "a", value)
			if w.Flush() != nil {
				return
			}
		}
		sent.Store(true)
	}()
	pattern := regexp.MustCompile(` qbuf=(\d+) `)
	most, same := 0, 0
	for end := time.Now().Add(talk.Patience); same < 300 && !sent.Load() && time.Now().Before(end); same++ {
		found := pattern.FindStringSubmatch(c.Say(fmt.Sprint("CLIENT LIST ID ", r.Int)))
		if found == nil {
			t.Fatal("the client is gone")
		}
		if n, _ := strconv.Atoi(found[1]); n > most {
			most, same = n, 0
		}
	}
	if most < aheadOfRepliesMax || most > aheadOfRepliesMax+4*large {
		t.Errorf("%d bytes were taken of a client whose commands wait, want %d", most, aheadOfRepliesMax)
	}
	c.Want("CLIENT UNPAUSE", "OK")
	for range sets {
		w.Want("+ OK")
	}
}

// TestSlowReadsLeaveOthersTheirTurn: a pipeline of reads that are short one by one does not keep the event loop.
func TestSlowReadsLeaveOthersTheirTurn(t *testing.T) {
	const least = 20 // a loop that is kept answers the other once or twice, however many reads there are
	reads := 5000
	if testing.Short() { // with the race detector each takes fifty times as long
		reads = 200
	}
	n := startNode(t, "--io-threads", "1")
	c, w := n.dial(t), n.wire(t)
	c.Want("SET bits "+strings.Repeat("x", 2_000_000), "OK") // no gap: zeros that were never written are counted faster
	for range reads {
		w.Append("BITCOUNT", "bits")
	}
	w.Send("PING")
	var done atomic.Bool
	go func() {
		for range reads {
			w.Want(": 8000000")
		}
		w.Want("+ PONG")
		done.Store(true)
	}()
	turns := 0
	for ; !done.Load(); turns++ {
		c.Want("PING", "PONG")
	}
	if turns < least {
		t.Errorf("another client was answered %d times meanwhile, want %d", turns, least)
	}
}

// TestWindowOfNewCommands: a session that had thousands of short commands under way begins anew with one that it has not sent before.
func TestWindowOfNewCommands(t *testing.T) {
	const set, copies = 1, 2
	var w window
	for range 20 {
		w.holds(pendingMax, set)
		w.open(0, 1000)
	}
	if w.holds(pendingMax-1, set) {
		t.Errorf("%d short commands are too many", pendingMax)
	}
	if w.open(0, 1000); !w.holds(windowFirst, copies) || w.holds(windowFirst-1, copies) || !w.holds(windowFirst, copies) {
		t.Errorf("a session that never sent such a command may have %d of them under way", w.size)
	}
}

// TestSubscribersAreSentAsItComes: the messages of a batch are not all made for thousands of subscribers before the first is sent.
func TestSubscribersAreSentAsItComes(t *testing.T) {
	const messages, large = 100, 100_000
	n := startNode(t, "--io-threads", "1")
	w := n.wire(t)
	w.Send("SUBSCRIBE", "a")
	w.Hears("* subscribe a 1")
	list := make([]keyspace.Message, messages)
	for i := range list {
		list[i] = keyspace.Message{Channel: []byte("a"), Payload: []byte(strings.Repeat("x", large))}
	}
	waits := make(chan int)
	l := n.loops[0]
	l.post(func() {
		l.hear(list)
		most := 0
		for _, s := range l.sessions {
			most = max(most, len(s.out))
		}
		waits <- most
	})
	if most := <-waits; most > messageBytesMax+2*large {
		t.Errorf("%d bytes of messages were made before any was sent, want %d", most, messageBytesMax)
	}
	for range messages {
		if r, err := w.Read(); err != nil || len(r.Elems) != 3 || len(r.Elems[2].Text) != large {
			t.Fatal(len(r.Elems), err)
		}
	}
}
