package fromredis

import (
	"testing"
	"time"
)

// TestLag has a source that advances by 10 a second, and a group that advances by 4. The lag may be
// too high where samples were dropped, but never too low.
func TestLag(t *testing.T) {
	var tracker lagTracker
	const end = 20 * lagSamplesMax
	for second := range int64(end) {
		now, applied := second*int64(time.Second), uint64(4*second)
		tracker.observe(offsetSample{now, uint64(10 * second)}, applied)
		exact := time.Duration(second-int64(applied/10)) * time.Second
		if lag, _ := tracker.lag(now, applied); lag < exact || second < lagSamplesMax && lag != exact {
			t.Fatalf("after %d s the lag is %v, want %v", second, lag, exact)
		}
		if len(tracker.unreachedOffsets) > lagSamplesMax {
			t.Fatalf("%d samples", len(tracker.unreachedOffsets))
		}
	}
	if lag, ok := tracker.lag(end*int64(time.Second), 10*end); lag != time.Second || !ok {
		t.Errorf("after catching up the lag is %v, %t", lag, ok)
	}
}
