package raftlog

import (
	"testing"
	"time"
)

func TestSyncTimes(t *testing.T) {
	d := newDisk()
	l := openOn(t, d)
	mustSave(t, l, update(1, 1, 0, entries(1, 3, 1)...))
	var lost error
	alone := true
	startBackgroundSync(t, l, &slowSyncer{d: d}, &alone, &lost)
	mustSave(t, l, update(1, 1, 0, entries(4, 4, 1)...))
	before := l.SyncTimes().Count
	if err := l.AwaitSync(); err != nil || lost != nil {
		t.Fatal(err, lost)
	}
	if got := l.SyncTimes(); got.Count != before+1 || got.Sum > time.Minute {
		t.Errorf("with a sync beside apply there are %d that took %s, want %d", got.Count, got.Sum, before+1)
	}
	saved := l.SyncTimes().Count
	if saved == 0 {
		t.Error("a save is not counted")
	}
	for _, took := range []time.Duration{0, syncBucketMin, syncBucketMin + 1, time.Hour} {
		l.syncTimes.observe(took)
	}
	got := l.SyncTimes()
	if got.Count != saved+4 || got.Sum < time.Hour || len(got.CumulativeBuckets) != syncBuckets {
		t.Errorf("%+v, want %d syncs", got, saved+4)
	}
	if first, second := got.CumulativeBuckets[syncBucketMin.Seconds()], got.CumulativeBuckets[2*syncBucketMin.Seconds()]; first < 2 ||
		second < 3 ||
		second < first {
		t.Errorf("%d within the first bound and %d within the second, want 2 and 3 at least", first, second)
	}
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
}
