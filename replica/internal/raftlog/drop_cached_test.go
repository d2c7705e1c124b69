package raftlog

import (
	"slices"
	"testing"

	"github.com/redoubt-db/redoubt/replica/internal/raftmsg"
)

func TestSyncedRecordsLeaveTheCacheUnlessTheStoreReadsThem(t *testing.T) {
	l := openDeferring(t, newDisk(), "a")
	l.segmentBytes = 64 * dropStep
	var dropped [][2]int64
	l.active().cached.drop = func(offset, length int64) { dropped = append(dropped, [2]int64{offset, length}) }
	save := func(steps int) {
		t.Helper()
		if err := l.append(3, steps*dropStep, 1); err != nil {
			t.Fatal(err)
		}
	}
	syncAndExpect := func(want ...[2]int64) {
		t.Helper()
		if err := l.SyncDeferred(); err != nil || !slices.Equal(dropped, want) {
			t.Fatalf("dropped %v, want %v: %v", dropped, want, err)
		}
		dropped = nil
	}
	save(1)
	syncAndExpect()
	if save(2); dropped != nil {
		t.Fatalf("dropped %v before the sync", dropped)
	}
	syncAndExpect([2]int64{0, 2 * dropStep})
	save(1)
	syncAndExpect([2]int64{2 * dropStep, dropStep})
	if _, _, ok := l.BodyPosition(&raftmsg.Entry{Index: l.last, Term: 3}); !ok {
		t.Fatal("the entry has no position")
	}
	save(2)
	syncAndExpect()
}
