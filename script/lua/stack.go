package lua

import (
	"slices"
	"unsafe"
)

// Calls that have ended leave their values in registers and buffers. The count of memory does not see these values, but Go's collector does,
// so a script could keep any amount of memory there. By the strict rules each count is therefore followed by a sweep of the stacks.

// onward returns the call's registers and all that follow in their part of the stack.
func (c *Call) onward() []Value { return unsafe.Slice(&c.regs[0], c.left) }

// partsUpTo returns how many of a thread's further parts of the stack are in use when c is its last call.
func (t *thread) partsUpTo(c *Call) int {
	last := &c.onward()[c.left-1]
	return 1 + slices.IndexFunc(t.parts, func(part []Value) bool { return &part[len(part)-1] == last })
}

// nextPart is newStretch by the strict rules. The parts belong to the thread, so there are only as many as the deepest call needs.
func (c *Call) nextPart(prepared []Value) {
	t := c.thread
	i := t.partsUpTo(c.prev)
	c.Charge(workOfStretch + i/gapsPerStep)
	if t == c.main && i >= c.reached {
		c.reached = i + 1
		c.Charge(workOfPart)
	}
	if i == len(t.parts) {
		t.parts = append(t.parts, c.makeStretch())
	}
	part := t.parts[i]
	copy(part, prepared)
	clear(c.prev.onward()[windowSize-len(prepared):])
	c.regs, c.left = (*[windowSize]Value)(part), len(part)
}

// handed returns how many of a call's registers lie before those of the call that it has made.
func (c *Call) handed() int {
	if n := c.left - c.next.left; n >= 0 {
		return n
	}
	return windowSize // nextPart has cleared the others
}

// sweep drops what ended calls have left in all threads.
func (s *State) sweep() {
	s.thread.top = s.top
	s.sweepThread(s.main)
	for _, t := range s.threads {
		s.sweepThread(t)
	}
}

func (s *State) sweepThread(t *thread) {
	top, live := t.top, int32(0)
	if !top.isLibrary() {
		live = top.fn.proto.sites[top.site].live
	}
	clear(top.onward()[live:])
	top.next = nil
	used := t.partsUpTo(top)
	if t != s.main {
		t.stack -= (len(t.parts) - used) * stretchSmall * bytesSlot
	}
	t.parts = slices.Delete(t.parts, used, len(t.parts))
	for c := top; c != nil; c = c.prev {
		c.sweepBuffers()
	}
}

// sweepBuffers copies the lists that are in use, since their buffers may have other values before and behind them.
func (c *Call) sweepBuffers() {
	clear(c.spread[len(c.spread):cap(c.spread)])
	args, results := c.args, c.results
	c.args, c.results, c.out, c.spread = nil, nil, nil, nil
	if c.isLibrary() || c.fn.proto.variadic {
		c.args = append(c.args, args...)
	}
	if !c.isLibrary() {
		c.first[0] = Nil
	} else if c.count > 1 {
		c.out = slices.Clone(results)
		c.results = c.out
	}
}
