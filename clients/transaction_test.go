package clients

import (
	"testing"

	"github.com/redoubt-db/redoubt/sm"
)

func TestTransactionCountsEachWatchedKeyOnce(t *testing.T) {
	var tx transaction
	a, bb := sm.WatchGuard{Key: []byte("a")}, sm.WatchGuard{Key: []byte("bb")}
	for i, step := range []struct {
		guards []sm.WatchGuard
		bytes  int
	}{
		{[]sm.WatchGuard{bb}, 2},
		{[]sm.WatchGuard{bb}, 2},
		{[]sm.WatchGuard{a, bb, a}, 3},
		{[]sm.WatchGuard{{Key: a.Key, DB: 1}}, 4},
		{[]sm.WatchGuard{{Key: a.Key, RequiresExactRev: true}}, 5},
	} {
		if tx.watch(step.guards); tx.watchedKeyBytes != step.bytes {
			t.Errorf("step %d: %d bytes are watched, want %d", i, tx.watchedKeyBytes, step.bytes)
		}
	}
}

func TestEndedTransactionLeavesOnlyTheRunningExec(t *testing.T) {
	tx := transaction{running: &execState{}}
	tx.watch([]sm.WatchGuard{{Key: []byte("a")}})
	tx.begin()
	if tx.abort(); tx.begin() || tx.canExecute() {
		t.Error("a nested MULTI replaced the aborted transaction")
	}
	if tx.end(); tx.memory() != 0 || tx.queued != nil || tx.running == nil {
		t.Errorf("after the end: %+v", tx)
	}
}
