package procs

import (
	"math/rand/v2"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// machine models throughput: requests per window with all processors, per window with one, and per
// socket read.
type machine struct{ all, one, together float64 }

func (m machine) window(one bool, noise float64, r *rand.Rand) windowLoad {
	n := m.all
	if one {
		n = m.one
	}
	n *= 1 + noise*(2*r.Float64()-1)
	return windowLoad{replies: int64(n), socketReads: int64(n / m.together), cpuTime: windowTime}
}

// drive runs n windows and returns the requests done as a share of what was possible.
func drive(d *processorCountDecider, m machine, n int, noise float64, r *rand.Rand) (share float64) {
	one, done := d.next(), 0.0
	for range n {
		l := m.window(one, noise, r)
		done += float64(l.replies)
		one = d.observe(l)
	}
	return done / (max(m.all, m.one) * float64(n))
}

func TestDecider(t *testing.T) {
	const alone, pipelined = 1, 64
	for _, test := range []struct {
		name string
		m    machine
		one  bool
	}{
		{"as expected, one", machine{1000, 1300, alone}, true},
		{"no difference, one expected", machine{1000, 1000, alone}, true},
		{"heavy requests that come alone", machine{1000, 600, alone}, false},
		{"as expected, all", machine{8000, 6000, pipelined}, false},
		{"no difference, all expected", machine{8000, 8000, pipelined}, false},
		{"pipelines that one does better", machine{1000, 1300, pipelined}, true},
		{"next to nothing to do", machine{50, 70, alone}, false},
	} {
		r := rand.New(rand.NewPCG(1, 2))
		var d processorCountDecider
		drive(&d, test.m, intervalMin+experimentWindows+2, 0.05, r)
		if d.useOneProcessor != test.one {
			t.Errorf("%s: after the first trial one = %v", test.name, d.useOneProcessor)
		}
		if share := drive(&d, test.m, 5000, 0.2, r); test.m.all > repliesMin && share < 0.96 {
			t.Errorf("%s: %.1f %% of what can be done", test.name, 100*share)
		}
	}
}

// TestAnotherKindOfLoad: the decider adapts to a new kind of load at once, without an experiment.
func TestAnotherKindOfLoad(t *testing.T) {
	r := rand.New(rand.NewPCG(3, 4))
	var d processorCountDecider
	for round := range 10 {
		drive(&d, machine{1000, 1250, 1}, 300, 0.1, r)
		if !d.useOneProcessor {
			t.Fatalf("round %d: all for requests that come alone", round)
		}
		drive(&d, machine{8000, 6000, 64}, mismatchesMax, 0.1, r)
		if d.useOneProcessor {
			t.Fatalf("round %d: one for pipelines", round)
		}
		drive(&d, machine{8000, 6000, 64}, 300, 0.1, r)
		drive(&d, machine{1000, 1250, 1}, mismatchesMax, 0.1, r)
	}
}

// TestMemberThatOnlyReplicates: on a member with few clients or none, the messages from other
// members decide.
func TestMemberThatOnlyReplicates(t *testing.T) {
	for _, test := range []struct {
		name string
		l    windowLoad
		one  bool
	}{
		{"requests that come alone, for the leader's clients", windowLoad{memberMessages: 60, appliedRequests: 1200}, true},
		{"reads, of which a follower sees only that it is asked", windowLoad{memberMessages: 80}, true},
		{"large batches", windowLoad{memberMessages: 60, appliedRequests: 6000}, false},
		{"a client that looks now and then", windowLoad{replies: 3, socketReads: 3, memberMessages: 60, appliedRequests: 1200}, true},
		{"clients of its own, each read of which brings much to do", windowLoad{replies: 3000, socketReads: 200, memberMessages: 60,
			appliedRequests: 3000,
			cpuTime:         200 * 2 * cpuTimePerReadMax}, false},
		{"and with less", windowLoad{replies: 3000, socketReads: 200, memberMessages: 60, appliedRequests: 3000,
			cpuTime: 200 * cpuTimePerReadMax / 2}, true},
	} {
		var d processorCountDecider
		for range idleWindowsMin - 1 {
			if one := d.observe(test.l); one != test.one {
				t.Fatalf("%s: one = %v", test.name, one)
			}
		}
	}
}

// TestIdleNode: a node without requests has one processor, and is idle after a second,
// until more requests arrive than those of the other members.
func TestIdleNode(t *testing.T) {
	var d processorCountDecider
	quiet := windowLoad{memberMessages: 2, replies: idleRepliesMax, fitsOneProcessor: true}
	for round := range 3 {
		for i := range 2 * idleWindowsMin {
			if one, want := d.observe(quiet), i >= idleWindowsMin-1; !one || d.isIdle() != want {
				t.Fatalf("round %d, quiet window %d: one = %v, rests = %v", round, i+1, one, d.isIdle())
			}
		}
		work := []windowLoad{{replies: idleRepliesMax + 1, socketReads: 1}, {memberMessages: 2, cpuTime: windowTime}}[round%2]
		if d.observe(work) || d.isIdle() {
			t.Fatalf("round %d: the node rests with %+v", round, work)
		}
	}
}

func TestLightLoad(t *testing.T) {
	for _, test := range []struct {
		name           string
		replies, reads int64
		usage          float64
		one            bool
	}{
		{"a request now and then", 1, 1, 0.02, true},
		{"one client that writes", 50, 50, 0.7, true},
		{"a few clients", 150, 150, 0.8, true},
		{"more than one processor can do", 150, 150, 1.2, false},
		{"slow requests", 5, 5, 0.7, false},
		{"pipelines", 3000, 50, 0.8, false},
		{"work without requests", 0, 0, 0.5, false},
	} {
		var d processorCountDecider
		l := windowLoad{replies: test.replies, socketReads: test.reads, cpuTime: time.Duration(test.usage * float64(windowTime)),
			fitsOneProcessor: test.usage < oneProcessorUsageMax}
		if one := d.observe(l); one != test.one {
			t.Errorf("%s: one = %v", test.name, one)
		}
	}
}

func TestHeavyWindowsAreIgnored(t *testing.T) {
	var d processorCountDecider
	light := windowLoad{replies: 1000, socketReads: 900}
	for _, before := range []int{0, 5, intervalMin + phaseWindows + 2} { // at the start, between experiments, and during one
		for range before {
			d.observe(light)
		}
		was := d
		for i := range 200 {
			if one := d.observe(windowLoad{replies: int64(1000 + 100*(i%7)), socketReads: 900, hadHeavyWork: true}); one != was.next() ||
				d != was {
				t.Fatalf("after %d windows: one = %v, %+v, of %+v", before, one, d, was)
			}
		}
	}
}

// TestNothingToGain: while one processor has time to spare, experiments run only every 20 seconds.
func TestNothingToGain(t *testing.T) {
	for _, test := range []struct {
		spare    bool
		minCount int
	}{{false, intervalMin}, {true, intervalMin + intervalMax}} {
		var d processorCountDecider
		n := 0
		for ; !d.experimenting && n < 10*intervalMax; n++ {
			d.observe(windowLoad{replies: 1000, socketReads: 900, fitsOneProcessor: test.spare})
		}
		if n < test.minCount || n > test.minCount+2 {
			t.Errorf("spare = %v: the first trial after %d windows, want %d", test.spare, n, test.minCount)
		}
	}
}

// TestProcessorsAreReleasedAfterHeavyWork: GOMAXPROCS drops as soon as heavy work ends. Otherwise a
// member whose store flushes and compacts all the time would always use all processors.
func TestProcessorsAreReleasedAfterHeavyWork(t *testing.T) {
	processors := 4
	tuner := newTuner(func(n int) { processors = n }, 4)
	tuner.setChoice(true)
	for range 2 {
		for _, step := range []struct {
			begins bool
			want   int
		}{{true, 4}, {true, 4}, {false, 4}, {false, 1}} {
			if tuner.Heavy(step.begins); processors != step.want {
				t.Fatalf("%d processors after %v, want %d", processors, step.begins, step.want)
			}
		}
	}
}

// TestTuner: heavy work has all processors before it begins, and a stopped tuner leaves all of
// them.
func TestTuner(t *testing.T) { synctest.Test(t, testTuner) }

func testTuner(t *testing.T) {
	var answered, processors atomic.Int64
	processors.Store(4)
	tuner := newTuner(func(n int) { processors.Store(int64(n)) }, 4)
	tuner.Start(func() LoadCounters {
		n := answered.Add(100_000)
		return LoadCounters{Answered: n, Reads: n}
	})
	await := func(want int64) {
		t.Helper()
		for deadline := time.Now().Add(20 * time.Second); processors.Load() != want; {
			if time.Now().After(deadline) {
				t.Fatalf("%d processors, want %d", processors.Load(), want)
			}
			time.Sleep(time.Millisecond)
		}
	}
	for range 3 {
		await(1)
		tuner.Heavy(true)
		tuner.Heavy(true)
		if n := processors.Load(); n != 4 {
			t.Fatalf("heavy work has begun with %d processors", n)
		}
		tuner.Heavy(false)
		if n := processors.Load(); n != 4 {
			t.Fatalf("%d processors while heavy work goes on", n)
		}
		tuner.Heavy(false)
	}
	await(1)
	tuner.Stop()
	if n := processors.Load(); n != 4 {
		t.Errorf("%d processors left behind", n)
	}
	var none *Tuner
	none.Heavy(true)
	none.Start(nil)
	none.Stop()
}

// Long work gets spare processors on a small machine, but not beyond a quota.
func TestLongWork(t *testing.T) {
	for _, c := range []struct{ machine, allowed, want int }{{2, 2, longWorkProcessorsMin}, {16, 16, 16}, {16, 2, 2}} {
		processors := c.allowed
		tuner := newTuner(func(n int) { processors = n }, c.allowed)
		tuner.machineProcessors = c.machine
		tuner.setChoice(true)
		if tuner.Long(true); processors != c.want {
			t.Errorf("%+v: %d processors", c, processors)
		}
		if tuner.Long(false); processors != 1 {
			t.Errorf("%+v: %d processors at the end", c, processors)
		}
	}
}
