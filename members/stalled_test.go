package members

import (
	"testing"
	"time"
)

func TestApplyProgress(t *testing.T) {
	var p applyProgress
	for second, round := range []struct {
		applied, highest uint64
		stalledSince     time.Duration
	}{
		{5, 5, 0}, {5, 5, 0}, // an idle group
		{5, 6, 3}, {5, 9, 3},
		{6, 20, 5}, // it lags, but advances
		{20, 20, 0},
	} {
		p = p.advance(round.applied, round.highest, time.Duration(second+1)*time.Second)
		if p.stalledSince != round.stalledSince*time.Second {
			t.Errorf("after round %d it is stalled since %s, want second %d", second+1, p.stalledSince, round.stalledSince)
		}
	}
}
