package server

import "testing"

// TestDifferentialRegressions has the findings of the differential test that a corpus file cannot
// express.
func TestDifferentialRegressions(t *testing.T) {
	t.Parallel()
	c := startNode(t).dial(t)
	// Seed 802: an item that is moved to where it is has been written.
	c.Want("RPUSH l a", "(integer) 1")
	for _, move := range []string{"LMOVE l l LEFT RIGHT", "RPOPLPUSH l l", "LMOVE l l LEFT LEFT"} {
		c.Want("WATCH l", "OK")
		c.Want(move, "\"a\"")
		c.Want("MULTI", "OK")
		c.Want("LLEN l", "QUEUED")
		c.Want("EXEC", "(nil)")
	}
	// Seed 803: a limit that was lowered counts at the next write, new field or not.
	c.Want("HSET h a 1 b 2", "(integer) 2")
	c.Want("CONFIG SET hash-max-listpack-entries 1", "OK")
	c.Want("HSET h a 2", "(integer) 0")
	c.Want("OBJECT ENCODING h", "\"hashtable\"")
}
