// Package simulate has what the deterministic simulations of packages replica and shards share: the
// choice of seeds, the trace of a run, and the model that judges replies. Its tests plant bugs to
// check the simulations. docs/design/simulation.md is the manual.
package simulate

import (
	"flag"
	"maps"
	"math"
	"runtime"
	"runtime/debug"
	"slices"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

const longCampaignSeeds = 500

// Flags choose the seeds of a campaign.
type Flags struct {
	seed           uint64
	simulated, cpu time.Duration
	traceLines     int
	seeds          uint64
}

// NewFlags adds the flags to the command line of a test.
func NewFlags() *Flags {
	f := new(Flags)
	flag.Uint64Var(&f.seed, "seed", 0, "the seed to simulate, or the first of several; 0 runs the fixed seeds")
	flag.DurationVar(&f.simulated, "simulated", 0, "run further seeds until this much time is simulated")
	flag.DurationVar(&f.cpu, "cpu-time", 0, "run further seeds until this much CPU time is used")
	flag.Uint64Var(&f.seeds, "seeds", 0, "run this many seeds")
	flag.IntVar(&f.traceLines, "lines", 60, "how many of the last events a trace shows")
	return f
}

// Campaign is a simulation with its seeds.
type Campaign struct {
	Package  string
	Flags    *Flags
	Simulate func(*Run) // is called in a bubble of package synctest
	// Bubble replaces synctest.Test. It may be nil.
	Bubble func(*testing.T, func(*testing.T))
	// KeepsWholeTrace is for a trace that is a script, and so ignores the flag -lines.
	KeepsWholeTrace bool

	// The fixed seeds: some that reach the rare states, and all that have ever failed.
	Seeds, FailedSeeds []uint64
	// ShortSeeds is how many seeds run with -short, from 1 on. By default it is one.
	ShortSeeds uint64
	// RareStates must all be reached by a long campaign. If the fixed seeds miss one, others run.
	RareStates []string
}

// Test runs the seeds that the flags choose, up to the first failure.
func (c *Campaign) Test(t *testing.T) {
	defer debug.SetGCPercent(debug.SetGCPercent(400)) // the live heap is small
	f, start := c.Flags, cpuTime()
	reached := map[string]stateCount{}
	var simulated time.Duration
	var count, runningSeed uint64
	measured := map[string][]time.Duration{}
	run := func(seed uint64) *Run {
		runningSeed = seed
		r := c.Play(t, seed, c.Simulate)
		runningSeed = 0
		// Closed stores outlive one collection, and would double the next heap target.
		runtime.GC()
		for name, d := range r.measured {
			measured[name] = append(measured[name], d.Round(time.Millisecond))
		}
		count++
		simulated += r.duration
		for state, n := range r.reached {
			reached[state] = stateCount{reached[state].times + n, append(reached[state].seeds, seed)}
		}
		return r
	}
	defer func() {
		for _, name := range slices.Sorted(maps.Keys(measured)) {
			times := slices.Sorted(slices.Values(measured[name]))
			t.Logf("%9d  %-46s median %v, longest %v", len(times), name, times[len(times)/2], times[len(times)-1])
		}
		if runningSeed != 0 {
			t.Logf("to repeat the failure: make simulate OF=%s SEED=%d", c.Package, runningSeed)
		}
		cpu := (cpuTime() - start).Seconds()
		t.Logf("%d seeds, %v simulated in %.1f s of CPU time: %.0f times as fast", count, simulated.Round(time.Second), cpu,
			simulated.Seconds()/cpu)
	}()
	switch {
	case f.simulated > 0 || f.cpu > 0 || f.seeds > 0:
		for simulated < f.simulated || cpuTime()-start < f.cpu || count < f.seeds {
			run(max(f.seed, 1) + count)
		}
		c.checkReached(t, reached, count >= longCampaignSeeds)
	case f.seed != 0:
		t.Log(run(f.seed).trace())
	case testing.Short():
		for seed := range max(c.ShortSeeds, 1) {
			run(seed + 1)
		}
	default:
		for _, seed := range slices.Concat(c.Seeds, c.FailedSeeds) {
			run(seed)
		}
		// Any change of the timing gives the fixed seeds other runs.
		for seed := uint64(1); seed <= longCampaignSeeds && len(reached) < len(c.RareStates); seed++ {
			if !slices.Contains(c.Seeds, seed) {
				run(seed)
			}
		}
		c.checkReached(t, reached, true)
	}
}

// stateCount says how often a rare state was reached, and by which seeds.
type stateCount struct {
	times int
	seeds []uint64
}

func (c *Campaign) checkReached(t *testing.T, reached map[string]stateCount, needsAll bool) {
	for _, state := range slices.Sorted(maps.Keys(reached)) {
		n := reached[state]
		t.Logf("%9d  %-46s first seeds %v", n.times, state, n.seeds[:min(5, len(n.seeds))])
		if !slices.Contains(c.RareStates, state) {
			t.Errorf("%q is missing from the list of rare states", state)
		}
	}
	for _, state := range c.RareStates {
		if needsAll && reached[state].times == 0 {
			t.Errorf("never reached: %s; make simulate TIME=1h lists seeds that reach it", state)
		}
	}
}

// TestRepeats checks that seeds give the same trace twice.
func (c *Campaign) TestRepeats(t *testing.T) {
	count := uint64(2)
	if testing.Short() {
		count = 1
	}
	for i, start := uint64(0), cpuTime(); i < count || cpuTime()-start < c.Flags.cpu; i++ {
		seed := max(c.Flags.seed, 1) + i
		if a, b := c.Play(t, seed, c.Simulate), c.Play(t, seed, c.Simulate); a.hash.Sum64() != b.hash.Sum64() {
			t.Fatalf("two runs differ:\n%s\n%s", a.trace(), b.trace())
		}
	}
}

// Play runs one simulation or scripted scenario, and ends the test if it fails.
func (c *Campaign) Play(t *testing.T, seed uint64, simulate func(*Run)) (r *Run) {
	bubble, lines := synctest.Test, c.Flags.traceLines
	if c.Bubble != nil {
		bubble = c.Bubble
	}
	if c.KeepsWholeTrace {
		lines = math.MaxInt
	}
	bubble(t, func(t *testing.T) {
		r = newRun(t, seed, lines)
		simulate(r)
		r.duration = r.Now()
	})
	return r
}

func cpuTime() time.Duration {
	var usage syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &usage) // it fails only for wrong arguments
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}
