package diagnostics

import "testing"

// TestCommandLogRing compares the ring with a slice that is cut.
func TestCommandLogRing(t *testing.T) {
	var l CommandLog
	var model []int64
	for step, limit := range []int64{3, 3, 3, 3, 5, 5, 5, 5, 5, 2, 2, 2, 0, 0, 1, 1, 4, 4, 4, 4, 4, 4} {
		l.Configure(-1, limit)
		l.Record(LoggedCommand{MicrosOrBytes: int64(step)})
		model = append(model, int64(step))
		model = model[max(0, len(model)-int(limit)):]
		got := l.Newest(100)
		if len(got) != len(model) {
			t.Fatalf("step %d: %d entries, want %d", step, len(got), len(model))
		}
		for i := range got {
			if want := model[len(model)-1-i]; got[i].MicrosOrBytes != want || got[i].ID != want {
				t.Fatalf("step %d: entry %d is %d, want %d", step, i, got[i].MicrosOrBytes, want)
			}
		}
	}
}
