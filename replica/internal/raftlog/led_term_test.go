package raftlog

import (
	"errors"
	"testing"
)

func TestLedTermCountsOnlyWhileTheLogEndsThere(t *testing.T) {
	d := newDisk()
	l := openDeferring(t, d, "a")
	for _, step := range []struct {
		name            string
		entries         int // of term 3
		recorded, loads uint64
	}{
		{"a follower stops", 2, 0, 0},
		{"the leader of an earlier term stops", 0, 2, 0},
		{"the leader stops", 1, 3, 3},
		{"it restarts once more", 0, 0, 3},
		{"the log ends elsewhere", 1, 0, 0},
	} {
		l.mustAppend(t, step.entries)
		if err := errors.Join(l.Close(), l.RecordLedTerm(step.recorded)); err != nil {
			t.Fatal(err)
		}
		l = openDeferring(t, d, "a")
		if got := l.LedTerm(); got != step.loads {
			t.Errorf("%s: LedTerm() = %d, want %d", step.name, got, step.loads)
		}
	}
}
