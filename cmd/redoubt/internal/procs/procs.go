// Package procs chooses how many processors Go's scheduler uses for the present load: all, or one.
//
// A server with many clients that send single small requests does little work for each wake-up of a thread. With several processors, Go's
// scheduler wakes a thread for nearly everything that becomes ready, and the thread often finds nothing to do. With one processor, the next
// goroutine runs on the same thread, with a warm cache. If each read of a socket brings much work, a second processor is useful. The processor
// time for each read shows which case it is; on a member without clients, the number of requests for each message does. Trials check that now
// and then. docs/design/scheduling.md has the reasons.
package procs

import (
	"runtime"
	"sync"
	"time"
)

const (
	windowTime = 20 * time.Millisecond
	restTime   = 5 * windowTime  // between two looks while there are no requests
	limitTime  = 5 * time.Second // between two looks at the system's limits
	longLeast  = 5               // processors during long work
	spareMost  = 0.9             // share of a window that the process may run for one processor to have been enough
)

// Tuner sets GOMAXPROCS for the whole process, so a program has only one. The methods of a nil Tuner do nothing.
type Tuner struct {
	set   func(processors int)
	stop  chan struct{}
	ended chan struct{}

	allowed   func() int    // returns how many processors the system allows; nil if that never changes
	machine   int           // processors, whatever the quota
	lookEvery time.Duration // interval for that question

	mu       sync.Mutex // held while the world stops
	all      int
	one      bool // the decider's choice
	heavy    int  // pieces of work under way that need all processors
	long     int  // those of them that Long has announced
	wasHeavy bool // there was such work since the last window, which then says nothing
	now      int  // the present number of processors
}

// New sets all processors that the system allows this process, which stay until Start. By itself Go would use two for a limit of one.
func New() *Tuner {
	all := allowed()
	runtime.GOMAXPROCS(all)
	t := newTuner(func(n int) { runtime.GOMAXPROCS(n) }, all)
	t.allowed, t.lookEvery = allowed, limitTime
	return t
}

func newTuner(set func(int), all int) *Tuner {
	return &Tuner{set: set, machine: runtime.NumCPU(), all: all, now: all, stop: make(chan struct{}), ended: make(chan struct{})}
}

// Counts are a program's counters since its start.
type Counts struct {
	Answered int64 // requests
	Reads    int64 // of sockets
	Messages int64 // from other members of its group
	Applied  int64 // requests in log entries, of any member
}

// Start adjusts the scheduler to the load that counts reports, until Stop.
func (t *Tuner) Start(counts func() Counts) {
	if t != nil {
		go t.run(counts)
	}
}

// Heavy is called before and after work that would delay others on a single processor, such as a compaction or a long read. Any goroutine may
// call it. If one processor is in use otherwise, it blocks while the world stops, for some tens of microseconds, and while a cycle of the
// garbage collector ends.
func (t *Tuner) Heavy(begins bool) {
	if t == nil {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.wasHeavy = true
	if begins {
		t.heavy++
	} else {
		t.heavy--
	}
	t.adjust()
}

// Long is Heavy for work that also keeps apply, the collector and the disk's threads busy. Go lets a goroutine wait for 10 ms when all its
// processors are taken. So a small machine gets more than it has, and the system shares them.
func (t *Tuner) Long(begins bool) {
	if t == nil {
		return
	}
	t.mu.Lock()
	if begins {
		t.long++
	} else {
		t.long--
	}
	t.mu.Unlock()
	t.Heavy(begins)
}

// Stop sets all processors again, and returns when nothing more will change. Call it after Start.
func (t *Tuner) Stop() {
	if t == nil {
		return
	}
	close(t.stop)
	<-t.ended
}

func (t *Tuner) run(counts func() Counts) {
	defer close(t.ended)
	var d decider
	timer := time.NewTimer(windowTime)
	before, began, ran := counts(), time.Now(), processorTime()
	looked := began
	for {
		select {
		case <-timer.C:
		case <-t.stop:
			t.wish(false)
			return
		}
		after, now, runs := counts(), time.Now(), processorTime()
		// The timer may be late, and more so with one processor. So the counts are scaled to a whole window.
		share := float64(windowTime) / float64(max(now.Sub(began), 1))
		since := func(after, before int64) int64 { return int64(float64(after-before) * share) }
		l := load{
			answered: since(after.Answered, before.Answered),
			reads:    since(after.Reads, before.Reads),
			messages: since(after.Messages, before.Messages),
			applied:  since(after.Applied, before.Applied),
			ran:      time.Duration(since(int64(runs), int64(ran))),
			heavy:    t.hadHeavy(),
			spare:    float64(runs-ran) < spareMost*float64(now.Sub(began)),
		}
		before, began, ran = after, now, runs
		if t.allowed != nil && now.Sub(looked) >= t.lookEvery {
			looked = now
			t.limit(t.allowed())
		}
		t.wish(d.window(l))
		if d.rests() {
			timer.Reset(restTime)
		} else {
			timer.Reset(windowTime)
		}
	}
}

func (t *Tuner) hadHeavy() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	had := t.wasHeavy || t.heavy > 0
	t.wasHeavy = false
	return had
}

// limit sets how many processors there are from now on.
func (t *Tuner) limit(n int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.all = n
	t.adjust()
}

func (t *Tuner) wish(one bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.one = one
	t.adjust()
}

// adjust needs mu.
func (t *Tuner) adjust() {
	n := t.all
	switch {
	case t.long > 0 && n >= t.machine: // under a quota, more threads would be stopped for the rest of its period
		n = max(n, longLeast)
	case t.one && t.heavy == 0:
		n = 1
	}
	if n != t.now {
		t.now = n
		t.set(n)
	}
}
