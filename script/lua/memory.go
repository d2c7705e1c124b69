package lua

const (
	allocBudgetMin = 16 << 20 // bytes that a run may allocate before the first memory count
	stepsPerVisit  = 2        // charged for each value that a count visits
	workPerVisit   = 6        // extra under the strict rules, because Go's collector scans them about as often
	excessShare    = 4        // under the strict rules, live values exceed the limit by at most 1/excessShare of it before they are counted
	sharedEpoch    = 255      // marks constants: they are not counted, and must not be written to
)

// countMemory is called when a request for some bytes exhausts bytesUntilRecount. It adds up the
// memory of all reachable values, and aborts the script if that exceeds the limit. Otherwise it
// sets bytesUntilRecount in proportion to the size that it found, so that counting costs a fixed
// share of the running time.
func (s *State) countMemory(request int64) {
	if s.memoryCountMark++; s.memoryCountMark == 0 {
		s.memoryCountEpoch = s.memoryCountEpoch%(sharedEpoch-1) + 1
	}
	w := memoryCounter{state: s, allocatedBytes: s.totalAllocated() - request, reachableBytes: s.retainedBytes}
	w.values(s.retainedValues)
	w.value(s.globals.value())
	if s.stringMetatable != nil {
		w.value(s.stringMetatable.value())
	}
	for c, t := s.runningCall, s.runningThread; ; c, t = t.resumer.suspendedCall, t.resumer {
		w.calls(c)
		if t.resumer == nil {
			break
		}
	}
	for _, t := range s.liveCoroutines {
		w.value(t.value())
	}
	w.run()
	s.Charge(w.visitedCount * stepsPerVisit)
	s.ChargeStrict(w.visitedCount * workPerVisit)
	if w.reachableBytes+request > s.limits.BytesMax {
		s.abort(Bytes)
	}
	s.bytesAllocatedBefore += s.initialAllocBudget - s.bytesUntilRecount
	s.initialAllocBudget = max(min(allocBudgetMin, s.limits.BytesMax), w.reachableBytes+request)
	switch {
	case !s.limits.StrictAccounting:
	case s.sweepDisabled:
		s.initialAllocBudget = 0 // the next request counts again, and sweeps
	default:
		s.sweep()
		s.initialAllocBudget = min(s.initialAllocBudget, max(s.limits.BytesMax-w.reachableBytes-request, s.limits.BytesMax/excessShare))
	}
	s.bytesUntilRecount = s.initialAllocBudget
}

// memoryCounter visits all reachable values, and marks each with the number of the count. That
// number repeats only after 16 million counts, so earlier marks need not be cleared.
type memoryCounter struct {
	state          *State
	allocatedBytes int64   // bytes that the run had allocated before this count
	unvisited      []Value // tables, functions and threads whose content is still to be visited
	reachableBytes int64
	visitedCount   int
}

func (w *memoryCounter) value(v Value) {
	w.visitedCount++
	if v.object == nil || v.object.memoryCountEpoch == sharedEpoch || v.object.memoryCountMark == w.state.memoryCountMark &&
		v.object.memoryCountEpoch == w.state.memoryCountEpoch {
		return
	}
	switch v.object.kind {
	case KindString:
		w.reachableBytes += bytesString + int64(len(v.str().text))
	case KindTable, KindFunction, KindThread:
		w.unvisited = append(w.unvisited, v)
	default:
		return
	}
	v.object.memoryCountEpoch, v.object.memoryCountMark = w.state.memoryCountEpoch, w.state.memoryCountMark
}

// addOnce counts the bytes of an object that is not a value, unless this count has already visited
// it.
func (w *memoryCounter) addOnce(h *objectHeader, bytes int) {
	if s := w.state; s.limits.StrictAccounting && (h.memoryCountMark != s.memoryCountMark || h.memoryCountEpoch != s.memoryCountEpoch) {
		h.memoryCountEpoch, h.memoryCountMark = s.memoryCountEpoch, s.memoryCountMark
		w.reachableBytes += int64(bytes)
	}
}

// slots counts the memory of a list, without that of its values.
func (w *memoryCounter) slots(list []Value) {
	if w.state.limits.StrictAccounting {
		w.reachableBytes += bytesSlot * int64(len(list))
	}
}

func (w *memoryCounter) values(all []Value) {
	for _, v := range all {
		w.value(v)
	}
}

func (w *memoryCounter) run() {
	for len(w.unvisited) > 0 {
		v := w.unvisited[len(w.unvisited)-1]
		w.unvisited = w.unvisited[:len(w.unvisited)-1]
		switch v.object.kind {
		case KindTable:
			t := v.table()
			w.reachableBytes += bytesTable + bytesSlot*int64(len(t.arrayPart)) + bytesNode*int64(len(t.hashNodes))
			w.values(t.arrayPart)
			for i := range t.hashNodes {
				w.value(t.hashNodes[i].key)
				w.value(t.hashNodes[i].value)
			}
			if t.metatable != nil {
				w.value(t.metatable.value())
			}
		case KindFunction:
			f := v.fn()
			w.reachableBytes += bytesClosure + bytesUpvalue*int64(len(f.upvalues)) + bytesSlot*int64(len(f.referencedValues)) +
				int64(f.accountedBytes)
			w.values(f.referencedValues)
			if f.proto != nil && f.proto.loaded != nil {
				w.addOnce(&f.proto.loaded.objectHeader, f.proto.loaded.memoryBytes)
			}
			for _, u := range f.upvalues {
				w.value(u.value)
				w.addOnce(&u.objectHeader, bytesCell)
			}
		case KindThread:
			t := v.thread()
			w.reachableBytes += bytesThread + int64(t.stackBytes)
			w.value(t.bodyFunc)
			w.values(t.transferredValues)
			w.slots(t.transferredValues)
			if t.status == suspended && t.suspendedCall != nil { // the others are among the callers, which countMemory visits
				w.calls(t.suspendedCall)
			}
		}
	}
}

// calls visits the registers and arguments of a call and of its callers.
func (w *memoryCounter) calls(c *Call) {
	strict := w.state.limits.StrictAccounting
	for top := c; c != nil; c = c.prev {
		if c.fn == nil {
			continue
		}
		w.value(Value{object: &c.fn.objectHeader})
		if c.isLibrary() {
			w.values(c.args)
			if strict {
				w.slots(c.args)
				w.values(c.values())
			}
			if c.pinnedBytes >= 0 {
				w.reachableBytes += int64(c.pinnedBytes)
			} else {
				w.reachableBytes += w.allocatedBytes - int64(-1-c.pinnedBytes)
			}
			continue
		}
		p := c.fn.proto
		live := int(p.codeSites[c.siteIndex].liveRegisters)
		if strict && c != top {
			live = c.ownRegisters()
		}
		for _, v := range c.registers[:live] {
			if v.object != nil && v.object.kind == kindCell {
				w.addOnce(v.object, bytesCell)
				v = v.cell().value
			}
			w.value(v)
		}
		if p.variadic {
			w.values(c.args)
			w.reachableBytes += bytesSlot * int64(len(c.args))
		}
	}
}

// Pin tells the memory count how many bytes a library function holds while it calls back, such as a
// text that it builds. Each call replaces the previous amount, which applies until the function
// returns.
func (c *Call) Pin(bytes int) { c.pinnedBytes = bytes }

// PinAll tells the memory count that everything that the function allocates from now on is in use
// until it returns. Functions that build tables need it, because nothing refers to those tables
// yet.
func (c *Call) PinAll() { c.pinnedBytes = -1 - int(c.totalAllocated()) }

// totalAllocated returns how many bytes the run has made.
func (s *State) totalAllocated() int64 {
	return s.bytesAllocatedBefore + s.initialAllocBudget - s.bytesUntilRecount
}
