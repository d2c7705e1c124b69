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

// This file bounds a job by the real time and memory of its node.

const (
	// timeDefault leaves five times as long as Redis allows a script before it answers BUSY, and
	// still aborts an endless one within 30 seconds.
	timeDefault = 28 * time.Second
	// A step takes about timeOfStep, and at most ten times as long.
	timeOfStep    = 5 * time.Nanosecond
	timeOfStepMax = 10 * timeOfStep
)

// Shares of the node's memory, in 32nds.
const (
	memoryShares = 32
	shareCollect = 27 // if the process would need more, garbage is returned to the system
	shareRefuse  = 25 // if it would still need more, the job is refused
	shareAlways  = 1  // that a job may take in any case, so that a full node still runs slow scripts

	shareScript      = 2 // for the values of a script
	shareScriptAlone = 8 // the same if it is the only job
)

// memoryUnknown stands for the memory of a node whose system does not report it.
const memoryUnknown = 16 << 30

// TimeLimit returns for how long a background request or a read-only script may run. By default
// that leaves time for the steps that the operator has allowed.
func TimeLimit(view *conf.View) time.Duration {
	if millis := view.Int("request-time-max"); millis > 0 {
		return time.Duration(min(millis, math.MaxInt64/int64(time.Millisecond))) * time.Millisecond
	}
	steps := max(view.Int("script-steps-max"), view.Int("request-steps-max"))
	return max(timeDefault, time.Duration(min(steps, math.MaxInt64/int64(timeOfStepMax)))*timeOfStepMax)
}

// ScriptBytesMax returns the memory for the values of one script, on a node that has that many bytes.
func ScriptBytesMax(node int64) int64 {
	return cmp.Or(node, memoryUnknown) / memoryShares * shareScriptAlone
}

// share returns that many 32nds of the node's memory.
func (r *Runner) share(n int64) int64 { return cmp.Or(r.o.Memory, memoryUnknown) / memoryShares * n }

// monitor is the keyspace.Monitor of one attempt.
type monitor struct {
	j        *job
	began    time.Time
	limit    time.Duration // for all attempts together
	resident int64         // bytes of the process when the attempt began
}

func (j *job) newMonitor() *monitor {
	resident, _ := memory.Resident()
	return &monitor{j: j, began: time.Now(), limit: TimeLimit(j.o.Conf.View()), resident: resident}
}

// Check implements keyspace.Monitor.
func (m *monitor) Check(u keyspace.Usage) error {
	j := m.j
	if err := j.o.Life.Err(); err != nil {
		return err
	}
	// Some commands announce all their steps at once, and cannot be interrupted afterwards.
	if j.ran+time.Since(m.began) > m.limit || u.NextSteps/2 > int64(m.limit/timeOfStep) {
		return command.TooLong(m.limit.Milliseconds())
	}
	if !m.fits(u, shareCollect) {
		if debug.FreeOSMemory(); !m.fits(u, shareRefuse) {
			return keyspace.ErrNoMemory
		}
	}
	return nil
}

// fits reports whether the process stays within a share of the node's memory, if the real store
// gets a copy of what all forks have.
func (m *monitor) fits(u keyspace.Usage, share int64) bool {
	j := m.j
	resident, _ := memory.Resident()
	resident = cmp.Or(resident, u.Bytes)
	own := min(u.Bytes, resident) // the gaps of bitmaps take no memory
	all := j.forkBytes.Add(own - j.bytes)
	if j.bytes = own; own > u.BytesMax {
		return false
	}
	return resident+all+u.NextBytes <= j.share(share) || resident-m.resident+own+u.NextBytes <= j.share(shareAlways)
}

// FreeMemory implements keyspace.Monitor.
func (m *monitor) FreeMemory() int64 {
	resident, _ := memory.Resident()
	return max(m.j.share(shareRefuse)-resident-m.j.forkBytes.Load(), m.j.share(shareAlways))
}
