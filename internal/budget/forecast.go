package budget

import (
	"time"
)

const (
	// giveUpHold is for how long it counts that a client has given up.
	giveUpHold    = 2 * time.Second
	giveUpsMax    = 16
	rateDecayTime = time.Second
	// pauseMin is the gap between two services that is a pause, and says nothing about the rate.
	pauseMin = 250 * time.Millisecond
)

// forecast predicts which waiters would get their replies too late. The clients do not say what
// their timeouts are, so it learns them from those that give up.
type forecast struct {
	giveUps [giveUpsMax]giveUp // of different ages

	// These describe the service since the queue was last empty.
	lastServedAt int64
	busy         time.Duration
	servedCount  float64 // in busy
	serviceTime  time.Duration
}

type giveUp struct {
	age        time.Duration
	validUntil int64
	count      int
}

func (f *forecast) beginBacklog(now int64) { f.lastServedAt, f.busy, f.servedCount = now, 0, 0 }

func (f *forecast) served(serviceTime time.Duration, now int64) {
	gap := time.Duration(now - f.lastServedAt)
	if f.servedCount > 0 && gap < max(pauseMin, 2*f.serviceTime) {
		f.busy += gap
	}
	// A pause also lengthens the work that was in flight, so a longer time is believed gradually.
	f.serviceTime = min(serviceTime, f.serviceTime+min(gap, pauseMin)/4)
	if f.lastServedAt, f.servedCount = now, f.servedCount+1; f.busy > 2*rateDecayTime {
		f.busy, f.servedCount = f.busy/2, f.servedCount/2
	}
}

// gaveUp merges similar ages, so that a burst of them does not displace the others.
func (f *forecast) gaveUp(age time.Duration, now int64) {
	entry := &f.giveUps[0]
	for i := range f.giveUps {
		g := &f.giveUps[i]
		if now < g.validUntil && (age-g.age).Abs() <= g.age/20 {
			g.validUntil, g.count = now+int64(giveUpHold), g.count+1
			return
		}
		if g.validUntil < entry.validUntil {
			entry = g
		}
	}
	*entry = giveUp{age, now + int64(giveUpHold), 1}
}

func (f *forecast) typicalTimeout(now int64) time.Duration {
	var typical giveUp
	for _, g := range f.giveUps {
		if now < g.validUntil && g.count > typical.count {
			typical = g
		}
	}
	return typical.age
}

// isOverdue reports whether a waiter of some age should let others pass. firstAge is the age of the
// first waiter that is not set aside.
//
// That helps only in a true overload, in which a new client would wait longer than the first one
// has, and too long. After a pause, or with a fixed number of workers, the order of arrival serves
// everybody in time.
func (f *forecast) isOverdue(age, firstAge time.Duration, waiters int, now int64) bool {
	if f.busy < rateIntervalMin {
		return false
	}
	newWait := time.Duration(float64(f.busy) / f.servedCount * float64(waiters))
	for _, g := range f.giveUps {
		lead := min(max(g.age/3, 2*f.serviceTime), 9*g.age/10)
		if now < g.validUntil && age >= g.age-lead && age <= g.age+g.age/10 && newWait > max(firstAge, g.age-f.serviceTime) {
			return true
		}
	}
	return false
}
