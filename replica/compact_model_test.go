package replica

import (
	"math"
	"testing"
)

// In the model each entry has a megabyte, so sizes are numbers of entries.
func TestCompactorAgainstModel(t *testing.T) {
	for _, c := range []struct{ state, due, retained uint64 }{{0, 256, 64}, {1, 16, 16}, {200, 100, 64}} {
		r := &Replica{}
		r.opts.setDefaults()
		r.compactor = newCompactor(r)
		for last := uint64(1); last < 300; last++ {
			if r.compactor.appliedBatch(last, 1<<20); last == 16 {
				r.LimitLog(c.state << 20)
			}
			if woken := len(r.compactor.wake) > 0; woken != (last >= c.due) {
				t.Fatalf("%+v: after entry %d, woken = %v", c, last, woken)
			}
			snapshot, needed := min(last, 150), uint64(math.MaxUint64)
			if last < 160 {
				needed = 50
			}
			want := min(last-min(last, c.retained), snapshot, needed-1)
			if got := r.compactor.trimIndex(snapshot, needed); got != want {
				t.Fatalf("%+v: after entry %d the log is trimmed to %d, want %d", c, last, got, want)
			}
		}
	}
}
