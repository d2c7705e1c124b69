package clients

import (
	"fmt"
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/test/talk"
)

// TestReadersWait is what wakes XREAD with BLOCK: all readers of a stream get the same, and nothing enters the log for them.
func TestReadersWait(t *testing.T) {
	n := startNode(t)
	c := n.dial(t)
	const count = 20
	before := n.replica.Applied()
	readers := n.waiting(t, count, "XREAD", "BLOCK", "0", "STREAMS", "s", "t", "$", "$")
	if n := n.replica.Applied() - before; n >= count { // the node's own chores may write
		t.Errorf("%d entries were applied while %d clients began to wait", n, count)
	}
	c.Say("SET s 1")
	c.Say("DEL s")
	c.Say("XGROUP CREATE s g $ MKSTREAM")
	c.Want("XADD s 1 a b", `"1-0"`)
	for _, r := range readers {
		r.HearsPlain("s 1-0 a b")
	}
	n.nobodyLeft(t)
	readers = n.waiting(t, 2, "XREAD", "BLOCK", "0", "STREAMS", "s", "1-0")
	c.Say("XADD u 5 a b")
	c.Say("RENAME u s")
	for _, r := range readers {
		r.HearsPlain("s 5-0 a b")
	}
	r := readers[0]
	r.Send("XREAD", "BLOCK", "20", "STREAMS", "s", "$")
	r.Hears("* ")
	r.Send("XADD", "s", "6", "a", "b") // a pipeline: what waits comes behind the writes before it
	r.Send("XREAD", "BLOCK", "0", "STREAMS", "s", "5")
	r.HearsPlain("6-0")
	r.HearsPlain("s 6-0 a b")
	n.nobodyLeft(t)
}

// TestConsumersWait gives each entry to one consumer of a group, in the order in which they began to wait.
func TestConsumersWait(t *testing.T) {
	n := startNode(t)
	c := n.dial(t)
	c.Say("XGROUP CREATE s g $ MKSTREAM")
	c.Say("XGROUP CREATE s h $")
	var list []*wireClient
	for i, group := range []string{"g", "g", "h"} {
		list = append(list, n.waiting(t, 1, "XREADGROUP", "GROUP", group, fmt.Sprint("c", i), "COUNT", "1", "BLOCK", "0", "STREAMS", "s", ">")...)
	}
	c.Say("XADD s 1 a b")
	list[0].HearsPlain("s 1-0 a b")
	list[2].HearsPlain("s 1-0 a b")
	c.Say("XADD s 2 a b")
	list[1].HearsPlain("s 2-0 a b")
	n.nobodyLeft(t)
	c.Contains("XPENDING s g", `"c0"`, `"c1"`)
}

// TestConsumersAreTold is what waiting consumers of a group hear when it goes.
func TestConsumersAreTold(t *testing.T) {
	n := startNode(t)
	c := n.dial(t)
	const noStream = "UNBLOCKED the stream key no longer exists"
	for _, test := range []struct{ how, reply string }{
		{"DEL s", noStream}, {"FLUSHALL", noStream}, {"SWAPDB 0 1", noStream}, {"RENAME s t", noStream}, {"SET s 1", noStream}, {"PEXPIRE s 1", noStream},
		{"XGROUP DESTROY s g", "NOGROUP the consumer group this client was blocked on no longer exists"},
	} {
		c.Say("FLUSHALL")
		c.Say("XGROUP CREATE s g $ MKSTREAM")
		w := n.waiting(t, 1, "XREADGROUP", "GROUP", "g", "c", "BLOCK", "0", "STREAMS", "s", ">")[0]
		c.Say(test.how)
		w.HearsPlain(test.reply)
		n.nobodyLeft(t)
	}
}

// TestIdleConsumersWriteNothing: workers that ask again and again for entries of a quiet stream leave the log alone, and miss nothing.
func TestIdleConsumersWriteNothing(t *testing.T) {
	n := startNode(t)
	c := n.dial(t)
	c.Say("XGROUP CREATE s g $ MKSTREAM")
	const polls = 40
	before := n.replica.Applied()
	for range polls {
		c.Want("XREADGROUP GROUP g c BLOCK 1 STREAMS s >", "(nil)")
	}
	if n := n.replica.Applied() - before; n >= polls/2 { // the node's own chores may write
		t.Errorf("%d entries were applied for %d vain calls", n, polls)
	}
	c.Want("XREADGROUP GROUP nog c BLOCK 1 STREAMS s >", "(error) NOGROUP No such key 's' or consumer group 'nog' in XREADGROUP with GROUP option")
	c.Say("XADD s 1 a b")
	c.Contains("XREADGROUP GROUP g c BLOCK 1 STREAMS s >", `"1-0"`)
}

// TestConsumersClaimWhileTheyWait: an entry that another consumer has had for too long, or released, comes to a client that waits with CLAIM.
func TestConsumersClaimWhileTheyWait(t *testing.T) {
	n := startNode(t)
	c := n.dial(t)
	c.Say("XADD s 1 a b")
	c.Say("XADD s 2 a b")
	c.Say("XGROUP CREATE s g 0")
	c.Say("XREADGROUP GROUP g lost COUNT 1 STREAMS s >")
	c.Say("XREADGROUP GROUP g busy STREAMS s >")
	w := n.waiting(t, 1, "XREADGROUP", "GROUP", "g", "c", "CLAIM", "1000000", "COUNT", "1", "BLOCK", "0", "STREAMS", "s", ">")[0]
	c.Say("XNACK s g FAIL IDS 1 2")
	r, err := w.Read()
	if err != nil || !strings.HasPrefix(talk.Plain(r), "s 2-0 a b") {
		t.Errorf("heard %s, %v", r, err)
	}
	w.Send("XREADGROUP", "GROUP", "g", "c", "CLAIM", "300", "COUNT", "1", "BLOCK", "0", "STREAMS", "s", ">")
	if r, err = w.Read(); err != nil || !strings.HasPrefix(talk.Plain(r), "s 1-0 a b") {
		t.Errorf("heard %s, %v", r, err)
	}
	n.nobodyLeft(t)
}
