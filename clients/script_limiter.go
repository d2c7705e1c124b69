package clients

import (
	"sync"
	"time"

	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/large"
)

// Each script may use script-memory-max, and the pool runs many reads at once. So a node with
// little memory runs fewer read-only scripts at a time, and the others wait.
const (
	scriptsShare         = 4 // such scripts may together use 1/scriptsShare of the node's memory
	concurrentScriptsMin = 2 // so that one long script does not delay all others
)

// scriptLimiter limits the scripts that run on the pool. Any goroutine may use it.
type scriptLimiter struct {
	mu         sync.Mutex
	runningMax int // 0 means no limit
	running    int
	waiting    []chan struct{} // oldest first

	oversized sync.Mutex // held by the one script that has more than the default memory
}

// runReadOnlyScript runs a read-only script once the limiter admits it. While script-memory-max is
// 0, a script that exceeds the default runs again with more memory, one at a time. It runs on the
// pool.
func (svc *Service) runReadOnlyScript(op *readOp) [][]byte {
	if admitted := svc.scripts.acquire(); admitted != nil {
		svc.pool.WaitWithoutSlot(func() { <-admitted })
	}
	defer svc.scripts.release()
	var began time.Time // at the first call of Overdue, which most scripts never make
	timed := command.TimedScript{CheckTime: func() error {
		if began.IsZero() {
			began = time.Now()
		}
		if limit := large.TimeLimit(svc.conf.View()); time.Since(began) > limit || svc.ctx.Err() != nil {
			return command.TimeLimitError(limit.Milliseconds())
		}
		return nil
	}}
	reply := svc.readOnPool(op, op.s.protoOf(op), &timed)
	timed.Bytes = large.ScriptBytesMax(svc.memory)
	if !timed.ExceededMemory || timed.Bytes <= keyspace.DefaultScriptBytes || svc.conf.Bytes("script-memory-max") > 0 {
		return reply
	}
	svc.pool.WaitWithoutSlot(svc.scripts.oversized.Lock)
	defer svc.scripts.oversized.Unlock()
	return svc.readOnPool(op, op.s.protoOf(op), &timed)
}

// setLimit sets how many scripts run at once, from the node's memory, which may be unknown, and the
// memory of one script.
func (t *scriptLimiter) setLimit(memory, perScript int64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.runningMax = 0; memory > 0 && perScript > 0 {
		t.runningMax = int(max(memory/scriptsShare/perScript, concurrentScriptsMin))
	}
	t.admit()
}

// acquire returns nil if a script may run now, or else a channel that is closed when it may. end
// must follow.
func (t *scriptLimiter) acquire() <-chan struct{} {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.hasCapacity() {
		t.running++
		return nil
	}
	admitted := make(chan struct{})
	t.waiting = append(t.waiting, admitted)
	return admitted
}

func (t *scriptLimiter) release() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.running--
	t.admit()
}

func (t *scriptLimiter) hasCapacity() bool { return t.runningMax == 0 || t.running < t.runningMax }

func (t *scriptLimiter) admit() {
	for ; len(t.waiting) > 0 && t.hasCapacity(); t.waiting = t.waiting[1:] {
		t.running++
		close(t.waiting[0])
	}
}
