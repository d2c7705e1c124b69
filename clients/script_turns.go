package clients

import "sync"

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
