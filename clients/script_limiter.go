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
const concurrentScriptsMin = 2 // so that one long script does not delay all others

// scriptLimiter limits the scripts that run on the pool. Any goroutine may use it.
type scriptLimiter struct {
	mu           sync.Mutex
	runningMax   int // 0 means no limit
	runningCount int
	waiters      []chan struct{} // oldest first

	oversizedScriptMu sync.Mutex // held by the one script that has more than the default memory
}

// runReadOnlyScript runs a read-only script once the limiter admits it. While script-memory-max is
// 0, a script that exceeds the default runs again with more memory, one at a time. It runs on the
// pool.
func (svc *Service) runReadOnlyScript(op *readOp) [][]byte {
	if admitted := svc.scriptLimiter.acquire(); admitted != nil {
		svc.pool.WaitWithoutSlot(func() { <-admitted })
	}
	defer svc.scriptLimiter.release()
	var began time.Time // at the first call of Overdue, which most scripts never make
	end := func() {}
	defer func() { end() }()
	timed := command.ScriptTimeLimit{CheckTime: func() error {
		if began.IsZero() {
			began, end = time.Now(), svc.stats.LongRequests.Begin("a read-only script")
		}
		if limit := large.TimeLimit(svc.conf.View()); time.Since(began) > limit || svc.ctx.Err() != nil {
			return command.TimeLimitError(limit.Milliseconds())
		}
		return nil
	}}
	reply := svc.readOnPool(op, op.session.protoOf(op), &timed)
	timed.MemoryLimitBytes = large.ScriptBytesMax(svc.memoryLimitBytes)
	if !timed.ExceededMemory || timed.MemoryLimitBytes <= keyspace.DefaultScriptBytes || svc.conf.Bytes("script-memory-max") > 0 {
		return reply
	}
	svc.pool.WaitWithoutSlot(svc.scriptLimiter.oversizedScriptMu.Lock)
	defer svc.scriptLimiter.oversizedScriptMu.Unlock()
	return svc.readOnPool(op, op.session.protoOf(op), &timed)
}

// setLimit sets how many scripts run at once, from the memory for all of them, which may be
// unlimited, and that of one.
func (l *scriptLimiter) setLimit(memory, perScript int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.runningMax = 0
	if memory > 0 && perScript > 0 {
		l.runningMax = int(max(memory/perScript, concurrentScriptsMin))
	}
	l.admit()
}

// acquire returns nil if a script may run now, or else a channel that is closed when it may. end
// must follow.
func (l *scriptLimiter) acquire() <-chan struct{} {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.hasCapacity() {
		l.runningCount++
		return nil
	}
	admitted := make(chan struct{})
	l.waiters = append(l.waiters, admitted)
	return admitted
}

func (l *scriptLimiter) release() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.runningCount--
	l.admit()
}

func (l *scriptLimiter) hasCapacity() bool { return l.runningMax == 0 || l.runningCount < l.runningMax }

func (l *scriptLimiter) admit() {
	for ; len(l.waiters) > 0 && l.hasCapacity(); l.waiters = l.waiters[1:] {
		l.runningCount++
		close(l.waiters[0])
	}
}
