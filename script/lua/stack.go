package lua

import (
	"slices"
	"unsafe"
)

// Calls that have returned leave their values in registers and buffers. The memory count does not
// see these values, but Go's collector does, so a script could keep any amount of memory alive
// there. Under the strict rules, each count is therefore followed by a sweep of the stacks.

// restOfSegment returns the call's registers and all that follow in their stack segment.
func (c *Call) restOfSegment() []Value { return unsafe.Slice(&c.registers[0], c.stackSlotsLeft) }

// segmentsInUse returns how many of a thread's additional stack segments are in use when c is its
// last call.
func (co *coroutine) segmentsInUse(c *Call) int {
	last := &c.restOfSegment()[c.stackSlotsLeft-1]
	return 1 + slices.IndexFunc(co.stackSegments, func(part []Value) bool { return &part[len(part)-1] == last })
}

// nextSegment is newSegment under the strict rules. The segments belong to the thread, so there are
// only as many as the deepest call needs.
func (c *Call) nextSegment(prepared []Value) {
	t := c.runningThread
	i := t.segmentsInUse(c.prev)
	c.Charge(workOfSegmentSwitch + i/gapsPerStep)
	if t == c.mainThread && i >= c.stackSegmentsUsed {
		c.stackSegmentsUsed = i + 1
		c.Charge(workOfNewSegment)
	}
	if i == len(t.stackSegments) {
		t.stackSegments = append(t.stackSegments, c.allocSegment())
	}
	part := t.stackSegments[i]
	copy(part, prepared)
	clear(c.prev.restOfSegment()[windowSize-len(prepared):])
	c.registers, c.stackSlotsLeft = (*[windowSize]Value)(part), len(part)
}

// ownRegisters returns how many of a call's registers precede those of its callee.
func (c *Call) ownRegisters() int {
	if n := c.stackSlotsLeft - c.next.stackSlotsLeft; n >= 0 {
		return n
	}
	return windowSize // nextSegment has cleared the others
}

// sweep clears the values that finished calls have left in all threads.
func (s *State) sweep() {
	s.runningThread.suspendedCall = s.runningCall
	s.sweepThread(s.mainThread)
	for _, t := range s.liveCoroutines {
		s.sweepThread(t)
	}
}

func (s *State) sweepThread(t *coroutine) {
	top, live := t.suspendedCall, int32(0)
	if !top.isLibrary() {
		live = top.fn.proto.codeSites[top.siteIndex].liveRegisters
	}
	clear(top.restOfSegment()[live:])
	top.next = nil
	used := t.segmentsInUse(top)
	if t != s.mainThread {
		t.stackBytes -= (len(t.stackSegments) - used) * coroutineSegmentSize * bytesSlot
	}
	t.stackSegments = slices.Delete(t.stackSegments, used, len(t.stackSegments))
	for c := top; c != nil; c = c.prev {
		c.sweepBuffers()
	}
}

// sweepBuffers copies the lists that are in use, because their buffers may contain stale values
// before and after them.
func (c *Call) sweepBuffers() {
	clear(c.argBuffer[len(c.argBuffer):cap(c.argBuffer)])
	args, results := c.args, c.results
	c.args = nil
	c.results = nil
	c.resultBuf = nil
	c.argBuffer = nil
	if c.isLibrary() || c.fn.proto.variadic {
		c.args = append(c.args, args...)
	}
	if !c.isLibrary() {
		c.firstResult[0] = Nil
	} else if c.resultCount > 1 {
		c.resultBuf = slices.Clone(results)
		c.results = c.resultBuf
	}
}
