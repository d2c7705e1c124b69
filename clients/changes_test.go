package clients

import "testing"

// TestPreviousValuesWithOtherReaders: the node has read a change for a client that wants no
// previous values. A client with +prev still gets them.
func TestPreviousValuesWithOtherReaders(t *testing.T) {
	n := startNode(t)
	w := n.dial(t)
	w.Want("SET k first", "OK")
	for _, value := range []string{"second", "third"} {
		plain := n.blockClients(t, 1, "XREAD", "BLOCK", "0", "STREAMS", "__changes__", "$")[0]
		w.Want("SET k "+value, "OK")
		plain.gets(value)
	}
	c := n.wire(t)
	c.lines("XREAD STREAMS __changes+prev__ 2-4294967295", "XREAD BLOCK 0 STREAMS __changes+prev__ $")
	c.gets(`"old" "second"`)
	n.untilBlocked(t, 1)
	w.Want("SET k fourth", "OK")
	c.gets(`"old" "third"`)
}
