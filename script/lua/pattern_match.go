package lua

// patternMatcher applies a pattern to a text. It charges a step for each item that it tries at a
// position. So a pattern that backtracks without end stops at the same point on every machine.
type patternMatcher struct {
	*Call
	*compiledPattern
	subject       string
	captureStarts [capturesMax]int
	captureEnds   [capturesMax]int
}

// matchAt matches at one position and returns the end of the match, or -1.
func (m *patternMatcher) matchAt(at int) int { return m.match(at, 0) }

// match matches the items from next on. Only repeated items recurse. Captures need not be undone,
// since another attempt sets them again before it reads them.
func (m *patternMatcher) match(at, next int) int {
	for ; next < len(m.items); next++ {
		m.Charge(1)
		it := &m.items[next]
		if it.repeat != once {
			return m.repeated(at, next)
		}
		switch it.kind {
		case itemByte, itemAny, itemSet:
			if !m.fits(it, at) {
				return -1
			}
			at++
		case itemOpen, itemPosition:
			m.captureStarts[it.firstOperand] = at
		case itemClose:
			m.captureEnds[it.firstOperand] = at
		case itemBackref:
			if m.captures[it.firstOperand] == capturePosition { // Lua has no captures of positions here
				return -1
			}
			again := m.subject[m.captureStarts[it.firstOperand]:m.captureEnds[it.firstOperand]]
			m.Charge(len(again) / bytesPerStep)
			if len(m.subject)-at < len(again) || m.subject[at:at+len(again)] != again {
				return -1
			}
			at += len(again)
		case itemBalanced:
			if at = m.balanced(it, at); at < 0 {
				return -1
			}
		case itemFrontier:
			if it.charSet.has(m.byteAt(at-1)) || !it.charSet.has(m.byteAt(at)) {
				return -1
			}
		case itemEnd:
			if at != len(m.subject) {
				return -1
			}
		case itemMalformed:
			m.Errorf("%s", it.errText)
		}
	}
	return at
}

func (m *patternMatcher) repeated(at, next int) int {
	it := &m.items[next]
	switch it.repeat {
	case optional:
		if m.fits(it, at) {
			if end := m.match(at+1, next+1); end >= 0 {
				return end
			}
		}
		return m.match(at, next+1)
	case lazy:
		for {
			if end := m.match(at, next+1); end >= 0 {
				return end
			}
			if !m.fits(it, at) {
				return -1
			}
			at++
		}
	}
	lo, hi := at, at
	if it.repeat == atLeastOne {
		lo++
	}
	for m.fits(it, hi) {
		hi++
	}
	m.Charge((hi - at) / scanBytesPerStep)
	if next == len(m.items)-1 && hi >= lo {
		return hi
	}
	for ; hi >= lo; hi-- {
		if end := m.match(hi, next+1); end >= 0 {
			return end
		}
	}
	return -1
}

// scanBytesPerStep is how many bytes one step pays for when they are examined one by one.
const scanBytesPerStep = 4

// fits reports whether an item matches the byte at a position.
func (m *patternMatcher) fits(it *patternItem, at int) bool {
	if at >= len(m.subject) {
		return false
	}
	switch it.kind {
	case itemByte:
		return m.subject[at] == it.firstOperand
	case itemAny:
		return true
	}
	return it.charSet.has(m.subject[at])
}

// byteAt returns the byte at a position, or 0 outside of the text.
func (m *patternMatcher) byteAt(at int) byte {
	if at < 0 || at >= len(m.subject) {
		return 0
	}
	return m.subject[at]
}

// balanced returns the end of a text that begins with one byte and ends with the other, and has
// equally many of both.
func (m *patternMatcher) balanced(it *patternItem, at int) int {
	if at == len(m.subject) || m.subject[at] != it.firstOperand {
		return -1
	}
	open := 1
	for i := at + 1; i < len(m.subject); i++ {
		switch m.subject[i] {
		case it.secondOperand:
			open--
			if open == 0 {
				m.Charge((i - at) / scanBytesPerStep)
				return i + 1
			}
		case it.firstOperand:
			open++
		}
	}
	m.Charge((len(m.subject) - at) / scanBytesPerStep)
	return -1
}

// capture returns a capture of the match from start to end. In a pattern without captures, the
// whole match counts as one.
func (m *patternMatcher) capture(i, start, end int) Value {
	switch {
	case i == 0 && len(m.captures) == 0:
		return m.NewSubstring(m.subject[start:end])
	case i >= len(m.captures):
		m.Errorf("invalid capture index")
	case m.captures[i] == captureUnfinished:
		m.Errorf("unfinished capture")
	case m.captures[i] == capturePosition:
		return Int(m.captureStarts[i] + 1)
	}
	return m.NewSubstring(m.subject[m.captureStarts[i]:m.captureEnds[i]])
}

// pushCaptures returns all captures to the script. If there are none and whole is true, it returns
// the match.
func (m *patternMatcher) pushCaptures(start, end int, whole bool) {
	n := len(m.captures)
	if n == 0 && whole {
		n = 1
	}
	for i := range n {
		m.Push(m.capture(i, start, end))
	}
}
