package raftlog

import "testing"

// TestSnapshotAgain checks that saving a snapshot again, when the log already begins after it,
// removes no entry.
func TestSnapshotAgain(t *testing.T) {
	l := openOn(t, newDisk())
	received := update(1, 1, 9)
	received.Snapshot = new(snapshotOf(9, 1))
	mustSave(t, l, received)
	mustSave(t, l, update(1, 1, 9, entries(10, 12, 1)...))
	again := update(1, 1, 10)
	again.Snapshot = new(snapshotOf(9, 1))
	mustSave(t, l, again)
	if g := &l.contents; g.firstIndex != 10 || g.lastIndex != 12 {
		t.Errorf("the log has the entries from %d to %d, want 10 to 12", g.firstIndex, g.lastIndex)
	}
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
}
