package clients

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/test/lib/process"
	"github.com/redoubt-db/redoubt/test/lib/race"
)

// A node that caught up through a snapshot never sees the earlier messages, so its subscribers are
// disconnected.
func TestSnapshotHangsUpSubscribers(t *testing.T) {
	n := startNode(t)
	c, s := n.dial(t), n.dial(t)
	s.Send("SUBSCRIBE", "a")
	s.Expect("* subscribe a 1")
	n.pubSub.disconnectAll() // as Recover does, which only Raft may call while the machine is in use
	if r, err := s.Read(); err == nil || errors.Is(err, os.ErrDeadlineExceeded) {
		t.Errorf("the subscriber reads %v, %v, want the end of its connection", r, err)
	}
	c.Want("PING", "PONG")
}

// Only the end of its connection can tell a subscriber that it has missed a message.
func TestLostMessagesHangUpSubscribers(t *testing.T) {
	race.SkipSlow(t)
	t.Parallel()
	n := startNode(t)
	s := n.dial(t)
	s.Send("SUBSCRIBE", "a")
	s.Expect("* subscribe a 1")
	const script = "for i = 1, 1100000 do redis.call('PUBLISH', 'b', '') end return redis.call('PUBLISH', 'a', '')"
	n.dial(t).Want(`EVAL "`+script+`" 0`, "(integer) 1")
	if r, err := s.Read(); err == nil || errors.Is(err, os.ErrDeadlineExceeded) {
		t.Errorf("the subscriber reads %v, %v, want the end of its connection", r, err)
	}
}

// TestSubscriber checks what a subscriber receives and may send, in both protocols.
func TestSubscriber(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	c := n.dial(t)
	for mark, hello := range map[string]string{"*": "2", ">": "3"} {
		s := n.dial(t)
		s.Send("HELLO", hello)
		s.Next()
		s.Send("SUBSCRIBE", "a", "b", "a")
		s.Expect(mark+" subscribe a 1", mark+" subscribe b 2", mark+" subscribe a 2")
		s.Send("PSUBSCRIBE", "?")
		s.Expect(mark + " psubscribe ? 3")
		s.Send("SSUBSCRIBE", "a")
		s.Expect(mark + " ssubscribe a 1")
		c.Want("PUBLISH a 1", "(integer) 2")
		c.Want("PUBLISH x 2", "(integer) 1")
		c.Want("PUBLISH long 3", "(integer) 0")
		c.Want("SPUBLISH a 4", "(integer) 1")
		s.Expect(mark+" message a 1", mark+" pmessage ? a 1", mark+" pmessage ? x 2", mark+" smessage a 4")
		c.Contains("CLIENT LIST TYPE pubsub", "flags=P", "sub=2 psub=1 ssub=1")
		c.Contains("INFO stats", "pubsub_channels:2\r\npubsub_patterns:1\r\npubsubshard_channels:1\r\n")
		s.Send("PING")
		s.Send("GET", "a")
		if mark == "*" {
			s.Expect("* pong ", "- ERR Can't execute 'get': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are allowed in "+
				"this context")
		} else {
			s.Expect("+ PONG", "_ ")
		}
		s.Send("UNSUBSCRIBE")
		s.Expect(mark+" unsubscribe a 2", mark+" unsubscribe b 1")
		s.Send("PUNSUBSCRIBE", "none", "?")
		s.Expect(mark+" punsubscribe none 1", mark+" punsubscribe ? 0")
		s.Send("RESET")
		s.Expect("+ RESET")
		c.Want("SPUBLISH a 5", "(integer) 0")
		if n.pubSub.hasSubscribers() {
			t.Error("the node still listens after the last one has stopped")
		}
	}
}

// TestSubscribeInTransaction: a message published after the subscription arrives after EXEC's
// reply.
func TestSubscribeInTransaction(t *testing.T) {
	n := startNode(t)
	for _, hello := range []string{"2", "3"} {
		s := n.dial(t)
		s.Send("HELLO", hello)
		s.Next()
		s.Append("MULTI")
		s.Append("SUBSCRIBE", "a")
		s.Append("PUBLISH", "a", "1")
		s.Append("EXEC")
		s.Send("PING")
		s.Expect("+ OK", "+ QUEUED", "+ QUEUED")
		if r, err := s.Read(); err != nil || len(r.Elems) != 2 || len(r.Elems[0].Elems) != 3 {
			t.Errorf("RESP%s: EXEC = %s, %v; want the subscription and the number of listeners", hello, r, err)
		}
		if got := s.Next(); !strings.HasSuffix(got, "message a 1") {
			t.Errorf("RESP%s: %s behind EXEC, want the message", hello, got)
		}
	}
}

// TestMessageAfterWrites has a subscriber read what was written before the message on the same
// connection.
func TestMessageAfterWrites(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	s, r, w := n.dial(t), n.dial(t), n.dial(t)
	s.Send("SUBSCRIBE", "news")
	s.Expect("* subscribe news 1")
	const rounds = 300
	for i := range rounds {
		w.Append("SET", "k", strconv.Itoa(i))
		w.Append("PUBLISH", "news", strconv.Itoa(i))
	}
	if err := w.Flush(); err != nil {
		t.Fatal(err)
	}
	for i := range rounds {
		s.Expect(fmt.Sprintf("* message news %d", i))
		if i%30 != 0 {
			continue
		}
		if got, _ := strconv.Atoi(strings.Trim(r.Run("GET k"), `"`)); got < i {
			t.Fatalf("GET k = %d behind message %d", got, i)
		}
	}
	for range rounds {
		w.Expect("+ OK", ": 1")
	}
}

// TestMessageTakesNoRevision: a message leaves nothing behind.
func TestMessageTakesNoRevision(t *testing.T) {
	t.Parallel()
	c := startNode(t).dial(t)
	before := c.Run("REVISION")
	c.Want("PUBLISH a b", "(integer) 0")
	c.Want("MULTI", "OK")
	c.Want("PUBLISH a b", "QUEUED")
	c.Want("EXEC", "1) (integer) 0")
	c.Want("REVISION", before)
}

// TestMessagesOfTransaction: subscribers in the transaction are replies of their own, and messages
// come before its reply.
func TestMessagesOfTransaction(t *testing.T) {
	t.Parallel()
	w := startNode(t).dial(t)
	w.Send("HELLO", "3")
	w.Next()
	w.Send("SUBSCRIBE", "a")
	w.Expect("> subscribe a 1")
	w.Send("MULTI")
	w.Send("PUBLISH", "a", "1")
	w.Send("SSUBSCRIBE", "b")
	w.Send("PUBLISH", "a", "2")
	w.Send("EXEC")
	w.Expect("+ OK", "+ QUEUED", "+ QUEUED", "+ QUEUED", "> message a 1", "> message a 2",
		"* 1 ERR SSUBSCRIBE isn't allowed for a DENY BLOCKING client 1")
}

// TestManySubscribers has every subscriber get every message in order, whatever loop it lives on.
func TestManySubscribers(t *testing.T) {
	t.Parallel()
	n := startNode(t, "--io-threads", "4")
	const subscribers, messages = 60, 100
	var all []*testClient
	for range subscribers {
		s := n.dial(t)
		s.Send("SUBSCRIBE", "all")
		s.Expect("* subscribe all 1")
		all = append(all, s)
	}
	w := n.dial(t)
	for i := range messages {
		w.Append("PUBLISH", "all", strconv.Itoa(i))
	}
	if err := w.Flush(); err != nil {
		t.Fatal(err)
	}
	for _, s := range all {
		for i := range messages {
			s.Expect(fmt.Sprintf("* message all %d", i))
		}
	}
	for _, s := range all[1:] {
		s.Close()
	}
	c := n.dial(t)
	process.Await(t, "the connections that were closed to be forgotten", func() bool {
		return n.pubSub.count(byChannel, []byte("all")) == 1
	})
	c.Want("PUBLISH all last", "(integer) 1")
	all[0].Expect("* message all last")
}

// TestSlowSubscriber: a subscriber that does not read is closed by the limits of its class, and no
// other is.
func TestSlowSubscriber(t *testing.T) {
	t.Parallel()
	for name, limit := range map[string]string{"hard": "pubsub 1mb 0 0", "soft": "pubsub 0 100kb 1"} {
		t.Run(name, func(t *testing.T) {
			n := startNode(t, "--client-output-buffer-limit", limit)
			slow, quick, c := n.dial(t), n.dial(t), n.dial(t)
			slow.Send("SUBSCRIBE", "a")
			slow.Expect("* subscribe a 1")
			quick.Send("SUBSCRIBE", "a")
			quick.Expect("* subscribe a 1")
			message := strings.Repeat("x", 100<<10)
			process.Await(t, "the slow subscriber to be cut", func() bool {
				c.Run("PUBLISH a " + message)
				quick.Expect("* message a " + message)
				return n.pubSub.count(byChannel, []byte("a")) == 1
			})
			c.Want("CLIENT KILL TYPE pubsub", "(integer) 1")
			c.Want("PUBSUB CHANNELS", "(empty array)")
		})
	}
}

// TestNotifications checks that the events of a pipeline, a transaction and an expiry arrive in
// order.
func TestNotifications(t *testing.T) {
	n := startNode(t)
	c, s := n.dial(t), n.dial(t)
	c.Want("CONFIG SET notify-keyspace-events EAmn", "OK")
	c.Want("CONFIG GET notify-keyspace-events", "1) \"notify-keyspace-events\"\n2) \"AEm\"")
	s.Send("PSUBSCRIBE", "__keyevent@*")
	s.Expect("* psubscribe __keyevent@* 1")
	event := func(name, key string) string { return "* pmessage __keyevent@* __keyevent@0__:" + name + " " + key }
	c.Want("SET a 1 EX 100", "OK")
	s.Expect(event("new", "a"), event("set", "a"), event("expire", "a"))
	c.Want("MULTI", "OK")
	c.Want("APPEND a x", "QUEUED")
	c.Want("INCR a", "QUEUED") // fails, and publishes nothing
	c.Want("PUBLISH __keyevent@0__:mine x", "QUEUED")
	c.Want("GET none", "QUEUED")
	c.Want("EXEC", "1) (integer) 2\n2) (error) ERR value is not an integer or out of range\n3) (integer) 1\n4) (nil)")
	s.Expect(event("append", "a"), event("mine", "x"), event("keymiss", "none"))
	c.Want("GET none", "(nil)")
	c.Want("OBJECT ENCODING none", "(nil)")
	c.Want("SORT none", "(empty array)")
	c.Want("GEORADIUS none 1 2 3 km", "(empty array)")
	c.Want("SDIFFSTORE to none", "(integer) 0")
	c.Want("ZUNIONSTORE to 1 none", "(integer) 0")
	c.Want("ZRANGESTORE to none 0 1", "(integer) 0")
	c.Want("KEYS none", "(empty array)")
	for range 5 {
		s.Expect(event("keymiss", "none"))
	}
	c.Want("PEXPIRE a 5", "(integer) 1")
	s.Expect(event("keymiss", "none"), event("expire", "a"), event("expired", "a"))
	c.Want("BITFIELD f OVERFLOW FAIL SET u8 0 999", "1) (nil)") // extends the string, and publishes nothing more
	s.Expect(event("new", "f"))
	c.Want("LEASE GRANT 60000 ID 5", "(integer) 5")
	c.Want("SET b 1 LEASE 5", "OK")
	c.Want("LEASE REVOKE 5", "(integer) 1")
	s.Expect(event("new", "b"), event("set", "b"), event("expire", "b"), event("del", "b"))
}

// TestNotificationsOfRestore: a key that replaces another is a new one.
func TestNotificationsOfRestore(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	c, s := n.dial(t), n.dial(t)
	c.Want("CONFIG SET notify-keyspace-events EAn", "OK")
	s.Send("PSUBSCRIBE", "__keyevent@*")
	s.Expect("* psubscribe __keyevent@* 1")
	for range 2 {
		c.Want(`RESTORE a 0 "\x00\xc0\x05\x0a\x00\x63\x2f\x5f\x66\x83\x2f\xb3\x51" REPLACE`, "OK")
		s.Expect("* pmessage __keyevent@* __keyevent@0__:new a", "* pmessage __keyevent@* __keyevent@0__:restore a")
	}
}

// TestNotificationsOfIncrEx: it publishes the changes to the number and to its TTL, and nothing if
// the result would be out of bounds.
func TestNotificationsOfIncrEx(t *testing.T) {
	n := startNode(t)
	c, s := n.dial(t), n.dial(t)
	c.Want("CONFIG SET notify-keyspace-events EA", "OK")
	s.Send("PSUBSCRIBE", "__keyevent@*")
	s.Expect("* psubscribe __keyevent@* 1")
	for _, step := range []struct{ line, events string }{
		{"INCREX a EX 100", "incrby expire"},
		{"INCREX a EX 100 ENX", "incrby"},
		{"INCREX a UBOUND 2 EX 100", ""},
		{"INCREX a BYFLOAT .5 PERSIST", "incrbyfloat persist"},
		{"INCREX a BYFLOAT 1 UBOUND 3 SATURATE PERSIST", "incrbyfloat"},
		{"INCREX a EXAT 1", "del"},
		{"INCREX a EXAT 1", ""},
	} {
		c.Contains(step.line, "1) ", "2) ")
		for _, event := range strings.Fields(step.events) {
			s.Expect("* pmessage __keyevent@* __keyevent@0__:" + event + " a")
		}
	}
	c.Want("SET end 1", "OK")
	s.Expect("* pmessage __keyevent@* __keyevent@0__:set end")
}

// TestNotificationsOfExpiredDeadline: a key that is set with a deadline that has passed still
// counts as created.
func TestNotificationsOfExpiredDeadline(t *testing.T) {
	n := startNode(t)
	c, s := n.dial(t), n.dial(t)
	c.Want("CONFIG SET notify-keyspace-events EAn", "OK")
	s.Send("PSUBSCRIBE", "__keyevent@*")
	s.Expect("* psubscribe __keyevent@* 1")
	for _, step := range []struct{ line, reply, events string }{
		{"SET a 1 PXAT 1", "OK", "new set expire expired"},
		{"MSETEX 1 a 1 EXAT 1", "(integer) 1", "new expire set expired"},
		{"HSETEX a PX 0 FIELDS 1 f v", "(integer) 1", "new hset hdel del"},
		{"HSET a f v", "(integer) 1", "new hset"},
		{"HSETEX a PX 0 FIELDS 1 f v", "(integer) 1", "hset hdel del"},
		{"SET a 1", "OK", "new set"},
		{"SET a 1 PXAT 1", "OK", "set expire expired"},
	} {
		c.Want(step.line, step.reply)
		for _, event := range strings.Fields(step.events) {
			s.Expect("* pmessage __keyevent@* __keyevent@0__:" + event + " a")
		}
	}
}

// TestNotificationClassesAreLogged: the classes belong to the group, and change in order with the
// surrounding writes.
func TestNotificationClassesAreLogged(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	c, s := n.dial(t), n.dial(t)
	c.Want("CONFIG SET notify-keyspace-events KEA", "OK")
	c.Want("CONFIG SET notify-keyspace-events En", "OK")
	s.Send("PSUBSCRIBE", "*")
	s.Expect("* psubscribe * 1")
	c.Want("SET a 1", "OK")
	c.Want("CONFIG SET notify-keyspace-events g$", "OK") // neither K nor E
	c.Want("SET b 1", "OK")
	c.Want("CONFIG SET notify-keyspace-events K$", "OK")
	c.Want("SET c 1", "OK")
	s.Expect("* pmessage * __keyevent@0__:new a", "* pmessage * __keyspace@0__:c set")
	n.machine.RLock()
	got := n.machine.Space().Config()
	n.machine.RUnlock()
	if !slices.Contains(got, [2]string{"notify-keyspace-events", "$K"}) {
		t.Errorf("the log has %q", got)
	}
}
