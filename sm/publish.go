package sm

import "sync"

// publication tracks the store's open batch. Reads of the current state see its changes at once,
// but reads at a fixed revision only when it is in Pebble.
type publication struct {
	mu        sync.Mutex
	isPending bool
	done      chan struct{} // nil while nobody waits
}

func (p *publication) setPending(pending bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.isPending = pending
	if p.done != nil {
		close(p.done)
		p.done = nil
	}
}

// AwaitPublished returns when every revision that a client has seen on this node can be read as a
// fixed revision, as by AT, a read-only script or the change feed. The caller must not hold the
// store's lock.
func (m *Machine) AwaitPublished() {
	p := &m.publication
	p.mu.Lock()
	if p.isPending && p.done == nil {
		p.done = make(chan struct{})
	}
	done := p.done
	p.mu.Unlock()
	if done != nil {
		<-done
	}
}
