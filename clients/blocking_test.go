package clients

import (
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/test/lib/talk"
)

// untilBlocked returns when want clients are blocked.
func (n *testNode) untilBlocked(t *testing.T, want int64) {
	t.Helper()
	c := n.dial(t)
	defer c.Close()
	line := fmt.Sprintf("blocked_clients:%d\r\n", want)
	for end := time.Now().Add(talk.Timeout); ; {
		r, err := c.Do("INFO", "clients")
		if err != nil {
			t.Fatal(err)
		}
		if strings.Contains(r.Text, line) {
			return
		}
		if time.Now().After(end) {
			t.Fatalf("INFO clients = %s, want %s", r.Text, line)
		}
	}
}

// blockClients returns clients that have sent the same command one after the other, so that they
// are blocked in this order.
func (n *testNode) blockClients(t *testing.T, count int, command ...string) (list []*testClient) {
	t.Helper()
	before := n.blockedClients.blockedCount.Load()
	for i := range count {
		c := n.dial(t)
		c.Send(command...)
		n.untilBlocked(t, before+int64(i)+1)
		list = append(list, c)
	}
	return list
}

// wantNoWaiters fails unless the node has forgotten all clients that waited.
func (n *testNode) wantNoWaiters(t *testing.T) {
	t.Helper()
	n.untilBlocked(t, 0)
	if keys, _ := n.blockedClients.KeyCounts(); keys != 0 || n.blockedClients.Any() {
		t.Errorf("clients wait for %d keys, and nobody is blocked", keys)
	}
}

// TestBlockedRelease checks each command's reply when an element arrives and when none does, in
// both protocols.
func TestBlockedRelease(t *testing.T) {
	n := startNode(t)
	c := n.dial(t)
	for _, test := range []struct{ command, write, reply, reply3, timeout, timeout3 string }{
		{"BLPOP a b 0.02", "RPUSH b 1 2", "* b 1", "* b 1", "* ", "_ "},
		{"BRPOP a b 0.02", "RPUSH b 1 2", "* b 2", "* b 2", "* ", "_ "},
		{"BLMOVE a b LEFT RIGHT 0.02", "RPUSH a 1", "$ 1", "$ 1", "* ", "_ "},
		{"BRPOPLPUSH a b 0.02", "RPUSH a 1", "$ 1", "$ 1", "* ", "_ "},
		{"BLMPOP 0.02 2 a b LEFT COUNT 2", "RPUSH b 1 2 3", "* b ", "* b ", "* ", "_ "},
		{"BZPOPMIN a b 0.02", "ZADD b 1 x 2 y", "* b x 1", "* b x 1", "* ", "_ "},
		{"BZPOPMAX a b 0.02", "ZADD b 1 x 2 y", "* b y 2", "* b y 2", "* ", "_ "},
		{"BZMPOP 0.02 2 a b MAX", "ZADD b 1 x", "* b ", "* b ", "* ", "_ "},
	} {
		for _, hello := range []string{"2", "3"} {
			w := n.dial(t)
			w.Send("HELLO", hello)
			w.Next()
			want, null := test.reply, test.timeout
			if hello == "3" {
				want, null = test.reply3, test.timeout3
			}
			w.Send(strings.Fields(test.command)...)
			w.Expect(null)
			w.Send(strings.Fields(strings.Replace(test.command, "0.02", "0", 1))...)
			n.untilBlocked(t, 1)
			c.Run(test.write)
			if got := w.Next(); got != want {
				t.Errorf("%s in RESP%s = %q, want %q", test.command, hello, got, want)
			}
			c.Want("FLUSHALL", "OK")
			n.wantNoWaiters(t)
		}
	}
}

// TestBlockedInOrder pushes in one pipeline, in one command, in a transaction and one by one.
func TestBlockedInOrder(t *testing.T) {
	t.Parallel()
	const clients = 10
	push := map[string]func(p *testClient){
		"pipeline": func(p *testClient) {
			for i := range clients {
				p.Append("RPUSH", "x", strconv.Itoa(i))
			}
		},
		"command": func(p *testClient) { p.Append("RPUSH", "x", "0", "1", "2", "3", "4", "5", "6", "7", "8", "9") },
		"transaction": func(p *testClient) {
			p.Append("MULTI")
			for i := range clients {
				p.Append("RPUSH", "x", strconv.Itoa(i))
			}
			p.Append("EXEC")
		},
		"rename": func(p *testClient) {
			p.Append("RPUSH", "y", "0", "1", "2", "3", "4", "5", "6", "7", "8", "9")
			p.Append("RENAME", "y", "x")
		},
	}
	n := startNode(t)
	for name, do := range push {
		list := n.blockClients(t, clients, "BLPOP", "x", "0")
		p := n.dial(t)
		do(p)
		if err := p.Flush(); err != nil {
			t.Fatal(err)
		}
		for i, c := range list {
			if got, want := c.Next(), fmt.Sprintf("* x %d", i); got != want {
				t.Errorf("%s: client %d got %q, want %q", name, i, got, want)
			}
		}
		n.wantNoWaiters(t)
	}
	list := n.blockClients(t, clients, "BLPOP", "x", "0")
	p := n.dial(t)
	for i, c := range list {
		p.Send("RPUSH", "x", strconv.Itoa(i))
		p.Expect(": 1")
		c.Expect(fmt.Sprintf("* x %d", i))
	}
	n.wantNoWaiters(t)
}

// TestBlockedBeforePop has a push and a pop in one pipeline: a waiting client is served between
// them.
func TestBlockedBeforePop(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	for range 50 {
		w := n.blockClients(t, 1, "BLPOP", "x", "0")[0]
		p := n.dial(t)
		p.Append("RPUSH", "x", "a")
		p.Append("LPOP", "x")
		p.Append("RPUSH", "x", "b", "c")
		p.Append("LPOP", "x")
		p.Append("LPOP", "x")
		if err := p.Flush(); err != nil {
			t.Fatal(err)
		}
		p.Expect(": 1", "$ ", ": 2", "$ b", "$ c")
		w.Expect("* x a")
	}
	n.wantNoWaiters(t)
}

// TestBlockedChain moves an element along clients that wait for one another's destination.
func TestBlockedChain(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	a := n.blockClients(t, 1, "BLMOVE", "a", "b", "LEFT", "LEFT", "0")[0]
	b := n.blockClients(t, 1, "BRPOPLPUSH", "b", "c", "0")[0]
	c := n.blockClients(t, 1, "BLPOP", "c", "0")[0]
	round := n.blockClients(t, 3, "BLMOVE", "r", "r", "LEFT", "LEFT", "0")
	p := n.dial(t)
	p.Append("RPUSH", "a", "x")
	p.Append("EXISTS", "a", "b", "c")
	p.Append("RPUSH", "r", "y")
	p.Append("LRANGE", "r", "0", "-1")
	if err := p.Flush(); err != nil {
		t.Fatal(err)
	}
	p.Expect(": 1", ": 0", ": 1", "* y")
	a.Expect("$ x")
	b.Expect("$ x")
	c.Expect("* c x")
	for _, r := range round {
		r.Expect("$ y")
	}
	n.wantNoWaiters(t)
}

// TestBlockedForSeveral: a client that waits for a number of items lets others pass while there are
// fewer, and is served first once there are enough.
func TestBlockedForSeveral(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	three := n.blockClients(t, 1, "BLMOVEM", "a", "b", "LEFT", "RIGHT", "0", "EXACTLY", "3", "BULK")[0]
	one := n.blockClients(t, 1, "BLPOP", "a", "0")[0]
	p := n.dial(t)
	push := func(items ...string) {
		t.Helper()
		p.Send(append([]string{"RPUSH", "a"}, items...)...)
		p.Expect(fmt.Sprint(": ", len(items)))
	}
	push("1")
	one.Expect("* a 1") // from another batch, as the first might have been served
	push("2", "3")
	p.Send("RPUSH", "a", "4", "5")
	p.Expect(": 4")
	three.Expect("* 2 3 4")
	p.Send("LRANGE", "a", "0", "-1")
	p.Expect("* 5")

	p.Send("DEL", "a", "b")
	p.Expect(": 2")
	some := n.blockClients(t, 2, "BLMOVEM", "a", "b", "LEFT", "RIGHT", "0", "COUNT", "2", "OBO")
	behind := n.blockClients(t, 1, "BLPOP", "b", "0")[0]
	push("1", "2", "3")
	some[0].Expect("* 1 2")
	some[1].Expect("* 3")
	behind.Expect("* b 1")
	p.Send("LRANGE", "b", "0", "-1")
	p.Expect("* 2 3")
	n.wantNoWaiters(t)
}

// TestBlockedWakeUps covers every other way in which a key can get elements.
func TestBlockedWakeUps(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	c := n.dial(t)
	c.Want("RPUSH src 1", "(integer) 1")
	dump := c.Run("DUMP src")
	c.Want("FLUSHALL", "OK")
	for _, test := range []struct{ blocked, reply, writes string }{
		{"BLPOP x 0", "* x 1", "RPUSH y 1|RENAME y x"},
		{"BLPOP x 0", "* x 1", "RPUSH y 1|RENAMENX y x"},
		{"BLPOP x 0", "* x 1", "RPUSH y 1|COPY y x|DEL y"},
		{"BLPOP x 0", "* x 1", "SET x s|RPUSH y 1|COPY y x REPLACE"},
		{"BLPOP x 0", "* x 1", "RESTORE x 0 " + dump},
		{"BLPOP x 0", "* x 1", "SADD s 1|SORT s STORE x"},
		{"BLPOP x 0", "* x 1", "SELECT 1|RPUSH x 1|MOVE x 0|SELECT 0"},
		{"BLPOP x 0", "* x 1", "SELECT 1|RPUSH x 1|SELECT 0|SWAPDB 0 1"},
		{"BLPOP x 0", "* x 2", "MULTI|RPUSH x 1|DEL x|SET x s|DEL x|RPUSH x 2|EXEC"},
		{"BLPOP x 0", "* x 1", "SET x s|ZADD x 1 1|DEL x|RPUSH x 1"},
		{"BLPOP x y 0", "* y 1", "SET x s|RPUSH y 1"},
		{"BLMPOP 0 2 x y LEFT", "* y ", "SET x s|RPUSH y 1"},
		{"BLPOP x y 0", "* y 2", "MULTI|RPUSH y 2|RPUSH x 1|EXEC"},
		{"BLPOP x x x 0", "* x 1", "RPUSH x 1"},
		{"BZPOPMIN x 0", "* x m 1", "ZADD y 1 m|ZUNIONSTORE x 1 y"},
		{"BZPOPMIN x 0", "* x m 1", "ZADD y 1 m|ZRANGESTORE x y 0 -1"},
		{"BZPOPMIN x 0", "* x m 1", "ZINCRBY x 1 m"},
		{"BZPOPMIN x 0", "* x m 1", "RPUSH x 1|DEL x|ZADD x NX 1 m"},
		{"BLMOVE x d LEFT LEFT 0", "- WRONGTYPE Operation against a key holding the wrong kind of value", "SET d s|RPUSH x 1"},
	} {
		w := n.blockClients(t, 1, strings.Fields(test.blocked)...)[0]
		for _, line := range strings.Split(test.writes, "|") {
			c.Run(line)
		}
		if got := w.Next(); got != test.reply {
			t.Errorf("%s behind %s = %q, want %q", test.blocked, test.writes, got, test.reply)
		}
		c.Want("FLUSHALL", "OK")
		n.wantNoWaiters(t)
	}
}

// TestBlockedPassesElementOn: a client that cannot take what came leaves it to the next.
func TestBlockedPassesElementOn(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	c := n.dial(t)
	c.Want("SET d s", "OK")
	bad := n.blockClients(t, 1, "BLMOVE", "x", "d", "LEFT", "LEFT", "0")[0]
	good := n.blockClients(t, 1, "BLPOP", "x", "0")[0]
	c.Want("RPUSH x 1", "(integer) 1")
	bad.Expect("- WRONGTYPE Operation against a key holding the wrong kind of value")
	good.Expect("* x 1")
	n.wantNoWaiters(t)
}

// TestBlockedElsewhere: keys of the same name in another database, or of another type, neither
// serve nor obstruct a waiting client.
func TestBlockedElsewhere(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	c := n.dial(t)
	lists := n.blockClients(t, 5, "BLPOP", "x", "0")
	sets := n.blockClients(t, 1, "BZPOPMIN", "x", "0")
	other := n.dial(t)
	other.Send("SELECT", "7")
	other.Expect("+ OK")
	other.Send("BLPOP", "x", "0")
	n.untilBlocked(t, 7)
	c.Want("SELECT 7", "OK")
	c.Want("RPUSH y 1", "(integer) 1")
	c.Want("RENAME y x", "OK")
	other.Expect("* x 1")
	c.Want("SELECT 0", "OK")
	c.Want("ZADD x 1 m", "(integer) 1")
	sets[0].Expect("* x m 1")
	c.Want("RPUSH x 1 2 3 4 5", "(integer) 5")
	for i, l := range lists {
		l.Expect(fmt.Sprintf("* x %d", i+1))
	}
	n.wantNoWaiters(t)
}

// TestBlockedEnds covers every way in which a wait ends without an element, and checks that later
// elements are not popped.
func TestBlockedEnds(t *testing.T) {
	n := startNode(t)
	c := n.dial(t)
	id := func(w *testClient) string {
		w.Send("CLIENT", "ID")
		r, err := w.Read()
		if err != nil {
			t.Fatal(err)
		}
		return strconv.FormatInt(r.Int, 10)
	}
	unblocked := "- UNBLOCKED client unblocked via CLIENT UNBLOCK"
	for _, test := range []struct{ how, reply string }{
		{"CLIENT UNBLOCK %s", "* "},
		{"CLIENT UNBLOCK %s TIMEOUT", "* "},
		{"CLIENT UNBLOCK %s ERROR", unblocked},
		{"CLIENT KILL ID %s", ""},
	} {
		w := n.dial(t)
		own := id(w)
		w.Send("BLPOP", "x", "0")
		n.untilBlocked(t, 1)
		c.Contains("CLIENT LIST ID "+own, "flags=b ", "cmd=blpop")
		c.Want(fmt.Sprintf(test.how, own), "(integer) 1")
		if test.reply != "" {
			w.Expect(test.reply)
			c.Want(fmt.Sprintf(test.how, own), "(integer) 0")
		}
		n.wantNoWaiters(t)
	}
	w := n.dial(t)
	w.Send("BLPOP", "x", "0")
	n.untilBlocked(t, 1)
	w.Close()
	n.wantNoWaiters(t)
	w = n.dial(t)
	w.Send("BLPOP", "x", "0")
	n.untilBlocked(t, 1)
	w.Send("QUIT") // is not parsed before the reply
	c.Want("RPUSH x 1 2", "(integer) 2")
	w.Expect("* x 1", "+ OK")
	c.Want("LRANGE x 0 -1", `1) "2"`)
	c.Contains("INFO errorstats", "errorstat_UNBLOCKED:count=1")
	n.wantNoWaiters(t)
}

// TestWhereCommandsDoNotBlock covers the contexts in which these commands do not wait.
func TestWhereCommandsDoNotBlock(t *testing.T) {
	n := startNode(t)
	w := n.dial(t)
	w.Send("MULTI")
	w.Send("BLPOP", "x", "0")
	w.Send("BLMOVE", "x", "y", "LEFT", "LEFT", "0")
	w.Send("BZMPOP", "0", "1", "z", "MIN")
	w.Send("RPUSH", "x", "1")
	w.Send("BRPOP", "x", "0")
	w.Send("EXEC")
	w.Expect("+ OK", "+ QUEUED", "+ QUEUED", "+ QUEUED", "+ QUEUED", "+ QUEUED")
	r, err := w.Read()
	if err != nil || len(r.Elems) != 5 || !r.Elems[0].Nil || !r.Elems[1].Nil || !r.Elems[2].Nil || len(r.Elems[4].Elems) != 2 {
		t.Errorf("EXEC = %v, %v", r, err)
	}
	w.Send("BLPOP", "x", "-1")
	w.Send("BLPOP", "x", "never")
	w.Expect("- ERR timeout is negative", "- ERR timeout is not a float or out of range")
	n.wantNoWaiters(t)
}

// TestBlockedPipeline: commands sent after a blocking one run when it is served, and CLIENT REPLY
// suppresses its reply.
func TestBlockedPipeline(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	c, w := n.dial(t), n.dial(t)
	for _, line := range []string{"SET before 1", "CLIENT REPLY SKIP", "BLPOP x 0", "SET after 1", "BLPOP x 0", "GET after",
		"CLIENT REPLY OFF", "BLPOP x 0", "CLIENT REPLY ON"} {
		w.Append(strings.Fields(line)...)
	}
	if err := w.Flush(); err != nil {
		t.Fatal(err)
	}
	n.untilBlocked(t, 1)
	c.Want("EXISTS before after", "(integer) 1")
	c.Want("RPUSH x 1", "(integer) 1")
	n.untilBlocked(t, 1)
	c.Want("RPUSH x 2", "(integer) 1")
	c.Want("RPUSH x 3", "(integer) 1")
	w.Expect("+ OK", "+ OK", "* x 2", "$ 1", "+ OK")
	n.wantNoWaiters(t)
}

// TestBlockedPause: a waiting client is served when the writes that a pause holds back are carried
// out.
func TestBlockedPause(t *testing.T) {
	n := startNode(t)
	c := n.dial(t)
	w := n.blockClients(t, 1, "BLPOP", "x", "0")[0]
	c.Want("CLIENT PAUSE 100000 WRITE", "OK")
	p := n.dial(t)
	p.Send("RPUSH", "x", "1")
	c.Want("CLIENT UNPAUSE", "OK")
	p.Expect(": 1")
	w.Expect("* x 1")
	n.wantNoWaiters(t)
}

// TestBlockedIsNoWork: the time that a client waits counts neither toward the command's duration
// nor for the slow log.
func TestBlockedIsNoWork(t *testing.T) {
	n := startNode(t)
	c := n.dial(t)
	c.Want("CONFIG SET slowlog-log-slower-than 100000", "OK")
	w := n.dial(t)
	w.Send("BLPOP", "x", "0.2")
	w.Expect("* ")
	c.Want("SLOWLOG LEN", "(integer) 0")
	c.Contains("INFO commandstats", "cmdstat_blpop:calls=1,")
}

// TestBlockedMany has thousands of clients wait for one key, one of them served, and all of them
// gone at once.
func TestBlockedMany(t *testing.T) {
	const clients = 2000
	n := startNode(t, "--maxclients", "5000")
	var list []*testClient
	for range clients {
		w := n.dial(t)
		w.Send("BLPOP", "x", "0")
		list = append(list, w)
	}
	n.untilBlocked(t, clients)
	c := n.dial(t)
	before := n.machine.Stats().ExecutedRequests
	c.Want("RPUSH x 1", "(integer) 1")
	n.untilBlocked(t, clients-1)
	if tries := n.machine.Stats().ExecutedRequests - before; tries > 100 {
		t.Errorf("one element was tried for %d clients", tries)
	}
	for _, w := range list {
		w.Close()
	}
	n.wantNoWaiters(t)
	keys := []string{"BLPOP"}
	for i := range 5000 {
		keys = append(keys, "k"+strconv.Itoa(i))
	}
	w := n.blockClients(t, 1, append(keys, "0")...)[0]
	c.Want("RPUSH k4711 1", "(integer) 1")
	w.Expect("* k4711 1")
	n.wantNoWaiters(t)
}

// TestBlockedShutdown: a shutdown does not wait for blocked clients. Its first step ends their
// commands, however much time it has.
func TestBlockedShutdown(t *testing.T) {
	n := startNode(t)
	w := n.blockClients(t, 1, "BLPOP", "x", "0")[0]
	deadline := time.Now().Add(talk.Timeout)
	if n.drainSessions(deadline, func(*Session) bool { return true }); time.Now().After(deadline) {
		t.Error("draining has waited for the client until its deadline")
	}
	if err := n.Close(); err != nil {
		t.Error(err)
	}
	if r, err := w.Read(); err == nil {
		t.Errorf("the client got %v", r)
	}
}
