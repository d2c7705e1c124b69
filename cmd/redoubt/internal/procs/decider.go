package procs

import (
	"slices"
	"time"
)

// Limits of a decider. A window is a period of windowTime in which requests are counted. An
// experiment measures the throughput with one processor and with all of them.
const (
	repliesMin        = 100 // replies per window; fewer are too few for an experiment
	repliesPerMessage = 20  // weight of a Raft message on a node that has few requests of its own
	// up to which one processor is expected to suffice on a node that only replicates; each batch
	// is one message
	requestsPerMessageMax = 64
	phaseWindows          = 5 // windows per phase of an experiment; the first is not counted, since threads have to settle
	experimentWindows     = 4 * phaseWindows
	samplesPerChoice      = 2 * (phaseWindows - 1) // windows of an experiment that count for each choice
	gainMin               = 1.1                    // factor by which the unexpected choice must be better
	// windows until the first experiment for a kind of load, and after an experiment that changed
	// the choice
	intervalMin    = 50
	intervalMax    = 1000           // windows between experiments once they have long confirmed the choice
	idleWindowsMin = 50             // consecutive windows without a request after which the node is idle
	idleRepliesMax = 2              // per idle window: the other members call each second
	idleCPUTimeMax = windowTime / 4 // CPU time per idle window: a node that catches up or compacts is not idle
	mismatchesMax  = 3              // consecutive windows with another kind of load after which the decider resets

	// CPU time per socket read, including its requests, up to which one processor is expected to
	// suffice
	cpuTimePerReadMax = 75 * time.Microsecond
	// the same for a light load, whose requests wake threads and find cold caches
	lightCPUTimePerReadMax = time.Millisecond
)

// windowLoad is what happened in a window.
type windowLoad struct {
	replies          int64         // requests that were answered
	socketReads      int64         // socket reads
	memberMessages   int64         // from other members of the group
	appliedRequests  int64         // requests in applied log entries
	cpuTime          time.Duration // on all processors together
	hadHeavyWork     bool          // some work needed all processors
	fitsOneProcessor bool          // one processor would have been enough for this window
}

// throughput returns the number of replies, or the weighted number of messages on a node that only
// replicates.
func (l windowLoad) throughput() int64 {
	if l.onlyReplicates() {
		return repliesPerMessage * l.memberMessages
	}
	return l.replies
}

// onlyReplicates reports whether nearly all work comes from other members.
func (l windowLoad) onlyReplicates() bool { return l.replies < repliesMin }

// isLight reports whether one processor has time to spare, and no work could be done in parallel:
// requests are short, and not pipelined. A write passes through three goroutines, and with more
// processors each of them wakes a thread, which costs more than the write itself.
func (l windowLoad) isLight() bool {
	return l.fitsOneProcessor && (l.cpuTime <= idleCPUTimeMax ||
		l.replies <= 2*l.socketReads && l.cpuTime < lightCPUTimePerReadMax*time.Duration(l.socketReads))
}

// expectsOne predicts, without an experiment, whether one processor is enough. The event loop's
// thread reads each socket and sends the replies. Waking other threads for the rest costs a few
// microseconds each time, so there must be enough work for them. On a node that only replicates,
// the same applies to the work per message.
//
// CPU time per read with 50 clients and pipelines of 16: SET 34 us, HSET 40, ZADD 53, MSET 190.
// With pipelines of 64: LPUSH 100.
func (l windowLoad) expectsOne() (one bool) {
	if l.onlyReplicates() {
		return l.appliedRequests < requestsPerMessageMax*l.memberMessages
	}
	return l.isLight() || l.cpuTime < cpuTimePerReadMax*time.Duration(l.socketReads)
}

// processorCountDecider chooses between one processor and all of them, from the kind of load and
// from experiments. Experiments are noisy, so they must show a clear difference. It uses only
// counts, so tests need no clock.
type processorCountDecider struct {
	predictedOneProcessor  bool // the prediction when the choice was made
	useOneProcessor        bool // the current choice
	experimenting          bool
	windowsInExperiment    int                        // windows of the current experiment so far
	throughputSamples      [2][samplesPerChoice]int64 // throughput of the counted windows: [0] with all processors, [1] with one
	sampleCount            [2]int
	experimentGapWindows   int // windows between experiments
	windowsUntilExperiment int // windows until the next experiment
	mismatchedWindows      int
	idleWindows            int // consecutive windows without a request
}

// isIdle reports whether the node has no requests. Its windows are then longer.
func (d *processorCountDecider) isIdle() bool { return d.idleWindows >= idleWindowsMin }

// observe takes the load of the window that has just ended, and returns whether the next window
// gets one processor.
func (d *processorCountDecider) observe(l windowLoad) (one bool) {
	switch {
	case l.hadHeavyWork: // such a window is not representative
		return d.next()
	case l.throughput() < repliesMin:
		idle := d.idleWindows + 1
		if l.replies > idleRepliesMax || l.cpuTime > idleCPUTimeMax {
			idle = 0
		}
		*d = processorCountDecider{idleWindows: idle, useOneProcessor: l.isLight()}
	case d.experimentGapWindows == 0:
		d.reset(l.expectsOne())
	case d.predictedOneProcessor != l.expectsOne():
		d.mismatchedWindows++
		if d.mismatchedWindows >= mismatchesMax {
			d.reset(l.expectsOne())
		}
	case d.experimenting:
		d.mismatchedWindows = 0
		d.recordSample(l.throughput())
	default:
		d.mismatchedWindows = 0
		d.windowsUntilExperiment--
		// if one processor has time to spare, more of them will hardly do better
		if d.windowsUntilExperiment <= 0 && !(d.useOneProcessor && l.fitsOneProcessor) || d.windowsUntilExperiment <= -intervalMax {
			d.experimenting = true
			d.windowsInExperiment = 0
			d.sampleCount = [2]int{}
		}
	}
	return d.next()
}

func (d *processorCountDecider) reset(expectedOne bool) {
	*d = processorCountDecider{predictedOneProcessor: expectedOne, useOneProcessor: expectedOne, experimentGapWindows: intervalMin,
		windowsUntilExperiment: intervalMin}
}

// next returns whether the next window gets one processor. An experiment has the phases A B B A,
// where A is the current choice, so that a steadily rising or falling load favours neither.
func (d *processorCountDecider) next() bool {
	if !d.experimenting {
		return d.useOneProcessor
	}
	phase := d.windowsInExperiment / phaseWindows
	return d.useOneProcessor != (phase == 1 || phase == 2)
}

func (d *processorCountDecider) recordSample(throughput int64) {
	if d.windowsInExperiment%phaseWindows > 0 {
		choice := 0
		if d.next() {
			choice = 1
		}
		d.throughputSamples[choice][d.sampleCount[choice]] = throughput
		d.sampleCount[choice]++
	}
	d.windowsInExperiment++
	if d.windowsInExperiment < experimentWindows {
		return
	}
	d.experimenting = false
	choice := d.prefersOne(median(d.throughputSamples[0]), median(d.throughputSamples[1]))
	if choice != d.useOneProcessor {
		d.experimentGapWindows = intervalMin
	} else {
		d.experimentGapWindows = min(2*d.experimentGapWindows, intervalMax)
	}
	d.useOneProcessor, d.windowsUntilExperiment = choice, d.experimentGapWindows
}

func (d *processorCountDecider) prefersOne(all, one float64) bool {
	if d.predictedOneProcessor {
		return all <= gainMin*one
	}
	return one > gainMin*all
}

// median is used instead of the mean, to ignore windows in which the disk was slow.
func median(counts [samplesPerChoice]int64) float64 {
	slices.Sort(counts[:])
	return float64(counts[samplesPerChoice/2-1]+counts[samplesPerChoice/2]) / 2
}
