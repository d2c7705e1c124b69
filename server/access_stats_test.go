package server

import (
	"bytes"
	"errors"
	"testing"

	"github.com/redoubt-db/redoubt/test/lib/process"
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
		process.Await(t, "the log lacks entries that the stopped member needs", func() bool {
			other.do(t, "SET other 1")
			return other.replica.Base() == nil && other.replica.Info().FirstLogIndex > n.replica.Info().LastLogIndex+1
		})
	}
	n.open(t, options...)
	if got := n.do(t, "OBJECT FREQ hot").Int; got != 8 {
		t.Errorf("OBJECT FREQ = %d, want 8", got)
	}

	// A running member has statistics that are in no file yet. Without a leader it applies nothing,
	// so the test can take the place of the applier.
	n.do(t, "MGET hot hot")
	nodes[0].Close()
	nodes[1].Close()
	process.Await(t, "the member has no leader", func() bool { return !n.replica.Info().Leader.Known })
	source, err := n.machine.Prepare()
	if err != nil {
		t.Fatal(err)
	}
	var stream bytes.Buffer
	adapter := machineAdapter{Machine: n.machine, srv: n.Server}
	if err := errors.Join(source.WriteTo(&stream, nil), source.Close(), adapter.Recover(&stream, nil)); err != nil {
		t.Fatal(err)
	}
	now := n.machine.LogTime()
	n.machine.RLock()
	defer n.machine.RUnlock()
	view := n.machine.Space().View(0, now, now, true)
	if it, _ := view.Find([]byte("hot")); view.Frequency(it) != 10 {
		t.Errorf("after a snapshot the frequency is %d, want 10", view.Frequency(it))
	}
}
