package clients

import (
	"sync"
	"time"

	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/large"
)

// Each script may hold script-memory-max, and the pool runs many reads at once. So a node with little memory runs fewer scripts that only
// read, and the others wait for their turn.
const (
	scriptsShare = 4 // the part of the node's memory that such scripts may hold together
	scriptsLeast = 2 // that run at once, so that one long script holds up no other
)

// scriptTurns counts the scripts that run on the pool. Any goroutine may use it.
type scriptTurns struct {
	mu      sync.Mutex
	most    int // 0 is any number
	running int
	waiting []chan struct{} // oldest first

	big sync.Mutex // held by the one script that has more than the default memory
}

// readByScript runs a read-only script in its turn. While script-memory-max is 0, a script that
// exceeds the default runs again with more memory, one at a time. It runs on the pool.
func (svc *Service) readByScript(op *readOp) [][]byte {
	if turn := svc.scripts.begin(); turn != nil {
		svc.pool.Aside(func() { <-turn })
	}
	defer svc.scripts.end()
	var began time.Time // at the first call of Overdue, which most scripts never make
	timed := command.TimedScript{Overdue: func() error {
		if began.IsZero() {
			began = time.Now()
		}
		if limit := large.TimeLimit(svc.conf.View()); time.Since(began) > limit || svc.life.Err() != nil {
			return command.TooLong(limit.Milliseconds())
		}
		return nil
	}}
	reply := svc.readSlowly(op, op.s.protoOf(op), &timed)
	timed.Bytes = large.ScriptBytesMax(svc.memory)
	if !timed.NeedsMemory || timed.Bytes <= keyspace.DefaultScriptBytes || svc.conf.Bytes("script-memory-max") > 0 {
		return reply
	}
	svc.pool.Aside(svc.scripts.big.Lock)
	defer svc.scripts.big.Unlock()
	return svc.readSlowly(op, op.s.protoOf(op), &timed)
}

// limit sets how many scripts run at once, from the bytes of the node, which may be unknown, and those of one script.
func (t *scriptTurns) limit(memory, ofScript int64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.most = 0; memory > 0 && ofScript > 0 {
		t.most = int(max(memory/scriptsShare/ofScript, scriptsLeast))
	}
	t.admit()
}

// begin returns nil if a script may run now, or else a channel that is closed when it may. end must follow.
func (t *scriptTurns) begin() <-chan struct{} {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.hasRoom() {
		t.running++
		return nil
	}
	turn := make(chan struct{})
	t.waiting = append(t.waiting, turn)
	return turn
}

func (t *scriptTurns) end() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.running--
	t.admit()
}

func (t *scriptTurns) hasRoom() bool { return t.most == 0 || t.running < t.most }

func (t *scriptTurns) admit() {
	for ; len(t.waiting) > 0 && t.hasRoom(); t.waiting = t.waiting[1:] {
		t.running++
		close(t.waiting[0])
	}
}
