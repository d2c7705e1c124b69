package procs

import (
	"math/rand/v2"
	"sync/atomic"
	"testing"
	"time"
)

// machine answers requests: a number in each window with all processors, a number with one, and a number for each read.
type machine struct{ all, one, together float64 }

func (m machine) window(one bool, noise float64, r *rand.Rand) load {
	n := m.all
	if one {
		n = m.one
	}
	n *= 1 + noise*(2*r.Float64()-1)
	return load{answered: int64(n), reads: int64(n / m.together), ran: windowTime}
}

// drive runs n windows and returns the requests done as a share of what was possible.
func drive(d *decider, m machine, n int, noise float64, r *rand.Rand) (share float64) {
	one, done := d.next(), 0.0
	for range n {
		l := m.window(one, noise, r)
		done += float64(l.answered)
		one = d.window(l)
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
		var d decider
		drive(&d, test.m, restFirst+trialWindows+2, 0.05, r)
		if d.one != test.one {
			t.Errorf("%s: after the first trial one = %v", test.name, d.one)
		}
		if share := drive(&d, test.m, 5000, 0.2, r); test.m.all > answersLeast && share < 0.96 {
			t.Errorf("%s: %.1f %% of what can be done", test.name, 100*share)
		}
	}
}

// TestAnotherKindOfLoad: the decider follows a new kind of load at once, without a trial.
func TestAnotherKindOfLoad(t *testing.T) {
	r := rand.New(rand.NewPCG(3, 4))
	var d decider
	for round := range 10 {
		drive(&d, machine{1000, 1250, 1}, 300, 0.1, r)
		if !d.one {
			t.Fatalf("round %d: all for requests that come alone", round)
		}
		drive(&d, machine{8000, 6000, 64}, strangeMost, 0.1, r)
		if d.one {
			t.Fatalf("round %d: one for pipelines", round)
		}
		drive(&d, machine{8000, 6000, 64}, 300, 0.1, r)
		drive(&d, machine{1000, 1250, 1}, strangeMost, 0.1, r)
	}
}

// TestFollowing: for a member with few clients or none, the messages of others decide.
func TestFollowing(t *testing.T) {
	for _, test := range []struct {
		name string
		l    load
		one  bool
	}{
		{"requests that come alone, for the leader's clients", load{messages: 60, applied: 1200}, true},
		{"reads, of which a follower sees only that it is asked", load{messages: 80}, true},
		{"large batches", load{messages: 60, applied: 6000}, false},
		{"heartbeats", load{messages: 2}, false},
		{"a client that looks now and then", load{answered: 3, reads: 3, messages: 60, applied: 1200}, true},
		{"clients of its own, each read of which brings much to do", load{answered: 3000, reads: 200, messages: 60, applied: 3000, ran: 200 * 2 * workMost}, false},
		{"and with less", load{answered: 3000, reads: 200, messages: 60, applied: 3000, ran: 200 * workMost / 2}, true},
	} {
		var d decider
		for range idleLeast - 1 {
			if one := d.window(test.l); one != test.one {
				t.Fatalf("%s: one = %v", test.name, one)
			}
		}
	}
}

// TestRest: a node without requests has one processor after a second, until the first request.
func TestRest(t *testing.T) {
	var d decider
	for round := range 3 {
		for i := range 2 * idleLeast {
			if one, want := d.window(load{messages: 2}), i >= idleLeast-1; one != want || d.rests() != want {
				t.Fatalf("round %d, quiet window %d: one = %v, rests = %v", round, i+1, one, d.rests())
			}
		}
		work := []load{{answered: 1, reads: 1}, {messages: 2, ran: windowTime}}[round%2]
		if d.window(work) || d.rests() {
			t.Fatalf("round %d: the node rests with %+v", round, work)
		}
	}
}

func TestHeavyWindowsTellNothing(t *testing.T) {
	var d decider
	light := load{answered: 1000, reads: 900}
	for _, before := range []int{0, 5, restFirst + armWindows + 2} { // at the start, between trials, and during one
		for range before {
			d.window(light)
		}
		was := d
		for i := range 200 {
			if one := d.window(load{answered: int64(1000 + 100*(i%7)), reads: 900, heavy: true}); one != was.next() || d != was {
				t.Fatalf("after %d windows: one = %v, %+v, of %+v", before, one, d, was)
			}
		}
	}
}

// TestNothingToGain: while one processor has time left, trials come only every 20 seconds.
func TestNothingToGain(t *testing.T) {
	for _, test := range []struct {
		spare bool
		least int
	}{{false, restFirst}, {true, restFirst + restMost}} {
		var d decider
		n := 0
		for ; !d.trying && n < 10*restMost; n++ {
			d.window(load{answered: 1000, reads: 900, spare: test.spare})
		}
		if n < test.least || n > test.least+2 {
			t.Errorf("spare = %v: the first trial after %d windows, want %d", test.spare, n, test.least)
		}
	}
}

// TestHeavyWorkGivesBack: after heavy work the processors go back at once. Otherwise a member whose store flushes and compacts all the time
// would always have all of them.
func TestHeavyWorkGivesBack(t *testing.T) {
	processors := 4
	tuner := newTuner(func(n int) { processors = n }, 4)
	tuner.wish(true)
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

// TestTuner: heavy work has all processors before it begins, and a stopped tuner leaves all of them.
func TestTuner(t *testing.T) {
	var answered, processors atomic.Int64
	processors.Store(4)
	tuner := newTuner(func(n int) { processors.Store(int64(n)) }, 4)
	tuner.Start(func() Counts {
		n := answered.Add(100_000)
		return Counts{Answered: n, Reads: n}
	})
	await := func(want int64) {
		t.Helper()
		for deadline := time.Now().Add(20 * time.Second); processors.Load() != want; {
			if time.Now().After(deadline) {
				t.Fatalf("%d processors, want %d", processors.Load(), want)
			}
			<-time.After(time.Millisecond)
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
	for _, c := range []struct{ machine, allowed, want int }{{2, 2, longLeast}, {16, 16, 16}, {16, 2, 2}} {
		processors := c.allowed
		tuner := newTuner(func(n int) { processors = n }, c.allowed)
		tuner.machine = c.machine
		tuner.wish(true)
		if tuner.Long(true); processors != c.want {
			t.Errorf("%+v: %d processors", c, processors)
		}
		if tuner.Long(false); processors != 1 {
			t.Errorf("%+v: %d processors at the end", c, processors)
		}
	}
}
