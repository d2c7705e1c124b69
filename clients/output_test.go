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

	"github.com/redoubt-db/redoubt/test/talk"
)

// TestFirstBurst sends, as the first thing on a connection, a pipeline of GETs of large values: no more replies are made than the
// client takes, and it gets all of them in order, and behind them those of a pipeline of small ones with a large jump.
func TestFirstBurst(t *testing.T) {
	t.Parallel()
	const large, gets = 3 << 20, 64
	n := startNode(t)
	c := n.dial(t)
	c.Want("SETRANGE big "+strconv.Itoa(large-1)+" x", fmt.Sprintf("(integer) %d", large))
	c.Want("SET small 1", "OK")
	for _, first := range []int{0, 4000} { // small ones open the window
		w := n.wire(t)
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

// TestBurstOfChannels: what the session answers itself is not made beyond its bound either, however short the question.
func TestBurstOfChannels(t *testing.T) {
	t.Parallel()
	const large, asked = 1 << 20, 200
	n := startNode(t)
	ear, w := n.wire(t), n.wire(t)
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
	w.Want("+ PONG")
}

// TestBurstBehindWrites mixes writes with GETs of large values, which ride in the writes' batch. What the batch has no room for is made
// later, for a client that takes it, and shows what was true at its place: not what the writes behind it made of that.
func TestBurstBehindWrites(t *testing.T) {
	t.Parallel()
	const large, rounds = 3 << 20, 60
	n := startNode(t)
	c := n.dial(t)
	c.Want("SETRANGE big "+strconv.Itoa(large-1)+" x", fmt.Sprintf("(integer) %d", large))
	w := n.wire(t)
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

// listener is a client of RESP3 that subscribes to news, with its id, and another one, which has set big to so many bytes.
func (n *testNode) listener(t *testing.T, large int) (c *testClient, w *wireClient, id int64) {
	t.Helper()
	c, w = n.dial(t), n.wire(t)
	c.Want("SETRANGE big "+strconv.Itoa(large-1)+" x", fmt.Sprintf("(integer) %d", large))
	w.Send("HELLO", "3")
	w.Next()
	w.Send("SUBSCRIBE", "news")
	w.Hears("> subscribe news 1")
	w.Send("CLIENT", "ID")
	r, err := w.Read()
	if err != nil {
		t.Fatal(err)
	}
	return c, w, r.Int
}

// TestTransactionOfLargeReplies: EXEC's reply is given to the client as it takes it, and no message gets into its middle.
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
	if bytes := n.Count().Bytes; bytes < large*gets/2 || bytes > 2*large*gets {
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
	w.Hears("> message news 1", "$ behind")
	w.Send("PING")
	w.Hears("+ PONG")
}

// TestTransactionsInARow: of two long replies of EXEC, one behind the other, no message gets into the second either.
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
	w.Hears("> message news 1", "$ behind")
}

// TestCompactionPassesLateReads: another client's COMPACT costs nobody the answers to reads that were put off.
func TestCompactionPassesLateReads(t *testing.T) {
	const large, reads = 1 << 20, 60
	n := startNode(t)
	c, w := n.dial(t), n.wire(t)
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
	c.Want("COMPACT "+strings.TrimPrefix(c.Say("REVISION"), "(integer) "), "OK")
	if r, err := w.Read(); err != nil || r.Text != "OK" {
		t.Fatal(r, err)
	}
	news := 0
	for i := range reads {
		switch r, err := w.Read(); {
		case err != nil:
			t.Fatal(err)
		case r.Text == "new":
			news++
		case len(r.Text) != large || news > 0:
			t.Fatalf("reply %d is %.40q, after %d new ones", i, r.Text, news)
		}
	}
	if news == 0 {
		t.Error("no read was late")
	}
}

// TestStrangerThatNeverReads: a client without the password cannot make the node keep replies that it does not take.
func TestStrangerThatNeverReads(t *testing.T) {
	const sent = 32 << 20
	stranger, err := net.Dial("tcp", startNode(t, "--requirepass", "secret").addr)
	if err != nil {
		t.Fatal(err)
	}
	defer stranger.Close()
	stranger.SetDeadline(time.Now().Add(talk.Patience))
	pings := bytes.Repeat([]byte("PING\r\n"), sent/6)
	if n, err := stranger.Write(pings); err == nil || errors.Is(err, os.ErrDeadlineExceeded) {
		t.Errorf("%d bytes of PINGs were taken from a stranger who reads nothing, %v", n, err)
	}
}

// watchOutput holds a client that does not read to what may be made for it, until nothing more is.
func watchOutput(t *testing.T, c *testClient, id int64, large int) {
	t.Helper()
	pattern := regexp.MustCompile(` omem=(\d+) `)
	most, same := int64(0), 0
	for end := time.Now().Add(talk.Patience); same < 100 && time.Now().Before(end); {
		list := c.Say(fmt.Sprint("CLIENT LIST ID ", id))
		found := pattern.FindStringSubmatch(list)
		if found == nil {
			t.Fatalf("CLIENT LIST = %s", strings.TrimSpace(list))
		}
		bytes, _ := strconv.ParseInt(found[1], 10, 64)
		if bytes > most {
			most, same = bytes, 0
		} else if most > 0 {
			same++
		}
	}
	if most <= 0 || most > int64(aheadMax+large+unsentCheck) {
		t.Errorf("%d bytes were made for a client that reads nothing, want %d at most", most, aheadMax+large)
	}
	t.Logf("%d bytes", most)
}

// TestTimeoutSparesWhoWaits: only silence is punished, not a command that takes long, nor a client that takes a long reply slowly.
func TestTimeoutSparesWhoWaits(t *testing.T) {
	t.Parallel()
	const large = 64 << 20
	n := startNode(t, "--timeout", "3600")
	c, w := n.dial(t), n.wire(t)
	c.Want("SETRANGE big "+strconv.Itoa(large-1)+" x", fmt.Sprintf("(integer) %d", large))
	hourLater := func() {
		for _, s := range n.clients.all() {
			if loaded(s.info.name.Load(), "") == "late" {
				s.info.lastUsed.Store(-int64(2 * time.Hour))
			}
		}
		n.closeIdle()
		c.Say("CLIENT LIST") // behind what that has posted to the loop
	}
	w.Send("CLIENT", "SETNAME", "late")
	w.Want("+ OK")
	w.Send("DEBUG", "SLEEP", "0.2")
	talk.Until(t, "it waits", func() bool {
		return strings.Contains(c.Say("CLIENT LIST"), "name=late") && strings.Contains(c.Say("CLIENT LIST"), "cmd=debug")
	})
	hourLater()
	w.Want("+ OK")
	w.Send("GET", "big")
	talk.Until(t, "it has a reply to take", func() bool { return strings.Contains(c.Say("CLIENT LIST"), "cmd=get") })
	hourLater()
	if r, err := w.Read(); err != nil || len(r.Text) != large {
		t.Fatalf("%d bytes came, %v", len(r.Text), err)
	}
	hourLater()
	if r, err := w.Read(); err == nil {
		t.Errorf("an idle client got %s", r)
	}
}

// TestWindowOfLongWrites: a session whose writes take long has few of them under way, since others' come behind them.
func TestWindowOfLongWrites(t *testing.T) {
	for _, x := range []struct {
		each time.Duration
		want int
	}{{time.Microsecond, pendingMax}, {2 * time.Millisecond, 25}, {time.Second, 1}} {
		var w window
		for range 20 {
			w.holds(pendingMax, 1)
			w.open(0, int64(x.each))
		}
		if w.size != x.want {
			t.Errorf("writes of %s: %d at a time, want %d", x.each, w.size, x.want)
		}
	}
}

// TestTimeoutSparesListeners: `timeout` closes clients that say nothing, but not those that are there to listen.
func TestTimeoutSparesListeners(t *testing.T) {
	n := startNode(t, "--timeout", "1000")
	for _, line := range []string{"SUBSCRIBE news", "PSUBSCRIBE n*", "MONITOR", "CLIENT SETNAME silent"} {
		c := n.wire(t)
		c.Send(strings.Fields(line)...)
		if _, err := c.Read(); err != nil {
			t.Fatal(err)
		}
	}
	for _, s := range n.clients.all() {
		s.info.lastUsed.Store(n.mono() - int64(time.Hour))
	}
	n.closeIdle()
	list := n.dial(t).Say("CLIENT LIST")
	for _, want := range []string{"cmd=subscribe", "cmd=psubscribe", "cmd=monitor"} {
		if !strings.Contains(list, want) {
			t.Errorf("after the time-out CLIENT LIST = %s, want %s in it", list, want)
		}
	}
	if strings.Contains(list, "name=silent") {
		t.Errorf("a silent client is still there: %s", list)
	}
}
