package large

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/conf"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/mvcc"
	"github.com/redoubt-db/redoubt/resp"
	"github.com/redoubt-db/redoubt/sm"
	"github.com/redoubt-db/redoubt/test/lib/simulate"
)

// newJob returns a job on a node with a terabyte of memory, so that the test's own is negligible.
func newJob(t *testing.T, m *sm.Machine, options string) *job {
	set, _, err := conf.Load(strings.Fields(options), nil)
	if err != nil {
		t.Fatal(err)
	}
	return &job{Runner: New(Options{Context: t.Context(), Conf: set, Machine: m, MemoryLimitBytes: 1 << 40}), keysToLock: keysIn(3, "k")}
}

func TestFailedAttemptsLockMore(t *testing.T) {
	m := simulate.NewStandalone(t)
	all := fmt.Sprint("database ", uint32(mvcc.AllDatabases))
	for _, c := range []struct {
		failures []error
		want     string
	}{
		{[]error{errConflict}, "keys"},
		{[]error{errConflict, sm.ErrStateReplaced}, "database 3"},
		{[]error{errConflict, errConflict, keyspace.ErrLockBroken}, all},
		{[]error{mvcc.NeedsLockError{DB: 5}}, "database 5"},
		{[]error{mvcc.NeedsLockError{DB: 5}, mvcc.NeedsLockError{DB: 6}}, all},
		{slices.Repeat([]error{errConflict}, conflictsMax-1), all},
		{slices.Repeat([]error{errConflict}, conflictsMax), mvcc.ErrNeedsRealStore.Error()},
		{[]error{errNoQuorum}, errNoQuorum.Error()},
	} {
		j, got := newJob(t, m.Machine, ""), "keys"
		for _, failure := range c.failures {
			if _, err := j.prepareRetry(failure); err != nil {
				got = err.Error()
			} else if j.locksDB {
				got = fmt.Sprint("database ", j.dbToLock)
			}
		}
		if got != c.want {
			t.Errorf("after %v: %s, want %s", c.failures, got, c.want)
		}
	}
}

func TestResultFitsTwice(t *testing.T) {
	m := simulate.NewStandalone(t)
	m.Do("SET", "k", strings.Repeat("x", 4<<20))
	for options, fitsMB := range map[string]int64{
		"--maxmemory 10mb": 2,
		"--maxmemory 10mb --maxmemory-policy allkeys-lru":                      2,
		"--maxmemory 10mb --maxmemory-policy allkeys-lru --max-data-size 20mb": 7,
		"--maxmemory 3mb --maxmemory-policy allkeys-lru":                       0,
	} {
		if j := newJob(t, m.Machine, options); !j.fitsMaxmemory(fitsMB<<20) || j.fitsMaxmemory((fitsMB+1)<<20) {
			t.Errorf("with 4 MB of data and %s, the largest result is not %d MB", options, fitsMB)
		}
	}
}

func TestConfiguredLimitsApplyToRemovals(t *testing.T) {
	m := simulate.NewStandalone(t)
	for options, want := range map[string]bool{"": true, "--max-result-size 100mb": false, "--request-steps-max 100000000": false} {
		j := newJob(t, m.Machine, options)
		j.Command = &command.Spec{Flags: command.OnlyRemoves}
		if got := j.onlyRemoves(); got != want {
			t.Errorf("with %q a removal may run without limits: %v", options, got)
		}
	}
}

func TestMonitorEnforcesLimits(t *testing.T) {
	type usage = keyspace.ResourceUsage
	timeout := command.TimeLimitError(60_000)
	for name, c := range map[string]struct {
		usage          usage
		earlierRunTime time.Duration
		otherJobsBytes int64
		want           error
	}{
		"fits the smallest member":    {usage: usage{ScratchBytes: 1000, ScratchBytesMax: 1000}},
		"exceeds the smallest member": {usage: usage{ScratchBytes: 1001, ScratchBytesMax: 1000}, want: keyspace.ErrNoMemory},
		"half the memory":             {usage: usage{UpcomingBytes: 1 << 39}},
		"the other half":              {usage: usage{UpcomingBytes: 1 << 39}, otherJobsBytes: 1 << 39, want: keyspace.ErrNoMemory},
		"small on a full node":        {usage: usage{UpcomingBytes: 1 << 20}, otherJobsBytes: 1 << 40},
		"too many steps ahead":        {usage: usage{UpcomingSteps: 1 << 40}, want: timeout},
		"at the time limit":           {earlierRunTime: time.Minute},
		"over the time limit":         {earlierRunTime: time.Minute + 1, want: timeout},
	} {
		synctest.Test(t, func(t *testing.T) {
			j := newJob(t, nil, "--request-time-max 60000")
			j.runTime = c.earlierRunTime
			j.scratchBytes.Store(c.otherJobsBytes)
			if err := j.newMonitor().Check(c.usage); fmt.Sprint(err) != fmt.Sprint(c.want) {
				t.Errorf("%s: %v, want %v", name, err, c.want)
			}
		})
	}
}

// newResult returns a job that has run on a scratch store, and whose result has several parts. The
// node is shutting down, so every proposal ends with context.Canceled.
func newResult(t *testing.T, options string) (*job, *sm.ScratchRun) {
	m := simulate.NewStandalone(t)
	j := newJob(t, m.Machine, options)
	j.o.EstimateLogTime = m.LogTime
	j.Op = sm.LocalOp{Kind: sm.OpRequest, Proto: resp.RESP2}
	j.Args = bytes.Fields([]byte("RPUSH l" + strings.Repeat(" x", 4*partElementsMin)))
	m.Plan(&j.BackgroundJob)
	f, err := j.runOnScratch()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(f.Close)
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	j.o.Context = ctx
	return j, f
}

func TestFailedPartEndsResult(t *testing.T) {
	j, f := newResult(t, "")
	if err := j.proposeParts(f); err != context.Canceled || f.ResultRequest != nil {
		t.Errorf("got %v; the remaining parts were built: %v", err, f.ResultRequest != nil)
	}
}

func TestRemovalOverMaxmemoryRunsInApply(t *testing.T) {
	j, f := newResult(t, "--maxmemory 1kb")
	j.Command = &command.Spec{Flags: command.OnlyRemoves}
	if err := j.proposeParts(f); err != mvcc.ErrNeedsRealStore {
		t.Errorf("got %v", err)
	}
}

func TestOldMembersGetNoDatabaseLock(t *testing.T) {
	j, f := newResult(t, "--maxmemory 1gb")
	j.o.Machine = sm.New(sm.Options{CommandTable: command.NewTable()}) // the oldest version, and no state in which a result fits
	for _, err := range []error{j.widenLock(0), j.lockIfOverMaxmemory(f)} {
		if err != mvcc.ErrNeedsRealStore {
			t.Errorf("got %v", err)
		}
	}
}

func TestDeletionsOfKeysRunInApply(t *testing.T) {
	m := simulate.NewStandalone(t)
	for line, want := range map[string]bool{"DEL a b": true, "UNLINK a b": true, "DELPREFIX a": true, "SREM s a": false,
		"MSET a b": false} {
		j := newJob(t, m.Machine, "")
		j.o.RunCPUBound = func(work func()) { work() }
		j.Args = bytes.Fields([]byte(line))
		if got := j.plan() == mvcc.ErrNeedsRealStore; got != want {
			t.Errorf("a large %s runs in apply: %v", line, got)
		}
	}
}
