package cluster

import "testing"

func TestCacheInShards(t *testing.T) {
	r, one, two := twoShards(t)
	c := r.dial(two)
	c.Match("SET p:{a} 1", "OK", "SET p:{b} 1", "OK", "DELPREFIX p:", "2", "KEYS *", "<a b>",
		"CONFIG SET maxmemory-policy allkeys-adaptive", "OK")
	two.Kill() // startup takes the directive from the shard's own log
	r.must(two.Start())
	r.dial(two).Match("CONFIG GET maxmemory-policy", "<maxmemory-policy allkeys-adaptive>")
	r.dial(one).Match("GET p:{a}", "nil")
}
