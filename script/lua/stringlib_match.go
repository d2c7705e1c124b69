package lua

import "strings"

// special has the bytes with a special meaning in patterns.
const special = "^$*+?.([%-"

func stringFind(c *Call) { c.find(true) }

func stringMatch(c *Call) { c.find(false) }

// find looks for the first match. string.find returns its position and its captures, string.match
// only the captures.
func (c *Call) find(withPositions bool) {
	text, pattern := c.Text(1), c.Text(2)
	from := min(max(position(c.OptInt(3, 1), len(text))-1, 0), len(text))
	if withPositions {
		c.ChargeStrict(len(pattern) / scanBytesPerStep)
		start, _, _ := strings.Cut(pattern, "\x00") // Lua looks for special bytes up to the first zero byte
		if c.Arg(4).Truth() || !strings.ContainsAny(start, special) {
			c.Charge((len(text) - from + len(pattern)) / scanBytesPerStep)
			if i := c.search(text[from:], pattern); i >= 0 {
				c.Return(Int(from+i+1), Int(from+i+len(pattern)))
				return
			}
			c.Return(Nil)
			return
		}
	}
	pattern, anchored := strings.CutPrefix(pattern, "^")
	m := patternMatcher{Call: c, compiledPattern: c.pattern(pattern), subject: text}
	for at := from; at <= len(text); at++ {
		c.ChargeStrict(workOfPosition)
		if end := m.matchAt(at); end >= 0 {
			if withPositions {
				c.Push(Int(at + 1))
				c.Push(Int(end))
			}
			m.pushCaptures(at, end, !withPositions)
			return
		}
		if anchored {
			break
		}
	}
	c.Return(Nil)
}

// search is strings.Index. That function may compare most of a long substring at many positions, so
// search does the comparisons itself, and charges for them.
func (c *Call) search(text, part string) int {
	const head = 32
	if !c.limits.StrictAccounting || len(part) <= head {
		return strings.Index(text, part)
	}
	for at := 0; at+len(part) <= len(text); at++ {
		i := strings.Index(text[at:len(text)-len(part)+head], part[:head])
		if i < 0 {
			break
		}
		at += i
		for n := head; text[at:at+n] == part[:n]; n = min(2*n, len(part)) {
			if n == len(part) {
				return at
			}
			c.Charge(workOfProbe + 2*n/compareBytesPerStep)
		}
	}
	return -1
}

// stringGmatch returns a function that returns the captures of the next match. A ^ has no special
// meaning here.
func stringGmatch(c *Call) {
	text, pattern := c.Text(1), c.Text(2)
	next := 0
	c.Return(c.NewFunction(func(c *Call) {
		m := patternMatcher{Call: c, compiledPattern: c.pattern(pattern), subject: text}
		for at := next; at <= len(text); at++ {
			c.ChargeStrict(workOfPosition)
			if end := m.matchAt(at); end >= 0 {
				next = max(end, at+1)
				m.pushCaptures(at, end, true)
				return
			}
		}
		next = len(text) + 1
		c.Return(Nil)
	}, c.Arg(1), c.Arg(2)))
}

func stringGsub(c *Call) {
	text, pattern := c.Text(1), c.Text(2)
	with := c.Arg(3)
	switch with.Kind() {
	case KindNumber, KindString, KindTable, KindFunction:
	default:
		c.ArgError(3, "string/function/table expected")
	}
	limit := c.optInt32(4, len(text)+1)
	pattern, anchored := strings.CutPrefix(pattern, "^")
	m := patternMatcher{Call: c, compiledPattern: c.pattern(pattern), subject: text}
	b := c.NewBuffer()
	b.extraBytes = c.patternBytes(pattern)
	c.Pin(b.extraBytes)
	count, at := 0, 0
	for count < limit {
		c.ChargeStrict(workOfReplace)
		end := m.matchAt(at)
		if end >= 0 {
			count++
			m.replace(&b, with, at, end)
		}
		if end > at {
			at = end
		} else if at < len(text) {
			b.AddByte(text[at])
			at++
		} else {
			break
		}
		if anchored {
			break
		}
	}
	b.Add(text[min(at, len(text)):])
	c.Return(b.Value(), Int(count))
}

// replace appends the replacement of a match.
func (m *patternMatcher) replace(b *StringBuilder, with Value, start, end int) {
	var v Value
	switch with.Kind() {
	case KindTable:
		v = m.Index(with, m.capture(0, start, end))
	case KindFunction:
		m.pushCaptures(start, end, true) // as results, where the memory count finds them
		v = m.invoke1(with, m.values()...)
		m.Return()
	default:
		text, _ := m.ToText(with)
		m.fill(b, text, start, end)
		return
	}
	if !v.Truth() {
		b.Add(m.subject[start:end])
		return
	}
	text, ok := m.ToText(v)
	if !ok {
		m.Errorf("invalid replacement value (a %s)", v.Kind())
	}
	b.Add(text)
}

// fill appends a text. In it, %1 stands for a capture, %0 for the whole match, and % before any
// other byte for that byte.
func (m *patternMatcher) fill(b *StringBuilder, text string, start, end int) {
	for {
		i := strings.IndexByte(text, '%')
		if i < 0 {
			b.Add(text)
			return
		}
		m.ChargeStrict(workOfEscape)
		b.Add(text[:i])
		if i+1 == len(text) { // Lua appends the terminating zero byte
			b.AddByte(0)
			return
		}
		switch c := text[i+1]; {
		case c == '0':
			b.Add(m.subject[start:end])
		case c > '0' && c <= '9':
			capture, _ := m.ToText(m.capture(int(c-'1'), start, end))
			b.Add(capture)
		default:
			b.AddByte(c)
		}
		text = text[i+2:]
	}
}
