package clients

import (
	"bytes"
	"errors"
	"fmt"
	"net"
	"os"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/clients/internal/replyqueue"
	"github.com/redoubt-db/redoubt/sm"
	"github.com/redoubt-db/redoubt/test/lib/talk"
)

// TestFirstBurst starts a connection with a pipeline of GETs of large values. No more replies are
// built than the client reads, and it gets all of them in order. The same holds when the large
// values follow a pipeline of small ones.
func TestFirstBurst(t *testing.T) {
	t.Parallel()
	const large, gets = 3 << 20, 64
	n := startNode(t)
	c := n.dial(t)
	c.Want("SETRANGE big "+strconv.Itoa(large-1)+" x", fmt.Sprintf("(integer) %d", large))
	c.Want("SET small 1", "OK")
	for _, first := range []int{0, 4000} { // small ones open the window
		w := n.dial(t)
		w.Send("CLIENT", "ID")
		r, err := w.Read()
		if err != nil {
			t.Fatal(err)
		}
		for range first {
			w.Append("GET", "small")
		}
		if first > 0 {
			w.Send("PING")
			for range first + 1 {
				if _, err := w.Read(); err != nil {
					t.Fatal(err)
				}
			}
		}
		for i := range gets {
			w.Append("GET", "big")
			w.Append("ECHO", fmt.Sprint(i))
		}
		w.Send("STRLEN", "big")
		watchOutput(t, c, r.Int, large)
		for i := range gets {
			big, err := w.Read()
			if err != nil {
				t.Fatal(err)
			}
			if small, err := w.Read(); err != nil || len(big.Text) != large || small.Text != fmt.Sprint(i) {
				t.Fatalf("%d: %d bytes, then %s, %v", i, len(big.Text), small, err)
			}
		}
		if last, err := w.Read(); err != nil || last.Int != large {
			t.Fatalf("STRLEN = %s, %v", last, err)
		}
	}
}

// TestBurstOfChannels: replies to session commands are bounded too, however short the request.
func TestBurstOfChannels(t *testing.T) {
	t.Parallel()
	const large, asked = 1 << 20, 200
	n := startNode(t)
	ear, w := n.dial(t), n.dial(t)
	ear.Send("SUBSCRIBE", strings.Repeat("c", large))
	if _, err := ear.Read(); err != nil {
		t.Fatal(err)
	}
	w.Send("CLIENT", "ID")
	r, err := w.Read()
	if err != nil {
		t.Fatal(err)
	}
	for range asked {
		w.Append("PUBSUB", "CHANNELS")
	}
	w.Send("PING")
	watchOutput(t, n.dial(t), r.Int, unsentMax)
	for range asked {
		if r, err := w.Read(); err != nil || len(r.Elems) != 1 || len(r.Elems[0].Text) != large {
			t.Fatal(len(r.Elems), err)
		}
	}
	w.Expect("+ PONG")
}

// TestBurstAfterWrites mixes writes with GETs of large values, which run inline in the writes'
// batch. Replies that do not fit into the batch are built later, as the client reads, and show the
// state at their position, not the effects of later writes.
func TestBurstAfterWrites(t *testing.T) {
	t.Parallel()
	const large, rounds = 3 << 20, 60
	n := startNode(t)
	c := n.dial(t)
	c.Want("SETRANGE big "+strconv.Itoa(large-1)+" x", fmt.Sprintf("(integer) %d", large))
	w := n.dial(t)
	w.Send("CLIENT", "ID")
	r, err := w.Read()
	if err != nil {
		t.Fatal(err)
	}
	for i := range rounds {
		w.Append("SET", "n", fmt.Sprint(i))
		w.Append("GET", "big")
		w.Append("GET", "n")
		w.Append("ECHO", fmt.Sprint("echo", i))
	}
	w.Send("STRLEN", "big")
	watchOutput(t, c, r.Int, large)
	for i := range rounds {
		want := []string{"OK", strings.Repeat("\x00", large-1) + "x", fmt.Sprint(i), fmt.Sprint("echo", i)}
		for j := range want {
			if got, err := w.Read(); err != nil || got.Text != want[j] {
				t.Fatalf("round %d, reply %d: %.20q of %d bytes, %v; want %.20q", i, j, got.Text, len(got.Text), err, want[j])
			}
		}
	}
	if last, err := w.Read(); err != nil || last.Int != large {
		t.Fatalf("STRLEN = %s, %v", last, err)
	}
}

// listener returns a RESP3 client that is subscribed to the channel news, its ID, and another
// client that has set the key big to large bytes.
func (n *testNode) listener(t *testing.T, large int) (c *testClient, w *testClient, id int64) {
	t.Helper()
	c, w = n.dial(t), n.dial(t)
	c.Want("SETRANGE big "+strconv.Itoa(large-1)+" x", fmt.Sprintf("(integer) %d", large))
	w.Send("HELLO", "3")
	w.Next()
	w.Send("SUBSCRIBE", "news")
	w.Expect("> subscribe news 1")
	w.Send("CLIENT", "ID")
	r, err := w.Read()
	if err != nil {
		t.Fatal(err)
	}
	return c, w, r.Int
}

// TestTransactionOfLargeReplies: EXEC's reply is sent as the client reads it, and no message is
// inserted into it.
func TestTransactionOfLargeReplies(t *testing.T) {
	t.Parallel()
	const large, gets = 1 << 20, 100
	n := startNode(t)
	c, w, id := n.listener(t, large)
	w.Append("MULTI")
	for range gets {
		w.Append("GET", "big")
	}
	w.Append("INCR", "n")
	w.Append("EXEC")
	w.Send("ECHO", "behind")
	watchOutput(t, c, id, large)
	if bytes := n.Count().MemoryBytes; bytes < large*gets/2 || bytes > 2*large*gets {
		t.Errorf("the clients take %d bytes, want those of the reply", bytes)
	}
	c.Want("PUBLISH news 1", "(integer) 1")
	for range gets + 2 {
		w.Next()
	}
	exec, err := w.Read()
	if err != nil || len(exec.Elems) != gets+1 || exec.Elems[gets].Int != 1 {
		t.Fatalf("EXEC has %d replies, %v", len(exec.Elems), err)
	}
	for i, e := range exec.Elems[:gets] {
		if len(e.Text) != large {
			t.Fatalf("GET %d = %.40q", i, e.Text)
		}
	}
	w.Expect("> message news 1", "$ behind")
	w.Send("PING")
	w.Expect("+ PONG")
}

// TestTransactionsInARow: with two consecutive long replies of EXEC, no message is inserted into
// the second either.
func TestTransactionsInARow(t *testing.T) {
	t.Parallel()
	const large = 1 << 20
	gets := []int{2, 50} // of each transaction
	n := startNode(t)
	c, w, id := n.listener(t, large)
	for _, count := range gets {
		w.Append("MULTI")
		for range count {
			w.Append("GET", "big")
		}
		w.Append("EXEC")
	}
	w.Send("ECHO", "behind")
	watchOutput(t, c, id, large)
	c.Want("PUBLISH news 1", "(integer) 1")
	for i, count := range gets {
		for range count + 1 {
			w.Next()
		}
		if exec, err := w.Read(); err != nil || len(exec.Elems) != count || len(exec.Elems[count-1].Text) != large {
			t.Fatalf("EXEC %d has %d replies, %v; want %d", i+1, len(exec.Elems), err, count)
		}
	}
	w.Expect("> message news 1", "$ behind")
}

// TestCompactionPassesDeferredReads: another client's COMPACT does not make deferred reads fail.
func TestCompactionPassesDeferredReads(t *testing.T) {
	const large, reads = 1 << 20, 60
	n := startNode(t)
	c, w := n.dial(t), n.dial(t)
	c.Want("SETRANGE big "+strconv.Itoa(large-1)+" x", fmt.Sprintf("(integer) %d", large))
	w.Send("CLIENT", "ID")
	r, err := w.Read()
	if err != nil {
		t.Fatal(err)
	}
	w.Append("SET", "a", "b")
	for range reads - 1 {
		w.Append("GET", "big")
	}
	w.Send("GET", "big")
	watchOutput(t, c, r.Int, large)
	c.Want("SET big new", "OK")
	c.Want("COMPACT "+strings.TrimPrefix(c.Run("REVISION"), "(integer) "), "OK")
	if r, err := w.Read(); err != nil || r.Text != "OK" {
		t.Fatal(r, err)
	}
	newValues := 0
	for i := range reads {
		switch r, err := w.Read(); {
		case err != nil:
			t.Fatal(err)
		case r.Text == "new":
			newValues++
		case len(r.Text) != large || newValues > 0:
			t.Fatalf("reply %d is %.40q, after %d new ones", i, r.Text, newValues)
		}
	}
	if newValues == 0 {
		t.Error("no read was late")
	}
}

// TestUnauthenticatedClientThatNeverReads: a client without the password cannot make the node
// buffer replies that it does not read.
func TestUnauthenticatedClientThatNeverReads(t *testing.T) {
	const sent = 32 << 20
	stranger, err := net.Dial("tcp", startNode(t, "--requirepass", "secret").addr)
	if err != nil {
		t.Fatal(err)
	}
	defer stranger.Close()
	stranger.SetDeadline(time.Now().Add(talk.Timeout))
	pings := bytes.Repeat([]byte("PING\r\n"), sent/6)
	if n, err := stranger.Write(pings); err == nil || errors.Is(err, os.ErrDeadlineExceeded) {
		t.Errorf("%d bytes of PINGs were taken from a stranger who reads nothing, %v", n, err)
	}
}

// watchOutput checks that the output of a client that does not read stays within its bound, until
// it stops growing.
func watchOutput(t *testing.T, c *testClient, id int64, large int) {
	t.Helper()
	pattern := regexp.MustCompile(` omem=(\d+) `)
	largest, same := int64(0), 0
	for end := time.Now().Add(talk.Timeout); same < 100 && time.Now().Before(end); {
		list := c.Run(fmt.Sprint("CLIENT LIST ID ", id))
		found := pattern.FindStringSubmatch(list)
		if found == nil {
			t.Fatalf("CLIENT LIST = %s", strings.TrimSpace(list))
		}
		bytes, _ := strconv.ParseInt(found[1], 10, 64)
		if bytes > largest {
			largest, same = bytes, 0
		} else if largest > 0 {
			same++
		}
	}
	if largest <= 0 || largest > int64(replyqueue.WindowBytesMax+large+outputCheckBytes) {
		t.Errorf("%d bytes were made for a client that reads nothing, want %d at most", largest, replyqueue.WindowBytesMax+large)
	}
	t.Logf("%d bytes", largest)
}

func TestReplyOverHardLimitDisconnects(t *testing.T) {
	t.Parallel()
	n := startNode(t, "--client-output-buffer-limit", "normal 10kb 0 0")
	n.write(t, "SET k "+strings.Repeat("x", 20<<10))
	for _, pipeline := range []string{
		"GET k",         // on the loop
		"INCR n; GET k", // in apply
		"GETDEL k",
	} {
		c := n.stepped(t)
		if c.want(pipeline); !c.closed {
			t.Errorf("%.20s: the client stays connected", pipeline)
		}
	}
	c := n.stepped(t)
	c.pending.writes++
	if c.takeReply(make([]byte, sm.OwnedReplyMin), 0, false); !c.closed || !c.replies.IsEmpty() {
		t.Errorf("after a reply in pieces, closed is %v with %d bytes to send", c.closed, c.replies.BufferedBytes())
	}
}
