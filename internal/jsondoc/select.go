package jsondoc

import (
	"bytes"
	"unsafe"
)

// matchesPerAnnouncement is how often Select announces the memory that its caller is going to need
// for the edits and replies of all matches.
const matchesPerAnnouncement = 1 << 14

// Match is the position of a value in a document.
type Match struct {
	From, To int
	Depth    int // the number of arrays and objects around it

	start int // of its name, if it is a member
}

// In returns the value. It aliases doc.
func (m Match) In(doc []byte) []byte { return doc[m.From:m.To:m.To] }

// Select appends the values of a document that the path matches, in the order in which Redis finds
// them. A value may occur twice, and may contain another one. The error is that of w, or
// ErrPattern.
func (p *Path) Select(w *Work, dst []Match, doc []byte) ([]Match, error) {
	s := selector{w: w, doc: doc}
	s.walk(p.steps, child{to: len(doc)}, 0, func(c child, depth int) {
		if !w.charge(stepsPerMatch, matchBytes) {
			return
		}
		if dst = append(dst, Match{From: c.from, To: c.to, Depth: depth, start: c.start}); len(dst)%matchesPerAnnouncement == 0 {
			w.announce(len(dst) * (matchBytes - int(unsafe.Sizeof(Match{}))))
		}
	})
	return dst, w.Err()
}

// selector is the state of one call of Select.
type selector struct {
	w        *Work
	doc      []byte
	patterns []*pattern
}

// walk calls found with the values that steps select from one value.
func (s *selector) walk(steps []step, at child, depth int, found func(c child, depth int)) {
	if !s.w.charge(stepsPerValue, 0) {
		return
	}
	if len(steps) == 0 {
		found(at, depth)
		return
	}
	step, rest := &steps[0], steps[1:]
	visit := func(c child) { s.walk(rest, c, depth+1, found) }
	switch first := s.doc[at.from]; {
	case step.kind == stepDescend:
		s.walk(rest, at, depth, found)
		s.each(at, func(_ int, c child) bool { s.walk(steps, c, depth+1, found); return true })
	case step.kind == stepAll, step.kind == stepFilter:
		s.each(at, func(_ int, c child) bool {
			if step.filter == nil || s.holds(step.filter, c) {
				visit(c)
			}
			return true
		})
		if step.kind == stepFilter && !isContainer(first) && s.holds(step.filter, at) {
			s.walk(rest, at, depth, found) // as in Redis, a scalar is tested itself
		}
	case step.kind == stepNames && first == '{':
		for _, name := range step.names {
			s.each(at, func(_ int, c child) bool {
				isOther := !bytes.Equal(c.name(s.doc), name)
				if !isOther {
					visit(c)
				}
				return isOther
			})
		}
	case step.kind == stepIndexes && first == '[':
		for _, index := range step.indexes {
			index = s.absolute(at, index)
			s.each(at, func(i int, c child) bool {
				if i == index {
					visit(c)
				}
				return i < index
			})
		}
	case step.kind == stepSlice && first == '[':
		start := s.absolute(at, step.indexes[0])
		end := s.absolute(at, step.indexes[1])
		stride := step.indexes[2]
		s.each(at, func(i int, c child) bool {
			if start <= i && i < end && (i-start)%stride == 0 {
				visit(c)
			}
			return i+1 < end
		})
	}
}

// each calls fn with the children of a value, until fn returns false or the work is stopped.
func (s *selector) each(parent child, fn func(i int, c child) bool) {
	s.w.charge(stepsPerValue, 0)
	if s.w.err != nil {
		return
	}
	c, ok := firstChild(s.doc, parent.from)
	for i := 0; ok && s.w.Scan(c.to-c.start) && fn(i, c); i++ {
		c, ok = c.next(s.doc)
	}
}

// absolute converts an index that counts from the end of an array. As in Redis, one that is before
// the start becomes 0.
func (s *selector) absolute(array child, index int) int {
	if index >= 0 {
		return index
	}
	s.each(array, func(int, child) bool { index++; return true })
	return max(index, 0)
}
