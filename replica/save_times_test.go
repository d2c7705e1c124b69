package replica

import (
	"testing"
	"time"
)

func TestDiskWatch(t *testing.T) {
	start := time.Unix(1000, 0)
	var w saveTimeTracker
	at := start
	save := func(n int, took time.Duration) {
		for range n {
			at = at.Add(took)
			w.record(saveTiming{at, took})
		}
	}
	want := func(now time.Time, want time.Duration) {
		t.Helper()
		if got := w.median(now); got != want {
			t.Errorf("typical = %s, want %s", got, want)
		}
	}
	want(at, 0)
	save(diskSamplesMin-1, time.Millisecond)
	want(at, 0)
	save(1, time.Second)
	want(at, time.Millisecond) // one slow save among others does not count
	save(diskSamplesMin-2, time.Millisecond)
	want(at, time.Millisecond) // wherever it is
	save(diskSamples, 200*time.Millisecond)
	want(at, 200*time.Millisecond)
	want(at.Add(diskSampleAgeMax), 0) // nothing is known of a disk without writes
}
