package watch

import (
	"sync/atomic"
	"time"
)

// While other clients write a lot, the consumers of the feed get a bounded share of the CPU time.
// The node cannot measure the full cost of a reply: the client may run on the same machine, and
// needs longer to read a reply than the node needs to build it. But a client sends its next request
// when it has processed the reply. So the reader waits until half of the clients that it answered
// together have returned with a new request. Then it pauses for a multiple of the time that this
// took:
//
//	reader    answers 100 ... the 50th returns | pauses               | answers 100
//	writers   slower                           | as without consumers | slower
//
// Meanwhile the consumers lag behind. They still get all changes in order, and catch up when the
// load falls. Compaction waits for them.
const (
	pauseFactor   = 8                      // replyPacer.pauseAfter multiplies the time that replies took by this
	busyRate      = 5000                   // changes per second at which the pause has its full length; with fewer it is shorter
	quietRate     = busyRate / 10          // changes per second below which the reader pauses only for pauseMin and the time per client
	returnWaitMax = 250 * time.Millisecond // longest wait for half of the clients to return: slower clients are doing something else
)

// replyPacer limits how often consumers are answered.
type replyPacer struct {
	changesPerSecond      atomic.Int64  // changes per second, at most busyRate; 0 if below quietRate
	halfOfClientsReturned chan struct{} // signals that half of the clients that were answered have returned

	// Only the reader's goroutine uses these fields.
	rateUpdatedAtNanos  int64 // monotonic time of the last update of changesPerSecond
	changeCountAtUpdate int64 // number of changes applied by then

	// Feed.mu protects these fields.
	clientsNotReturned    int   // clients that were answered together and have not returned; 0 once half of them have
	halfReturnedThreshold int   // value of clientsNotReturned at which half of the clients have returned
	nextReadAtNanos       int64 // monotonic time at which the next client may read the feed itself
}

// updateRate updates the rate of changes. changes is the number of changes applied until now.
func (p *replyPacer) updateRate(now, changes int64) {
	if passed := now - p.rateUpdatedAtNanos; passed > int64(time.Millisecond) {
		rate := int64(float64(changes-p.changeCountAtUpdate) / time.Duration(passed).Seconds())
		if rate < quietRate {
			rate = 0
		}
		p.changesPerSecond.Store(min(rate, busyRate))
		p.rateUpdatedAtNanos, p.changeCountAtUpdate = now, changes
	}
}

// pauseAfter returns how long to pause after answers that took the given time, so that other
// clients can work.
func (p *replyPacer) pauseAfter(took time.Duration) time.Duration {
	return took * pauseFactor * time.Duration(p.changesPerSecond.Load()) / busyRate
}

// answered records that n clients were answered together. The caller holds Feed.mu.
func (p *replyPacer) answered(n int) {
	p.clientsNotReturned, p.halfReturnedThreshold = n, n/2
	select {
	case <-p.halfOfClientsReturned:
	default:
	}
}

// clientReturned records that a client has sent its next request. The caller holds Feed.mu.
func (p *replyPacer) clientReturned() {
	if p.clientsNotReturned == 0 {
		return
	}
	p.clientsNotReturned--
	if p.clientsNotReturned <= p.halfReturnedThreshold {
		p.clientsNotReturned = 0
		select {
		case p.halfOfClientsReturned <- struct{}{}:
		default:
		}
	}
}

// throttle pauses the reader after a read, so that other clients can work. began is the time at
// which the read began, and answered the number of clients that it answered. throttle returns false
// if the feed was closed.
func (f *Feed) throttle(began int64, answered int) bool {
	p := &f.replyPacer
	p.updateRate(f.MonotonicNanos(), f.AppliedChangeCount())
	pause := time.Duration(1+answered) * pauseMin
	if p.changesPerSecond.Load() > 0 {
		if answered > 0 {
			select {
			case <-p.halfOfClientsReturned:
			case <-time.After(returnWaitMax):
			case <-f.stop:
				return false
			}
		}
		pause = max(pause, p.pauseAfter(2*time.Duration(f.MonotonicNanos()-began)))
	}
	select {
	case <-time.After(pause):
		return true
	case <-f.stop:
		return false
	}
}

// scheduleLook schedules a read of the feed for a single client. While writers are busy, such reads
// are delayed to limit their load. The client must not stay in f.waiting. The caller holds mu.
func (f *Feed) scheduleLook(q *Request) {
	q.readInProgress = true
	look := func() {
		if f.isClosed() {
			return
		}
		began := f.MonotonicNanos()
		q.client.Look(func() error { return f.readAll(q) })
		took := f.MonotonicNanos() - began
		f.mu.Lock()
		defer f.mu.Unlock()
		f.replyPacer.nextReadAtNanos = max(f.replyPacer.nextReadAtNanos, began) + int64(f.replyPacer.pauseAfter(2*time.Duration(took)))
	}
	if wait := min(f.replyPacer.nextReadAtNanos-f.MonotonicNanos(), int64(lookDelayMax)); wait > 0 &&
		f.replyPacer.changesPerSecond.Load() > 0 {
		time.AfterFunc(time.Duration(wait), func() { f.RunInBackground(look) })
		return
	}
	f.RunInBackground(look)
}

// lookDelayMax is the longest delay of a read that scheduleLook schedules.
const lookDelayMax = time.Second
