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
func (r *Runner) share(n int64) int64 { return cmp.Or(r.o.Memory, memoryUnknown) / memoryShares * n }

// monitor is the keyspace.Monitor of one attempt.
type monitor struct {
	j             *job
	start         time.Time
	limit         time.Duration // for all attempts together
	startResident int64         // resident memory of the process at the start of the attempt
}

func (j *job) newMonitor() *monitor {
	resident, _ := memory.Resident()
	return &monitor{j: j, start: time.Now(), limit: TimeLimit(j.o.Conf.View()), startResident: resident}
}

// Check implements keyspace.Monitor.
func (m *monitor) Check(u keyspace.Usage) error {
	j := m.j
	if err := j.o.Context.Err(); err != nil {
		return err
	}
	// Some commands announce all their steps at once, and cannot be interrupted afterwards.
	if j.runTime+time.Since(m.start) > m.limit || u.NextSteps/2 > int64(m.limit/timePerStep) {
		return command.TimeLimitError(m.limit.Milliseconds())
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
func (m *monitor) fits(u keyspace.Usage, share int64) bool {
	j := m.j
	resident, _ := memory.Resident()
	resident = cmp.Or(resident, u.Bytes)
	own := min(u.Bytes, resident) // the gaps of bitmaps take no memory
	all := j.scratchBytes.Add(own - j.ownScratchBytes)
	if j.ownScratchBytes = own; own > u.BytesMax {
		return false
	}
	return resident+all+u.NextBytes <= j.share(share) || resident-m.startResident+own+u.NextBytes <= j.share(shareGuaranteed)
}

// FreeMemory implements keyspace.Monitor.
func (m *monitor) FreeMemory() int64 {
	resident, _ := memory.Resident()
	return max(m.j.share(shareRefuse)-resident-m.j.scratchBytes.Load(), m.j.share(shareGuaranteed))
}
