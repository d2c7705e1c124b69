package lua

const (
	allocBudgetMin = 16 << 20 // bytes that a run may allocate before the first memory count
	stepsPerVisit  = 2        // charged for each value that a count visits
	workPerVisit   = 6        // extra under the strict rules, because Go's collector scans them about as often
	excessShare    = 4        // under the strict rules, live values exceed the limit by at most 1/excessShare of it before they are counted
	sharedEpoch    = 255      // marks constants: they are not counted, and must not be written to
)

// countMemory is called when a request for some bytes exhausts allocBudget. It adds up the memory
// of all reachable values, and aborts the script if that exceeds the limit. Otherwise it sets
// allocBudget in proportion to the size that it found, so that counting costs a fixed share of the
// running time.
func (s *State) countMemory(request int64) {
	if s.mark++; s.mark == 0 {
		s.epoch = s.epoch%(sharedEpoch-1) + 1
	}
	w := memoryCounter{state: s, allocated: s.totalAllocated() - request, bytes: s.retainedBytes}
	w.values(s.retained)
	w.value(s.globals.value())
	if s.stringMeta != nil {
		w.value(s.stringMeta.value())
	}
	for c, t := s.top, s.thread; ; c, t = t.resumer.top, t.resumer {
		w.calls(c)
		if t.resumer == nil {
			break
		}
	}
	for _, t := range s.threads {
		w.value(t.value())
	}
	w.run()
	s.Charge(w.visited * stepsPerVisit)
	s.ChargeStrict(w.visited * workPerVisit)
	if w.bytes+request > s.limits.Bytes {
		s.abort(Bytes)
	}
	s.allocatedBefore += s.initialBudget - s.allocBudget
	s.initialBudget = max(min(allocBudgetMin, s.limits.Bytes), w.bytes+request)
	switch {
	case !s.limits.Strict:
	case s.sweepDisabled:
		s.initialBudget = 0 // the next request counts again, and sweeps
	default:
		s.sweep()
		s.initialBudget = min(s.initialBudget, max(s.limits.Bytes-w.bytes-request, s.limits.Bytes/excessShare))
	}
	s.allocBudget = s.initialBudget
}

// memoryCounter visits all reachable values, and marks each with the number of the count. That
// number repeats only after 16 million counts, so earlier marks need not be cleared.
type memoryCounter struct {
	state     *State
	allocated int64   // bytes that the run had allocated before this count
	todo      []Value // tables, functions and threads whose content is still to be visited
	bytes     int64
	visited   int
}

func (w *memoryCounter) value(v Value) {
	w.visited++
	if v.p == nil || v.p.epoch == sharedEpoch || v.p.mark == w.state.mark && v.p.epoch == w.state.epoch {
		return
	}
	switch v.p.kind {
	case KindString:
		w.bytes += bytesString + int64(len(v.str().text))
	case KindTable, KindFunction, KindThread:
		w.todo = append(w.todo, v)
	default:
		return
	}
	v.p.epoch, v.p.mark = w.state.epoch, w.state.mark
}

// addOnce counts the bytes of an object that is not a value, unless this count has already visited
// it.
func (w *memoryCounter) addOnce(h *header, bytes int) {
	if s := w.state; s.limits.Strict && (h.mark != s.mark || h.epoch != s.epoch) {
		h.epoch, h.mark = s.epoch, s.mark
		w.bytes += int64(bytes)
	}
}

// slots counts the memory of a list, without that of its values.
func (w *memoryCounter) slots(list []Value) {
	if w.state.limits.Strict {
		w.bytes += bytesSlot * int64(len(list))
	}
}

func (w *memoryCounter) values(all []Value) {
	for _, v := range all {
		w.value(v)
	}
}

func (w *memoryCounter) run() {
	for len(w.todo) > 0 {
		v := w.todo[len(w.todo)-1]
		w.todo = w.todo[:len(w.todo)-1]
		switch v.p.kind {
		case KindTable:
			t := v.table()
			w.bytes += bytesTable + bytesSlot*int64(len(t.array)) + bytesNode*int64(len(t.nodes))
			w.values(t.array)
			for i := range t.nodes {
				w.value(t.nodes[i].key)
				w.value(t.nodes[i].value)
			}
			if t.meta != nil {
				w.value(t.meta.value())
			}
		case KindFunction:
			f := v.fn()
			w.bytes += bytesClosure + bytesUpvalue*int64(len(f.upvalues)) + bytesSlot*int64(len(f.refs)) + int64(f.size)
			w.values(f.refs)
			if f.proto != nil && f.proto.loaded != nil {
				w.addOnce(&f.proto.loaded.header, f.proto.loaded.bytes)
			}
			for _, u := range f.upvalues {
				w.value(u.v)
				w.addOnce(&u.header, bytesCell)
			}
		case KindThread:
			t := v.thread()
			w.bytes += bytesThread + int64(t.stackBytes)
			w.value(t.body)
			w.values(t.transfer)
			w.slots(t.transfer)
			if t.status == suspended && t.top != nil { // the others are among the callers, which countMemory visits
				w.calls(t.top)
			}
		}
	}
}

// calls visits the registers and arguments of a call and of its callers.
func (w *memoryCounter) calls(c *Call) {
	strict := w.state.limits.Strict
	for top := c; c != nil; c = c.prev {
		if c.fn == nil {
			continue
		}
		w.value(Value{p: &c.fn.header})
		if c.isLibrary() {
			w.values(c.args)
			if strict {
				w.slots(c.args)
				w.values(c.values())
			}
			if c.pinnedBytes >= 0 {
				w.bytes += int64(c.pinnedBytes)
			} else {
				w.bytes += w.allocated - int64(-1-c.pinnedBytes)
			}
			continue
		}
		p := c.fn.proto
		live := int(p.sites[c.site].live)
		if strict && c != top {
			live = c.ownRegisters()
		}
		for _, v := range c.regs[:live] {
			if v.p != nil && v.p.kind == kindCell {
				w.addOnce(v.p, bytesCell)
				v = v.cell().v
			}
			w.value(v)
		}
		if p.variadic {
			w.values(c.args)
			w.bytes += bytesSlot * int64(len(c.args))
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
func (s *State) totalAllocated() int64 { return s.allocatedBefore + s.initialBudget - s.allocBudget }
