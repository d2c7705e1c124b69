package cluster

import (
	"strings"
	"testing"
)

func TestDirectiveBackToDefault(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	n := r.add()
	for i, step := range []struct{ args, want, thenSet string }{
		{"--maxmemory-policy allkeys-lru", "allkeys-lru", ""},
		{"--maxmemory-policy noeviction", "noeviction", "volatile-ttl"},
		{"--maxmemory-policy noeviction", "noeviction", ""},
		{"--maxmemory-policy allkeys-lru", "allkeys-lru", ""},
		{"--maxmemory-policy allkeys-lfu", "allkeys-lfu", ""},
		{"", "noeviction", ""},
		{"--maxmemory-policy allkeys-lfu", "allkeys-lfu", "volatile-ttl"},
		{"", "noeviction", "volatile-ttl"},
		{"", "volatile-ttl", ""}, // no line has mentioned it
	} {
		r.must(n.Start(strings.Fields(step.args)...))
		if got, err := n.Do("CONFIG", "GET", "maxmemory-policy"); err != nil || got.Fields()["maxmemory-policy"] != step.want {
			t.Fatalf("start %d, with %q: %s, %v; want %s", i+1, step.args, got, err, step.want)
		}
		if step.thenSet != "" {
			r.expect(n, "OK", "CONFIG", "SET", "maxmemory-policy", step.thenSet)
		}
		n.Kill()
	}
}
