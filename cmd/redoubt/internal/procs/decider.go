package procs

import (
	"slices"
	"time"
)

// Limits of a decider. A window is a period of windowTime, whose requests are counted.
const (
	answersLeast = 100 // answers in a window; with fewer there is nothing to gain
	messageWorth = 20  // answers that a Raft message counts for on a node that answers few requests itself
	batchMost    = 64  // requests per message on a node that only follows; there is one message for each batch
	armWindows   = 5   // windows of a trial with one choice at a time; the first one is not counted, since threads have to settle
	trialWindows = 4 * armWindows
	perChoice    = 2 * (armWindows - 1) // windows of a trial that count for one choice
	gainLeast    = 1.1                  // how much better the unexpected choice must be
	restFirst    = 50                   // windows until the first trial for a kind of load, and between trials after a surprise
	restMost     = 1000                 // windows between trials if there was no surprise for long
	idleLeast    = 50                   // windows in a row without a request, after which the node rests
	idleMost     = windowTime / 4       // processor time in each of them at most: a node that catches up or compacts is not idle
	strangeMost  = 3                    // windows in a row with another kind of load, before the decider believes it

	workMost = 75 * time.Microsecond // processor time for each read of a socket, with all its requests, up to which one processor is expected to be enough
)

// load is what happened in a window.
type load struct {
	answered int64         // requests
	reads    int64         // of sockets
	messages int64         // from other members of the group
	applied  int64         // requests in applied log entries
	ran      time.Duration // time on all processors
	heavy    bool          // some work needed all processors
	spare    bool          // one processor would have been enough for all that was done
}

// done returns the measure of a window: the answers, or on a node that only follows, its work for other members.
func (l load) done() int64 {
	if l.follows() {
		return messageWorth * l.messages
	}
	return l.answered
}

// follows reports whether the work comes from other members.
func (l load) follows() bool { return l.answered < answersLeast }

// expects returns whether one processor should be enough, without a trial. The event loop's single thread reads each socket and sends the
// replies. To wake other threads for the rest costs some microseconds each time, so there has to be enough work for them. On a node that only
// follows, the same holds for the work that a message brings.
//
//	50 clients, 16 requests at once: SET 34 us a read, HSET 40, ZADD 53, MSET 190; 64 at once: LPUSH 100
func (l load) expects() (one bool) {
	if l.follows() {
		return l.applied < batchMost*l.messages
	}
	return l.ran < workMost*time.Duration(l.reads)
}

// decider chooses between one processor and all of them. It goes by the kind of load, and by trials. Trials are noisy, so they have to show a
// clear difference. It uses only counts, so tests need no clock.
type decider struct {
	kind    bool // the expectation when the choice was made
	one     bool // the choice: one processor
	trying  bool
	n       int                 // windows of the present trial so far
	counts  [2][perChoice]int64 // done in the windows that count: with all processors, with one
	counted [2]int
	rest    int // windows between trials
	left    int // windows left until the next trial
	strange int
	idle    int // windows in a row without a request
}

// rests reports whether the node has no requests. Then only clocks run, which wake a thread a hundred times a second for a few microseconds.
// With more processors each of them would wake another thread, which looks for more work.
func (d *decider) rests() bool { return d.idle >= idleLeast }

// window takes the load of the window that has just ended, and returns whether the next one gets one processor.
func (d *decider) window(l load) (one bool) {
	switch {
	case l.heavy: // such a window says nothing
		return d.next()
	case l.done() < answersLeast:
		idle := d.idle + 1
		if l.answered > 0 || l.ran > idleMost {
			idle = 0
		}
		*d = decider{idle: idle}
		return d.rests()
	case d.rest == 0:
		d.begin(l.expects())
	case d.kind != l.expects():
		if d.strange++; d.strange >= strangeMost {
			d.begin(l.expects())
		}
	case d.trying:
		d.strange = 0
		d.try(l.done())
	default:
		d.strange = 0
		d.left--
		if d.left <= 0 && !(d.one && l.spare) || d.left <= -restMost { // if one processor has time left, more of them will hardly do better
			d.trying, d.n, d.counted = true, 0, [2]int{}
		}
	}
	return d.next()
}

func (d *decider) begin(kind bool) {
	*d = decider{kind: kind, one: kind, rest: restFirst, left: restFirst}
}

// next returns whether the next window gets one processor. A trial goes A B B A, where A is the present choice. So a load that only grows, or
// only falls, favours neither.
func (d *decider) next() bool {
	if !d.trying {
		return d.one
	}
	arm := d.n / armWindows
	return d.one != (arm == 1 || arm == 2)
}

func (d *decider) try(done int64) {
	if d.n%armWindows > 0 {
		choice := 0
		if d.next() {
			choice = 1
		}
		d.counts[choice][d.counted[choice]] = done
		d.counted[choice]++
	}
	if d.n++; d.n < trialWindows {
		return
	}
	d.trying = false
	choice := d.judge(median(d.counts[0]), median(d.counts[1]))
	if choice != d.one {
		d.rest = restFirst
	} else {
		d.rest = min(2*d.rest, restMost)
	}
	d.one, d.left = choice, d.rest
}

func (d *decider) judge(all, one float64) bool {
	if d.kind {
		return all <= gainLeast*one
	}
	return one > gainLeast*all
}

// median ignores windows in which the disk was slow.
func median(counts [perChoice]int64) float64 {
	slices.Sort(counts[:])
	return float64(counts[perChoice/2-1]+counts[perChoice/2]) / 2
}
