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
	"github.com/redoubt-db/redoubt/test/lib/need"
	"github.com/redoubt-db/redoubt/test/lib/race"
	"github.com/redoubt-db/redoubt/test/lib/talk"
)

// TestSenderWaits: a client's input is not read faster than it is run, as long as the client reads
// its replies.
func TestSenderWaits(t *testing.T) {
	const sets, large = 1000, 64 << 10
	n := startNode(t)
	c, w := n.dial(t), n.dial(t)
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
	largest, same := 0, 0
	for end := time.Now().Add(talk.Timeout); same < 300 && !sent.Load() && time.Now().Before(end); same++ {
		found := pattern.FindStringSubmatch(c.Run(fmt.Sprint("CLIENT LIST ID ", r.Int)))
		if found == nil {
			t.Fatal("the client is gone")
		}
		if n, _ := strconv.Atoi(found[1]); n > largest {
			largest, same = n, 0
		}
	}
	if largest < readAheadMax || largest > readAheadMax+4*large {
		t.Errorf("%d bytes were taken of a client whose commands wait, want %d", largest, readAheadMax)
	}
	c.Want("CLIENT UNPAUSE", "OK")
	for range sets {
		w.Expect("+ OK")
	}
}

// TestSlowReadsDoNotStarveOthers: a pipeline of individually short reads does not monopolize the
// event loop.
func TestSlowReadsDoNotStarveOthers(t *testing.T) {
	race.SkipSlow(t)
	const repliesMin = 20 // a monopolized loop answers the other client once or twice, however many reads there are
	reads := need.Count(5000)
	if race.Enabled { // each takes fifty times as long
		reads = 200
	}
	n := startNode(t, "--io-threads", "1")
	c, w := n.dial(t), n.dial(t)
	c.Want("SET bits "+strings.Repeat("x", 2_000_000), "OK") // no gap: zeros that were never written are counted faster
	for range reads {
		w.Append("BITCOUNT", "bits")
	}
	w.Send("PING")
	var done atomic.Bool
	go func() {
		for range reads {
			w.Expect(": 8000000")
		}
		w.Expect("+ PONG")
		done.Store(true)
	}()
	replies := 0
	for ; !done.Load(); replies++ {
		c.Want("PING", "PONG")
	}
	if replies < repliesMin {
		t.Errorf("another client was answered %d times meanwhile, want %d", replies, repliesMin)
	}
}

// TestMessagesAreSentIncrementally: the messages of a batch are not all encoded for thousands of
// subscribers before the first is sent.
func TestMessagesAreSentIncrementally(t *testing.T) {
	const messages, large = 100, 100_000
	n := startNode(t, "--io-threads", "1")
	w := n.dial(t)
	w.Send("SUBSCRIBE", "a")
	w.Expect("* subscribe a 1")
	list := make([]keyspace.PubSubMessage, messages)
	for i := range list {
		list[i] = keyspace.PubSubMessage{Channel: []byte("a"), Payload: []byte(strings.Repeat("x", large))}
	}
	waits := make(chan int)
	l := n.loops[0]
	l.post(func() {
		l.deliverMessages(list)
		largest := 0
		for _, s := range l.sessionsByID {
			largest = max(largest, s.replies.BufferedBytes())
		}
		waits <- largest
	})
	if largest := <-waits; largest > messageBytesMax+2*large {
		t.Errorf("%d bytes of messages were made before any was sent, want %d", largest, messageBytesMax)
	}
	for range messages {
		if r, err := w.Read(); err != nil || len(r.Elems) != 3 || len(r.Elems[2].Text) != large {
			t.Fatal(len(r.Elems), err)
		}
	}
}

// TestSlowScriptsShareOneSlice: the loop polls its sockets between the scripts of many clients.
func TestSlowScriptsShareOneSlice(t *testing.T) {
	const clients, call = 50, `EVAL_RO "local n = 0 for i = 1, 300000 do n = n + i % 7 end return 1" 0`
	n := startNode(t)
	n.dial(t).Want(call, "(integer) 1")
	first := n.stepped(t)
	sockets := make([]*fakeSocket, clients)
	answered := func() (count int) {
		for _, socket := range sockets {
			count += strings.Count(socket.String(), ":1\r\n")
		}
		return count
	}
	first.loop.Begin()
	for i := range sockets {
		sockets[i] = &fakeSocket{}
		s := first.loop.newSession(sockets[i])
		t.Cleanup(s.close)
		s.feed([]byte(call + "\r\n"))
	}
	if first.loop.End(); answered() > clients/2 {
		t.Errorf("the loop has run %d scripts without a poll", answered())
	}
	first.runUntil("all scripts have run", func() bool { return answered() == clients })
}
