package cluster

import (
	"strings"
	"testing"
)

func TestDirectiveBackToDefault(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	n := r.add()
	const removed = "--reset-removed-directives yes"
	for i, step := range []struct{ args, want, thenSet string }{
		{"--maxmemory-policy allkeys-lru", "allkeys-lru", ""},
		{"--maxmemory-policy noeviction", "noeviction", "volatile-ttl"},
		{"--maxmemory-policy noeviction", "volatile-ttl", ""}, // the line has not changed
		{"--maxmemory-policy allkeys-lru", "allkeys-lru", ""},
		{"", "allkeys-lru", ""},
		{"--maxmemory-policy allkeys-lfu", "allkeys-lfu", ""},
		{removed, "noeviction", ""},
		{"--maxmemory-policy allkeys-lfu", "allkeys-lfu", "volatile-ttl"},
		{removed, "volatile-ttl", ""},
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
