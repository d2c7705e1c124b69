package server

import (
	"testing"

	"github.com/redoubt-db/redoubt/commit"
)

func TestPinnedHistoryIsReleasedGradually(t *testing.T) {
	const none = commit.NothingPinned
	var p recedingPin
	for i, step := range []struct{ wanted, current, compacted, want uint64 }{
		{none, 9000, 8000, none},
		{10_000, 10_000, 9000, 10_000}, // a reader begins
		{10_000, 50_000, 10_000, 10_000},
		{none, 52_000, 10_000, 14_000}, // it has ended
		{none, 52_000, 14_000, 15_000}, // nobody writes
		{12_000, 52_000, 12_000, 12_000},
		{40_000, 54_000, 30_000, 34_000}, // the pin had too much history to be kept
		{none, 90_000, 34_000, 89_000},
		{none, 90_000, 89_000, none},
	} {
		if got := p.follow(step.wanted, step.current, step.compacted); got != step.want {
			t.Fatalf("step %d: follow(%d, %d, %d) = %d, want %d", i, step.wanted, step.current, step.compacted, got, step.want)
		}
	}
}
