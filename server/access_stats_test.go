package server

import (
	"testing"

	"github.com/redoubt-db/redoubt/test/talk"
)

func TestAccessStatsSurviveSnapshot(t *testing.T) {
	t.Parallel()
	options := []string{"--maxmemory-policy", "allkeys-lfu", "--lfu-log-factor", "0", "--lfu-decay-time", "0"}
	nodes := openThree(t, options...)
	n := nodes[2]
	n.do(t, "SET hot 1")
	n.do(t, "MGET hot hot hot")
	n.Close()
	for _, other := range nodes[:2] {
		talk.Until(t, "the log lacks entries that the stopped member needs", func() bool {
			other.do(t, "SET other 1")
			return other.replica.Base() == nil && other.replica.Info().FirstLogIndex > n.replica.Info().LastLogIndex+1
		})
	}
	n.open(t, options...)
	if got := n.do(t, "OBJECT FREQ hot").Int; got != 8 {
		t.Errorf("OBJECT FREQ = %d, want 8", got)
	}
}
