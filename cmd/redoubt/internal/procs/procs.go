// Package procs chooses how many processors Go's scheduler uses for the current load: all, or one.
//
// A server with many clients that send single small requests does little work per wake-up of a
// thread. With several processors, Go's scheduler wakes a thread for nearly everything that becomes
// ready, and the thread often finds nothing to do. With one processor, the next goroutine runs on
// the same thread, with a warm cache. If each socket read brings a lot of work, a second processor
// is useful. The CPU time per read shows which case applies; on a member without clients, the
// number of requests per message does. Periodic experiments check the prediction.
// docs/design/scheduling.md has the reasons.
package procs

import (
	"runtime"
	"sync"
	"time"

	"github.com/redoubt-db/redoubt/internal/tick"
)

const (
	windowTime            = 20 * time.Millisecond
	idleWindowTime        = 5 * windowTime  // length of a window while there are no requests
	limitCheckInterval    = 5 * time.Second // between two checks of the system's CPU limits
	longWorkProcessorsMin = 5               // processors during long work
	oneProcessorUsageMax  = 0.9             // fraction of a window below which the CPU time counts as fitting on one processor
)

// Tuner sets GOMAXPROCS for the whole process, so a program has only one. The methods of a nil
// Tuner do nothing.
type Tuner struct {
	setProcessors func(processors int)
	stop          chan struct{}
	done          chan struct{}

	allowedProcessors  func() int    // returns how many processors the system allows; nil if that never changes
	machineProcessors  int           // regardless of the quota
	limitCheckInterval time.Duration // between two calls of allowedProcessors

	mu                  sync.Mutex // held while GOMAXPROCS stops the world
	availableProcessors int
	useOneProcessor     bool // the decider's choice
	heavyTasks          int  // running tasks that need all processors
	longTasks           int  // those among them that were announced by Long
	heavyTaskInWindow   bool // a heavy task ran in this window, which is therefore not representative
	currentProcessors   int  // the current GOMAXPROCS
}

// New sets GOMAXPROCS to all processors that the system allows; that holds until Start. By itself,
// Go would use two under a limit of one.
func New() *Tuner {
	all := allowedProcessors()
	runtime.GOMAXPROCS(all)
	t := newTuner(func(n int) { runtime.GOMAXPROCS(n) }, all)
	t.allowedProcessors, t.limitCheckInterval = allowedProcessors, limitCheckInterval
	return t
}

func newTuner(set func(int), all int) *Tuner {
	return &Tuner{setProcessors: set, machineProcessors: runtime.NumCPU(), availableProcessors: all, currentProcessors: all,
		stop: make(chan struct{}),
		done: make(chan struct{})}
}

// LoadCounters are the program's counters since startup.
type LoadCounters struct {
	Answered int64 // requests that were answered
	Reads    int64 // socket reads
	Messages int64 // from other members of its group
	Applied  int64 // requests in log entries, of any member
}

// Start adjusts the scheduler to the load that counts reports, until Stop.
func (t *Tuner) Start(counts func() LoadCounters) {
	if t != nil {
		go t.run(counts)
	}
}

// Heavy is called before and after work that would delay others on a single processor, such as a
// compaction or a long read. Any goroutine may call it. If one processor is in use otherwise, it
// blocks while the world stops, for some tens of microseconds, and while a cycle of the garbage
// collector ends.
func (t *Tuner) Heavy(begins bool) {
	if t == nil {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.heavyTaskInWindow = true
	if begins {
		t.heavyTasks++
	} else {
		t.heavyTasks--
	}
	t.adjust()
}

// Long is Heavy for work that also keeps apply, the garbage collector and the I/O threads busy.
// When all processors are taken, Go lets a goroutine wait for 10 ms. So on a small machine
// GOMAXPROCS is set above the number of CPUs, and the kernel shares them.
func (t *Tuner) Long(begins bool) {
	if t == nil {
		return
	}
	t.mu.Lock()
	if begins {
		t.longTasks++
	} else {
		t.longTasks--
	}
	t.mu.Unlock()
	t.Heavy(begins)
}

// Stop restores all processors, and returns once the tuner's goroutine has exited. Call it only
// after Start.
func (t *Tuner) Stop() {
	if t == nil {
		return
	}
	close(t.stop)
	<-t.done
}

func (t *Tuner) run(counts func() LoadCounters) {
	defer close(t.done)
	var d processorCountDecider
	timer := time.NewTimer(windowTime)
	before := counts()
	began := time.Now()
	cpuBefore := processCPUTime()
	limitChecked := began
	for {
		select {
		case <-timer.C:
		case <-t.stop:
			t.setChoice(false)
			return
		}
		after := counts()
		now := time.Now()
		cpuAfter := processCPUTime()
		// The timer may be late, and more so with one processor. So the counts are scaled to a
		// whole window.
		scale := float64(windowTime) / float64(max(now.Sub(began), 1))
		since := func(after, before int64) int64 { return int64(float64(after-before) * scale) }
		l := windowLoad{
			replies:          since(after.Answered, before.Answered),
			socketReads:      since(after.Reads, before.Reads),
			memberMessages:   since(after.Messages, before.Messages),
			appliedRequests:  since(after.Applied, before.Applied),
			cpuTime:          time.Duration(since(int64(cpuAfter), int64(cpuBefore))),
			hadHeavyWork:     t.hadHeavy(),
			fitsOneProcessor: float64(cpuAfter-cpuBefore) < oneProcessorUsageMax*float64(now.Sub(began)),
		}
		before = after
		began = now
		cpuBefore = cpuAfter
		if t.allowedProcessors != nil && now.Sub(limitChecked) >= t.limitCheckInterval {
			limitChecked = now
			t.setAvailable(t.allowedProcessors())
		}
		t.setChoice(d.observe(l))
		if d.isIdle() {
			timer.Reset(tick.Until(idleWindowTime))
		} else {
			timer.Reset(windowTime)
		}
	}
}

func (t *Tuner) hadHeavy() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	had := t.heavyTaskInWindow || t.heavyTasks > 0
	t.heavyTaskInWindow = false
	return had
}

// setAvailable sets how many processors there are from now on.
func (t *Tuner) setAvailable(n int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.availableProcessors = n
	t.adjust()
}

func (t *Tuner) setChoice(one bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.useOneProcessor = one
	t.adjust()
}

// adjust sets GOMAXPROCS from the current state. The caller holds mu.
func (t *Tuner) adjust() {
	n := t.availableProcessors
	switch {
	case t.longTasks > 0 && n >= t.machineProcessors: // under a quota, more threads would be throttled for the rest of its period
		n = max(n, longWorkProcessorsMin)
	case t.useOneProcessor && t.heavyTasks == 0:
		n = 1
	}
	if n != t.currentProcessors {
		t.currentProcessors = n
		t.setProcessors(n)
	}
}
