package console

import "testing"

// withShards finds a key of the second shard in the console of the first, and opens that shard.
func withShards(t *testing.T, b *browser, command string) {
	first, second := start(t, command, "ams-1"), start(t, command, "fra-1")
	c := first.dial(t)
	c.do("RAFT", "SHARD", "ADD", second.Addr)
	c.do("RAFT", "SHARD", "MOVE", "15495", second.Addr) // the slot of {a}
	c.awaits("0-15494,15496-16383", "RAFT", "SHARD", "LIST")
	c.do("SET", "{a}far", "in Frankfurt")
	c.do("SET", "near", "in Amsterdam")
	b.resize(widths[0], false)
	b.visit(first.console + "#keys")
	b.sees("All 2 keys")
	b.click(link("{a}far"))
	b.sees("in Frankfurt")
	b.shot("shard-key", widths[0])
	b.downloads("in Frankfurt")
	b.click(link("Group"))
	b.sees("Log of ams-1")
	b.click("document.querySelectorAll('.shards a')[1]")
	b.sees("Log of fra-1")
	b.sees("db0 1 ")
	for _, width := range widths {
		b.resize(width, false)
		b.shot("shards", width)
	}
	b.click(link("Slow"))
	b.until("document.querySelectorAll('.shard-links a').length === 1")
	b.shot("shard-slow", widths[1])

	b.resize(widths[0], false)
	b.follow("Group")
	b.redraws(func() { b.click("document.querySelectorAll('.shards a')[1]") })
	second.Kill()
	b.refreshUntil(has("Cannot query shard"))
	b.want(greenCount, 0.0)
	b.follow("Keys")
	b.sees("are missing")
	b.search("{a}far")
	b.sees("No key in this part matches")
	b.lacks("All ")
}
