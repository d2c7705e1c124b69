package members

import "testing"

func TestBestSuccessor(t *testing.T) {
	for want, candidates := range [][]successorCandidate{
		0: nil,
		1: {{1, 10, true}, {9, 20, false}},
		2: {{9, 20, false}, {2, 10, true}},
		3: {{3, 20, true}, {9, 10, true}},
		4: {{9, 10, false}, {4, 20, false}},
	} {
		if got := bestSuccessor(candidates); got != uint64(want) {
			t.Errorf("bestSuccessor(%v) = %d, want %d", candidates, got, want)
		}
	}
}
