package large

import (
	"cmp"
	"math"
	"runtime/debug"
	"time"

	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/conf"
	"github.com/redoubt-db/redoubt/internal/memory"
	"github.com/redoubt-db/redoubt/keyspace"
)

// This file limits a job by the real time and the memory of its node.

const (
	// timeDefault is more than five times as long as Redis lets a script run before it answers
	// BUSY, and still aborts an endless script within 30 seconds.
	timeDefault = 28 * time.Second
	// A step takes about timePerStep, and at most ten times as long.
	timePerStep    = 5 * time.Nanosecond
	timePerStepMax = 10 * timePerStep
)

// Shares of the node's memory, in 32nds.
const (
	memoryShares    = 32
	shareCollect    = 27 // if the process would need more, garbage is returned to the system
	shareRefuse     = 25 // if it would still need more, the job is refused
	shareGuaranteed = 1  // always available to a job, so that a full node can still run slow scripts

	shareScript          = 2 // for the values of a script
	shareScriptExclusive = 8 // the same, if the script is the only job
)

// memoryUnknown is the memory assumed for a node whose system does not report it.
const memoryUnknown = 16 << 30

// TimeLimit returns how long a background request or a read-only script may run. The default leaves
// enough time for the steps that the operator has allowed.
func TimeLimit(view *conf.View) time.Duration {
	if millis := view.Int("request-time-max"); millis > 0 {
		return time.Duration(min(millis, math.MaxInt64/int64(time.Millisecond))) * time.Millisecond
	}
	steps := max(view.Int("script-steps-max"), view.Int("request-steps-max"))
	return max(timeDefault, time.Duration(min(steps, math.MaxInt64/int64(timePerStepMax)))*timePerStepMax)
}

// ScriptBytesMax returns the memory for the values of one script, on a node that has that many
// bytes.
func ScriptBytesMax(node int64) int64 {
	return cmp.Or(node, memoryUnknown) / memoryShares * shareScriptExclusive
}

// share returns that many 32nds of the node's memory.
func (r *Runner) share(n int64) int64 {
	return cmp.Or(r.o.MemoryLimitBytes, memoryUnknown) / memoryShares * n
}

// attemptMonitor is the keyspace.ResourceMonitor of one attempt.
type attemptMonitor struct {
	job                *job
	start              time.Time
	totalTimeLimit     time.Duration // for all attempts together
	startResidentBytes int64         // resident memory of the process at the start of the attempt
}

func (j *job) newMonitor() *attemptMonitor {
	resident, _ := memory.Resident()
	return &attemptMonitor{job: j, start: time.Now(), totalTimeLimit: TimeLimit(j.o.Conf.View()), startResidentBytes: resident}
}

// Check implements keyspace.ResourceMonitor.
func (m *attemptMonitor) Check(u keyspace.ResourceUsage) error {
	j := m.job
	if err := j.o.Context.Err(); err != nil {
		return err
	}
	// Some commands announce all their steps at once, and cannot be interrupted afterwards.
	if j.runTime+time.Since(m.start) > m.totalTimeLimit || u.UpcomingSteps/2 > int64(m.totalTimeLimit/timePerStep) {
		return command.TimeLimitError(m.totalTimeLimit.Milliseconds())
	}
	if !m.fits(u, shareCollect) {
		if debug.FreeOSMemory(); !m.fits(u, shareRefuse) {
			return keyspace.ErrNoMemory
		}
	}
	return nil
}

// fits reports whether the process would stay within a share of the node's memory if the real store
// got a copy of the data of all scratch stores.
func (m *attemptMonitor) fits(u keyspace.ResourceUsage, share int64) bool {
	j := m.job
	resident, _ := memory.Resident()
	resident = cmp.Or(resident, u.ScratchBytes)
	own := min(u.ScratchBytes, resident) // the gaps of bitmaps take no memory
	all := j.scratchBytes.Add(own - j.ownScratchBytes)
	j.ownScratchBytes = own
	if own > u.ScratchBytesMax {
		return false
	}
	return resident+all+u.UpcomingBytes <= j.share(share) || resident-m.startResidentBytes+own+u.UpcomingBytes <= j.share(shareGuaranteed)
}

// FreeMemory implements keyspace.ResourceMonitor.
func (m *attemptMonitor) FreeMemory() int64 {
	resident, _ := memory.Resident()
	return max(m.job.share(shareRefuse)-resident-m.job.scratchBytes.Load(), m.job.share(shareGuaranteed))
}
