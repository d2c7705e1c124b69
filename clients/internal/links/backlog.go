package links

import (
	"cmp"
	"time"
)

// A read waits until the member has read the earlier writes on its link. So writers wait at this
// end when the backlog is more than the member reads in queueTime. A ping measures that:
//
//	512 KiB are ahead of a ping, which takes 410 ms instead of 10   the limit becomes 137 KiB
//	137 KiB are ahead of the next, which takes 20 ms                it doubles

const (
	queueTime  = 100 * time.Millisecond
	backlogMin = 32 << 10
	backlogMax = 512 << 10
)

// backlogLimit is how much a link sends ahead of its member. The zero value allows backlogMax.
type backlogLimit struct {
	limitBytes   int
	roundTripMin time.Duration // 0 before the first answer

	// The ping that is being measured, if mark is not 0.
	mark       int
	sentAt     time.Time
	aheadBytes int
}

func (b *backlogLimit) bytes() int { return cmp.Or(b.limitBytes, backlogMax) }

// adapt takes the time of a ping, and the backlog that was ahead of it.
func (b *backlogLimit) adapt(aheadBytes int, took time.Duration) {
	took = max(took, time.Microsecond)
	b.roundTripMin = min(took, cmp.Or(b.roundTripMin, took))
	if aheadBytes < b.bytes()/2 { // the limit has not caused that time
		return
	}
	suitable := int(float64(aheadBytes) * float64(b.roundTripMin+queueTime) / float64(took))
	b.limitBytes = max(backlogMin, min(suitable, 2*b.bytes(), backlogMax))
}

// measure sends a ping unless one is being measured, and reports whether it did.
func (l *Link) measure() bool {
	b := &l.backlogLimit
	if b.mark != 0 {
		return false
	}
	b.aheadBytes = l.Backlog()
	b.sentAt = time.Now()
	b.mark = l.Mark()
	return true
}

// finishMeasuring is called after input.
func (l *Link) finishMeasuring() {
	if b := &l.backlogLimit; b.mark != 0 && l.HasPassed(b.mark) {
		b.mark = 0
		b.adapt(b.aheadBytes, time.Since(b.sentAt))
	}
}
