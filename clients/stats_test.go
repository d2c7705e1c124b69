package clients

import (
	"fmt"
	"strings"
	"testing"
)

// TestKeyspaceHits: the numbers are those of Redis 7.0 after the same commands.
func TestKeyspaceHits(t *testing.T) {
	c := startNode(t).dial(t)
	var hits, misses int64
	for _, step := range []struct {
		line         string
		hits, misses int64
	}{
		{"SET k v", 0, 0}, {"GET k", 1, 0}, {"GET none", 0, 1}, {"MGET k none k", 2, 1}, {"EXISTS k none", 1, 1}, {"TTL k", 1, 0},
		{"TYPE k", 1, 0}, {"TYPE none", 0, 1}, {"STRLEN none", 0, 1}, {"OBJECT ENCODING k", 1, 0}, {"TOUCH k none", 1, 1},
		{"APPEND k w", 0, 0},
		{"INCR n", 0, 0}, {"DEL none", 0, 0}, {"GETSET k v", 1, 0}, {"GETDEL none", 0, 1}, {"GETEX k", 1, 0}, {"WATCH k none", 0, 0},
		{"DBSIZE", 0, 0}, {"RANDOMKEY", 0, 0},
	} {
		c.Run(step.line)
		hits, misses = hits+step.hits, misses+step.misses
		if gotHits, gotMisses := c.Field("stats", "keyspace_hits"), c.Field("stats", "keyspace_misses"); gotHits != hits ||
			gotMisses != misses {
			t.Errorf("%s: %+d hits and %+d misses, want %+d and %+d", step.line, gotHits-hits+step.hits, gotMisses-misses+step.misses,
				step.hits, step.misses)
			hits, misses = gotHits, gotMisses
		}
	}
	c.Want("CONFIG RESETSTAT", "OK")
	if hits, misses := c.Field("stats", "keyspace_hits"), c.Field("stats", "keyspace_misses"); hits+misses != 0 {
		t.Errorf("after CONFIG RESETSTAT: %d hits, %d misses", hits, misses)
	}
}

// TestHitsInPipelines counts a read after a write, and the reads of a transaction, once each.
func TestHitsInPipelines(t *testing.T) {
	n := startNode(t)
	w := n.dial(t)
	for i := range 50 {
		w.Append("SET", fmt.Sprint("k", i), "v")
		w.Append("GET", fmt.Sprint("k", i))
		w.Append("GET", "none")
	}
	w.Append("MULTI")
	w.Append("GET", "k1")
	w.Append("GET", "none")
	w.Send("EXEC")
	for range 154 {
		if _, err := w.Read(); err != nil {
			t.Fatal(err)
		}
	}
	c := n.dial(t)
	if hits, misses := c.Field("stats", "keyspace_hits"), c.Field("stats", "keyspace_misses"); hits != 51 || misses != 51 {
		t.Errorf("%d hits and %d misses, want 51 and 51", hits, misses)
	}
}

// TestResetConsistency: RESET gives the connection the consistency that the configuration says, as
// when it opened.
func TestResetConsistency(t *testing.T) {
	for consistency, change := range map[string]string{"linearizable": "READONLY", "stale": "READWRITE"} {
		n := startNode(t, "--read-consistency", consistency)
		c := n.dial(t)
		stale := func() bool {
			s := n.clients.All()[0]
			answer := make(chan bool)
			s.loop.post(func() { answer <- s.allowsStaleReads })
			return <-answer
		}
		c.Want("PING", "PONG")
		before := stale()
		c.Want(change, "OK")
		changed := stale()
		c.Want("RESET", "RESET")
		if before == changed || stale() != before {
			t.Errorf("%s: local reads %t at first, %t after %s, %t after RESET", consistency, before, changed, change, stale())
		}
	}
}

// TestMetadataReadsDoNotTouch: TTL, TYPE and EXISTS do not alter the last access time, and what
// reads the value does.
func TestMetadataReadsDoNotTouch(t *testing.T) {
	n := startNode(t)
	c := n.dial(t)
	c.Want("SET k v", "OK")
	n.machine.RLock()
	view := n.machine.View(0, n.clock.Estimate(), true)
	it, _ := view.Find([]byte("k"))
	n.machine.Space().Store.Access(it.KeyHandle, uint32(view.Now()/1000-1000)<<8) // a second of the clock in the upper 24 bits
	n.machine.RUnlock()
	for _, line := range []string{"TTL k", "PTTL k", "EXPIRETIME k", "TYPE k", "EXISTS k", "OBJECT ENCODING k"} {
		c.Run(line)
		if got := c.Run("OBJECT IDLETIME k"); len(got) < len("(integer) 1000") {
			t.Errorf("after %s the key is idle for %s s, want 1000", line, got)
		}
	}
	c.Run("GET k")
	c.Want("OBJECT IDLETIME k", "(integer) 0")
}

// TestErrorsAreCountedOnce: an error is counted once, whether it comes before or after other
// replies, and not at all inside a transaction's reply.
func TestErrorsAreCountedOnce(t *testing.T) {
	n := startNode(t)
	c, w := n.dial(t), n.dial(t)
	w.Append("SETRANGE", "big", "2000000", "x")
	w.Send("NOSUCH")
	w.Expect(": 2000001", "- ERR unknown command 'NOSUCH', with args beginning with: ")
	c.Contains("INFO errorstats", "errorstat_ERR:count=1\r")
	for _, line := range []string{"MULTI", "GET big", "INCR big"} {
		w.Append(strings.Fields(line)...)
	}
	w.Send("EXEC")
	for range 4 {
		w.Next()
	}
	c.Contains("INFO errorstats", "errorstat_ERR:count=1\r")
}

// TestErrorsWithoutCode: the errors of search and JSON start with any word, such as a name that the
// client chose.
func TestErrorsWithoutCode(t *testing.T) {
	c := startNode(t).dial(t)
	c.Want("FT.CREATE i SCHEMA a TEXT", "OK")
	for _, line := range []string{
		"FT.SEARCH mine *", "FT.SEARCH MINE *", "FT.SEARCH i (", "FT.SEARCH i * PAYLOAD x", "FT.SEARCH i * LIMIT 0 2000000",
		"FT.ALTER i a b c", "FT.CREATE i SCHEMA a TEXT", "FT.CONFIG SET a b", "JSON.SET k $ {", "JSON.GET k $[", "BF.INSERT f x y",
	} {
		c.Contains(line, "(error)")
	}
	c.Contains(`EVAL "return {err='mine 1'}" 0`, "(error) mine 1")
	c.Contains("INFO errorstats", "Errorstats\r\nerrorstat_ERR:count=11\r\nerrorstat_mine:count=1\r\n")
}
