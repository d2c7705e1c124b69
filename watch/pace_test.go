package watch

import (
	"testing"
	"time"
)

// TestConsumersAreThrottled checks that the reader pauses longer the more other clients write, and
// that it waits until half of the answered clients have returned.
func TestConsumersAreThrottled(t *testing.T) {
	second := int64(time.Second)
	for _, c := range []struct {
		changes int64 // per second
		want    time.Duration
	}{{0, 0}, {quietRate - 1, 0}, {busyRate / 2, pauseFactor * time.Millisecond / 2}, {busyRate, pauseFactor * time.Millisecond},
		{100 * busyRate, pauseFactor * time.Millisecond}} {
		p := replyPacer{rateUpdatedAtNanos: second, changeCountAtUpdate: 7}
		p.updateRate(2*second, 7+c.changes)
		if got := p.pauseAfter(time.Millisecond); got != c.want {
			t.Errorf("with %d changes a second the rest behind a millisecond is %s, want %s", c.changes, got, c.want)
		}
	}
	for _, n := range []int{1, 2, 3, 100} {
		p := replyPacer{halfOfClientsReturned: make(chan struct{}, 1)}
		p.halfOfClientsReturned <- struct{}{} // left over from the previous replies
		p.answered(n)
		for i := range n {
			if notified := len(p.halfOfClientsReturned) > 0; notified != (i >= n-n/2) {
				t.Errorf("%d of %d clients have asked again: told %v", i, n, notified)
			}
			p.clientReturned()
		}
	}
}
