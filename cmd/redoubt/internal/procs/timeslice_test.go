package procs

import (
	"testing"
	"time"
)

func TestChooseSlice(t *testing.T) {
	for _, c := range []struct {
		current, want time.Duration
		usage         float64
		isInGroup     bool
	}{
		{longSlice, longSlice, 0.01, false},
		{longSlice, shortSlice, 0.2, true},
		{longSlice, longSlice, 0.21, true},
		{shortSlice, shortSlice, 0.29, true},
		{shortSlice, longSlice, 0.3, true},
	} {
		if got := chooseSlice(c.current, c.usage, c.isInGroup); got != c.want {
			t.Errorf("%+v: got %v", c, got)
		}
	}
}
