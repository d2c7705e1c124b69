package clients

import (
	"fmt"
	"testing"
)

// TestNoopWritesTakeNoBatch: on a single node, writes that change nothing stay out of the log, and
// the others enter it in order.
func TestNoopWritesTakeNoBatch(t *testing.T) {
	node := startNode(t)
	c := node.dial(t)
	c.Want("GET none", "(nil)") // its reply waits until the node knows that it is the only member
	c.Want("SADD s a b", "(integer) 2")
	c.Want("SET lock me", "OK")
	before := node.machine.Stats().ExecutedBatches
	for range 20 {
		c.Want("SADD s b a", "(integer) 0")
		c.Want("LPOP none", "(nil)")
		c.Want("ZPOPMIN none", "(empty array)")
		c.Want("DEL none nothing", "(integer) 0")
		c.Want("SET lock you NX PX 30000", "(nil)")
	}
	if took := node.machine.Stats().ExecutedBatches - before; took > 20 { // ticks and the like are batches too
		t.Errorf("100 commands that change nothing took %d batches", took)
	}
	c.Want("CONFIG SET maxmemory 1", "OK") // a refused command is refused even if it would change nothing
	c.Want("SADD s a", "(error) OOM command not allowed when used memory > 'maxmemory'.")
	c.Want("CONFIG SET maxmemory 0", "OK")
	for i := range 100 { // however rarely writes are checked for being no-ops
		c.Want(fmt.Sprintf("SADD s %d", i), "(integer) 1")
		c.Want(fmt.Sprintf("SADD s %d", i), "(integer) 0")
	}
	c.Want("SCARD s", "(integer) 102")
}

func TestNoopBackoff(t *testing.T) {
	var h noopCheckBackoff
	tried := 0
	for range 10_000 {
		if h.shouldCheck() {
			tried++
			h.backOff()
		}
	}
	if tried < 10_000/(noopSkipMax+2) || tried > 10_000/noopSkipMax+10 {
		t.Errorf("%d of 10,000 commands that all changed something were looked at", tried)
	}
	for !h.shouldCheck() {
	}
	h = noopCheckBackoff{}
	for range 2 {
		if !h.shouldCheck() {
			t.Error("after one that changed nothing the next is not looked at")
		}
	}
}
