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
	s.memoryCountMark++
	if s.memoryCountMark == 0 {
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

func (m *memoryCounter) value(v Value) {
	m.visitedCount++
	if v.object == nil || v.object.memoryCountEpoch == sharedEpoch || v.object.memoryCountMark == m.state.memoryCountMark &&
		v.object.memoryCountEpoch == m.state.memoryCountEpoch {
		return
	}
	switch v.object.kind {
	case KindString:
		m.reachableBytes += bytesString + int64(len(v.str().text))
	case KindTable, KindFunction, KindThread:
		m.unvisited = append(m.unvisited, v)
	default:
		return
	}
	v.object.memoryCountEpoch, v.object.memoryCountMark = m.state.memoryCountEpoch, m.state.memoryCountMark
}

// addOnce counts the bytes of an object that is not a value, unless this count has already visited
// it.
func (m *memoryCounter) addOnce(h *objectHeader, bytes int) {
	if s := m.state; s.limits.StrictAccounting && (h.memoryCountMark != s.memoryCountMark || h.memoryCountEpoch != s.memoryCountEpoch) {
		h.memoryCountEpoch, h.memoryCountMark = s.memoryCountEpoch, s.memoryCountMark
		m.reachableBytes += int64(bytes)
	}
}

// slots counts the memory of a list, without that of its values.
func (m *memoryCounter) slots(list []Value) {
	if m.state.limits.StrictAccounting {
		m.reachableBytes += bytesSlot * int64(len(list))
	}
}

func (m *memoryCounter) values(all []Value) {
	for _, v := range all {
		m.value(v)
	}
}

func (m *memoryCounter) run() {
	for len(m.unvisited) > 0 {
		v := m.unvisited[len(m.unvisited)-1]
		m.unvisited = m.unvisited[:len(m.unvisited)-1]
		switch v.object.kind {
		case KindTable:
			t := v.table()
			m.reachableBytes += bytesTable + bytesSlot*int64(len(t.arrayPart)) + bytesNode*int64(len(t.hashNodes))
			m.values(t.arrayPart)
			for i := range t.hashNodes {
				m.value(t.hashNodes[i].key)
				m.value(t.hashNodes[i].value)
			}
			if t.metatable != nil {
				m.value(t.metatable.value())
			}
		case KindFunction:
			f := v.fn()
			m.reachableBytes += bytesClosure + bytesUpvalue*int64(len(f.upvalues)) + bytesSlot*int64(len(f.referencedValues)) +
				int64(f.accountedBytes)
			m.values(f.referencedValues)
			if f.proto != nil && f.proto.loaded != nil {
				m.addOnce(&f.proto.loaded.objectHeader, f.proto.loaded.memoryBytes)
			}
			for _, u := range f.upvalues {
				m.value(u.value)
				m.addOnce(&u.objectHeader, bytesCell)
			}
		case KindThread:
			t := v.thread()
			m.reachableBytes += bytesThread + int64(t.stackBytes)
			m.value(t.bodyFunc)
			m.values(t.transferredValues)
			m.slots(t.transferredValues)
			if t.status == suspended && t.suspendedCall != nil { // the others are among the callers, which countMemory visits
				m.calls(t.suspendedCall)
			}
		}
	}
}

// calls visits the registers and arguments of a call and of its callers.
func (m *memoryCounter) calls(c *Call) {
	strict := m.state.limits.StrictAccounting
	for top := c; c != nil; c = c.prev {
		if c.fn == nil {
			continue
		}
		m.value(Value{object: &c.fn.objectHeader})
		if c.isLibrary() {
			m.values(c.args)
			if strict {
				m.slots(c.args)
				m.values(c.values())
			}
			if c.pinnedBytes >= 0 {
				m.reachableBytes += int64(c.pinnedBytes)
			} else {
				m.reachableBytes += m.allocatedBytes - int64(-1-c.pinnedBytes)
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
				m.addOnce(v.object, bytesCell)
				v = v.cell().value
			}
			m.value(v)
		}
		if p.variadic {
			m.values(c.args)
			m.reachableBytes += bytesSlot * int64(len(c.args))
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
