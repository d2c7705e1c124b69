package lua

const (
	roomMin     = 16 << 20 // bytes that a run makes before values in use are first counted
	stepsSeen   = 2        // charged for each value that a count meets
	workOfSeen  = 6        // by the strict rules in addition, since Go's collector passes them about as often
	excessShare = 4        // by the strict rules, values in use pass the limit by at most this part of it before they are counted
	shared      = 255      // the era of constants: they are not counted, and nobody may write to them
)

// count is called when room is used up by a request of some bytes. It adds up the memory of all reachable values, and ends the script if
// that is too much. Otherwise it sets room to at least the size that it found. So the cost of counting is a fixed share of the cost of
// running.
func (s *State) count(request int64) {
	if s.walk++; s.walk == 0 {
		s.era = s.era%(shared-1) + 1
	}
	w := census{state: s, made: s.total() - request, bytes: s.keptBytes}
	w.values(s.kept)
	w.value(s.globals.value())
	if s.texts != nil {
		w.value(s.texts.value())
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
	s.Charge(w.seen * stepsSeen)
	s.Work(w.seen * workOfSeen)
	if w.bytes+request > s.limits.Bytes {
		s.stop(Bytes)
	}
	s.made += s.given - s.room
	s.given = max(min(roomMin, s.limits.Bytes), w.bytes+request)
	switch {
	case !s.limits.Strict:
	case s.passing:
		s.given = 0 // the next request counts again, and sweeps
	default:
		s.sweep()
		s.given = min(s.given, max(s.limits.Bytes-w.bytes-request, s.limits.Bytes/excessShare))
	}
	s.room = s.given
}

// census visits all reachable values. It marks each with the number of the count. That number repeats after 16 million counts, so marks of
// earlier counts need not be removed.
type census struct {
	state *State
	made  int64   // bytes that the run had made before this count
	todo  []Value // tables, functions and threads whose content is still to be visited
	bytes int64
	seen  int
}

func (w *census) value(v Value) {
	w.seen++
	if v.p == nil || v.p.era == shared || v.p.walk == w.state.walk && v.p.era == w.state.era {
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
	v.p.era, v.p.walk = w.state.era, w.state.walk
}

// once counts the bytes of an object that is not a value, unless this count has met it before.
func (w *census) once(h *header, bytes int) {
	if s := w.state; s.limits.Strict && (h.walk != s.walk || h.era != s.era) {
		h.era, h.walk = s.era, s.walk
		w.bytes += int64(bytes)
	}
}

// slots counts the memory of a list, without that of its values.
func (w *census) slots(list []Value) {
	if w.state.limits.Strict {
		w.bytes += bytesSlot * int64(len(list))
	}
}

func (w *census) values(all []Value) {
	for _, v := range all {
		w.value(v)
	}
}

func (w *census) run() {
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
			w.bytes += bytesClosure + bytesUpvalue*int64(len(f.upvalues)) + bytesSlot*int64(len(f.holds)) + int64(f.size)
			w.values(f.holds)
			if f.proto != nil && f.proto.loaded != nil {
				w.once(&f.proto.loaded.header, f.proto.loaded.bytes)
			}
			for _, u := range f.upvalues {
				w.value(u.v)
				w.once(&u.header, bytesCell)
			}
		case KindThread:
			t := v.thread()
			w.bytes += bytesThread + int64(t.stack)
			w.value(t.body)
			w.values(t.transfer)
			w.slots(t.transfer)
			if t.status == suspended && t.top != nil { // the others are among the callers, which count visits
				w.calls(t.top)
			}
		}
	}
}

// calls visits the registers and arguments of a call and of its callers.
func (w *census) calls(c *Call) {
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
			if c.held >= 0 {
				w.bytes += int64(c.held)
			} else {
				w.bytes += w.made - int64(-1-c.held)
			}
			continue
		}
		p := c.fn.proto
		live := int(p.sites[c.site].live)
		if strict && c != top {
			live = c.handed()
		}
		for _, v := range c.regs[:live] {
			if v.p != nil && v.p.kind == kindCell {
				w.once(v.p, bytesCell)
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

// Hold tells the count of memory how many bytes a library function holds while it calls back, such as a text that it builds. The last call
// counts, until the function returns.
func (c *Call) Hold(bytes int) { c.held = bytes }

// HoldAll tells the count of memory that everything that the function makes from now on is in use until it returns. Functions that build
// tables need it, since nothing refers to those tables before.
func (c *Call) HoldAll() { c.held = -1 - int(c.total()) }

// total returns how many bytes the run has made.
func (s *State) total() int64 { return s.made + s.given - s.room }
