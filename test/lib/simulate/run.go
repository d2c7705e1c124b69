package simulate

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cespare/xxhash/v2"
)

// Run is one simulation: its clock, its events, its random numbers and its trace. Calls must not
// overlap.
type Run struct {
	Seed uint64
	Rand *rand.Rand

	t        *testing.T
	start    time.Time
	duration time.Duration // set at the end
	events   []event       // the next one is last
	failed   bool
	reached  map[string]int
	measured map[string]time.Duration
	hash     *xxhash.Digest
	lines    []string // the last ones of the trace
	linesMax int
}

type event struct {
	at  time.Duration
	run func()
}

func newRun(t *testing.T, seed uint64, traceLines int) *Run {
	return &Run{
		Seed: seed, Rand: rand.New(rand.NewPCG(seed, 0)),
		t: t, start: time.Now(), reached: map[string]int{}, measured: map[string]time.Duration{},
		hash: xxhash.New(), linesMax: traceLines,
	}
}

// Now returns the simulated time since the start.
func (r *Run) Now() time.Duration { return time.Since(r.start) }

// Advance lets simulated time pass.
func (r *Run) Advance(d time.Duration) { time.Sleep(d) }

// After schedules an event. Those of one time run in the order of the calls.
func (r *Run) After(d time.Duration, run func()) {
	at := r.Now() + max(d, 0)
	i, _ := slices.BinarySearchFunc(r.events, at, func(e event, at time.Duration) int { return cmp.Compare(at, e.at) })
	r.events = slices.Insert(r.events, i, event{at, run})
}

// NextEventAt returns the time of the next event, or the highest time if there is none.
func (r *Run) NextEventAt() time.Duration {
	if len(r.events) == 0 {
		return math.MaxInt64
	}
	return r.events[len(r.events)-1].at
}

// RunDueEvent runs the next event, or returns false if its time has not come.
func (r *Run) RunDueEvent() bool {
	if r.NextEventAt() > r.Now() {
		return false
	}
	e := r.events[len(r.events)-1]
	r.events = r.events[:len(r.events)-1]
	e.run()
	return true
}

// OneIn returns true with a probability of 1/n, and never if n is 0.
func (r *Run) OneIn(n int) bool { return n > 0 && r.Rand.IntN(n) == 0 }

// Around returns a time between half of d and one and a half times d.
func (r *Run) Around(d time.Duration) time.Duration {
	return d/2 + time.Duration(r.Rand.Int64N(int64(d)+1))
}

// Pick returns one of the choices.
func Pick[T any](r *Run, choices ...T) T { return choices[r.Rand.IntN(len(choices))] }

// Notef adds a line to the trace.
func (r *Run) Notef(format string, args ...any) {
	line := fmt.Sprintf("%11.6f  %s", r.Now().Seconds(), fmt.Sprintf(format, args...))
	r.Record([]byte(line))
	r.lines = append(r.lines, line)
	r.lines = r.lines[max(0, len(r.lines)-r.linesMax):]
}

// Record adds an event that is too frequent to print, such as a message, to the hash of the trace.
func (r *Run) Record(event []byte) {
	var now [8]byte
	binary.LittleEndian.PutUint64(now[:], uint64(r.Now()))
	_, _ = r.hash.Write(now[:]) // it never fails
	_, _ = r.hash.Write(event)
}

// Reach counts one of Campaign.RareStates.
func (r *Run) Reach(state string) { r.reached[state]++ }

// Measure records a time, whose median and maximum the campaign prints.
func (r *Run) Measure(name string, d time.Duration) { r.measured[name] = d }

// Failf reports the first violation of a run, with the trace. It returns, since its caller may be a
// callback of the simulated code that holds locks.
func (r *Run) Failf(format string, args ...any) {
	if !r.failed {
		r.failed = true
		r.t.Errorf("%s\nVIOLATION in seed %d at %.6f: %s", r.trace(), r.Seed, r.Now().Seconds(), fmt.Sprintf(format, args...))
	}
}

// Failed reports whether Failf was called. The simulation should then end.
func (r *Run) Failed() bool { return r.failed }

// Must reports an unexpected error.
func (r *Run) Must(err error) {
	if err != nil {
		r.Failf("%v", err)
	}
}

func (r *Run) trace() string {
	return fmt.Sprintf("seed %d, trace %016x, last events:\n%s", r.Seed, r.hash.Sum64(), strings.Join(r.lines, "\n"))
}
