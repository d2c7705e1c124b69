package raftlog

import "testing"

// TestVoteWithinTerm checks a node that has seen a term before it votes in it, so that only the
// vote changes. If that were not on disk before the response leaves, the node could vote for
// another candidate after a crash, and the term could have two leaders.
func TestVoteWithinTerm(t *testing.T) {
	d := newDisk()
	l := openOn(t, d)
	mustSave(t, l, update(1, 1, 0, entries(1, 3, 1)...))
	mustSave(t, l, update(3, 0, 0))
	before := d.syncs
	mustSave(t, l, update(3, 2, 0))
	if d.syncs == before {
		t.Error("a vote is not synced")
	}
	if got := openOn(t, d.copied("", nil)).Summary().State; got.Term != 3 || got.Vote != 2 {
		t.Errorf("a killed node finds term %d and vote %d, want 3 and 2", got.Term, got.Vote)
	}
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
}
