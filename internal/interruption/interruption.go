// Package interruption notices when a member has missed what its group did, and holds back its
// proposals until its connections have been reviewed. There are two kinds:
//
//	a standstill   the process has not run for half a second; it sees that on its own clock
//	an absence     the leader has not heard from it for that long, and says so
//
// Clients move to another member in that time, and go on writing. What they have left behind would
// undo their newer writes.
//
// An idle or overloaded process still runs. So a timer reads the clock ten times a second, and a
// standstill is a gap between any two readings. The timer need not be first after a thaw, since
// each caller reads the clock too.
//
// # Goroutines
//
// Start starts one for that timer, and one for the reviews. They exit when its context ends.
package interruption

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redoubt-db/redoubt/internal/tick"
)

const (
	// StandstillMin is the silence after which the HAProxy of redoubt init leaves a member.
	StandstillMin = 500 * time.Millisecond
	// SettleTime is for how long a member only reads after a standstill. The end of a connection
	// or of a call arrives after its data, which may not have fitted into the socket.
	SettleTime = 100 * time.Millisecond
	// GaveUpMin is the wait from which a client that leaves has given up. One that wants no reply
	// closes sooner.
	GaveUpMin = 100 * time.Millisecond

	timerInterval = 100 * time.Millisecond
	// recordInterval keeps busy goroutines from competing for the record of the last reading.
	recordInterval = 10 * time.Millisecond
)

// Counts are the numbers of interruptions since the start of the process.
type Counts struct{ Standstills, Absences uint64 }

// Standstill describes one.
type Standstill struct {
	Number uint64 // from 1
	Length time.Duration
	endAt  time.Duration
}

// Options are what a Watch needs.
type Options struct {
	// HasOthers reports whether clients can move to another node. Otherwise no standstill counts.
	HasOthers func() bool
	// Review returns when the connections were examined for those interruptions. It gets the
	// numbers of new ones.
	Review func(Counts)
	// Resume is called after each review.
	Resume func()
}

// Watch belongs to one node. Any goroutine may use it, under any lock. It reports nothing before
// Start.
type Watch struct {
	clock func() time.Duration
	o     Options
	wake  chan struct{}

	isRunning atomic.Bool
	mu        sync.Mutex // innermost; held while the clock is recorded
	lastRunAt atomic.Int64

	last         atomic.Pointer[Standstill]
	absences     atomic.Uint64
	newLeaders   atomic.Uint64
	absenceEndAt atomic.Int64
	reviewed     atomic.Pointer[Counts]
}

// New returns a Watch. clock is monotonic, or nil for that of the process.
func New(clock func() time.Duration) *Watch {
	if clock == nil {
		start := time.Now()
		clock = func() time.Duration { return time.Since(start) }
	}
	w := &Watch{clock: clock, wake: make(chan struct{}, 1)}
	w.last.Store(&Standstill{})
	w.reviewed.Store(&Counts{})
	return w
}

// Start may be called once.
func (w *Watch) Start(ctx context.Context, o Options) {
	w.o = o
	w.lastRunAt.Store(int64(w.clock()))
	w.isRunning.Store(true)
	go w.runTimer(ctx)
	go w.runReviews(ctx)
}

func (w *Watch) runTimer(ctx context.Context) {
	timer := time.NewTimer(tick.Until(timerInterval))
	defer timer.Stop()
	for {
		select {
		case <-timer.C:
			w.LastStandstill()
			timer.Reset(tick.Until(timerInterval))
		case <-ctx.Done():
			w.isRunning.Store(false)
			return
		}
	}
}

func (w *Watch) runReviews(ctx context.Context) {
	for {
		select {
		case <-w.wake:
		case <-ctx.Done():
			return
		}
		reviewed := w.Reviewed()
		current := w.current()
		w.o.Review(Counts{current.Standstills - reviewed.Standstills, current.Absences - reviewed.Absences})
		w.reviewed.Store(&current)
		w.o.Resume()
	}
}

// LastStandstill includes one that has only just ended. Its number is 0 if there was none.
func (w *Watch) LastStandstill() *Standstill {
	if w.isRunning.Load() && w.clock()-time.Duration(w.lastRunAt.Load()) >= recordInterval {
		w.recordRun()
	}
	return w.last.Load()
}

func (w *Watch) recordRun() {
	w.mu.Lock()
	defer w.mu.Unlock()
	now := w.clock()
	gap := now - time.Duration(w.lastRunAt.Load())
	if gap >= StandstillMin && w.o.HasOthers() {
		w.last.Store(&Standstill{Number: w.last.Load().Number + 1, Length: gap, endAt: now})
		w.requestReview()
	}
	w.lastRunAt.Store(int64(now)) // last, since other goroutines then do not wait for the lock
}

// Since returns the time since the end of a standstill.
func (w *Watch) Since(s *Standstill) time.Duration { return w.clock() - s.endAt }

// NoteAbsence records that the leader has reported one, which has ended some time ago.
func (w *Watch) NoteAbsence(ago time.Duration) {
	if w.isRunning.Load() {
		w.absenceEndAt.Store(int64(w.clock() - ago))
		w.absences.Add(1)
		w.requestReview()
	}
}

// NoteNewLeader records that the member has a leader again, or another one. That needs no review,
// since the member has seen its clients leave.
func (w *Watch) NoteNewLeader() { w.newLeaders.Add(1) }

// MayHaveMissedPackets reports whether the member may have been cut off within some time: it was
// absent, and a standstill does not explain that.
func (w *Watch) MayHaveMissedPackets(within time.Duration) bool {
	returnedAt := time.Duration(w.absenceEndAt.Load())
	last := w.last.Load()
	followsStandstill := last.Number > 0 && (returnedAt-last.endAt).Abs() < StandstillMin
	return w.clock()-returnedAt < within && !followsStandstill
}

// Returns counts how often the member could propose again after it could not. Others may have been
// quicker each time, so it must then propose nothing for clients that have given up.
func (w *Watch) Returns() uint64 { return w.Reviewed().Absences + w.newLeaders.Load() }

func (w *Watch) requestReview() {
	select {
	case w.wake <- struct{}{}:
	default:
	}
}

func (w *Watch) current() Counts { return Counts{w.LastStandstill().Number, w.absences.Load()} }

// Reviewed returns the interruptions whose review has ended.
func (w *Watch) Reviewed() Counts { return *w.reviewed.Load() }

// AwaitsReview reports whether the member must not propose now.
func (w *Watch) AwaitsReview() bool { return w.current() != w.Reviewed() }
