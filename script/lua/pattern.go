package lua

import "strings"

// A compiledPattern is compiled into items, one for each thing it matches, and then tried at
// successive positions:
//
//	(%a+)=[%d.]*$   is   open 0, %a at least once, close 0, '=', [%d.] any number of times, end of the text
//
// A syntax error in a pattern becomes an item too, because Lua reports it only when a match gets
// that far: "x%" finds nothing in "abc", and is an error in "x".
type compiledPattern struct {
	items    []patternItem
	captures []captureKind
}

type patternItemKind uint8

const (
	itemByte      patternItemKind = iota // one byte
	itemAny                              // any byte
	itemSet                              // a byte of a set
	itemOpen                             // the beginning of a capture
	itemClose                            // its end
	itemPosition                         // a capture of the position
	itemBackref                          // the content of a capture again
	itemBalanced                         // %bxy
	itemFrontier                         // %f[set]
	itemEnd                              // $ at the end of the pattern
	itemMalformed                        // an error
)

type repetition uint8

const (
	once     repetition = iota
	optional            // ?
	many                // *
	atLeastOne
	lazy // -
)

type patternItem struct {
	kind                        patternItemKind
	repeat                      repetition
	firstOperand, secondOperand byte // the byte, the number of the capture, or the two bytes of %b
	charSet                     *byteSet
	errText                     string // the error text
}

type captureKind uint8

const (
	captureText captureKind = iota
	capturePosition
	captureUnfinished
)

const (
	capturesMax     = 32
	patternItemsMax = 20_000 // repeated items, since each may take a level of recursion
)

// byteSet has a bit for each byte.
type byteSet [4]uint64

func (s *byteSet) has(c byte) bool { return s[c>>6]&(1<<(c&63)) != 0 }

func (s *byteSet) add(c byte) { s[c>>6] |= 1 << (c & 63) }

// addClass adds the bytes of a class such as %a. A letter that names no class stands for itself,
// like any other byte.
func (s *byteSet) addClass(class byte) {
	if !isClass(class) {
		s.add(class)
		return
	}
	for i, bits := range classSets[class|0x20-'a'] {
		if class&0x20 == 0 { // a capital letter stands for all other bytes
			bits = ^bits
		}
		s[i] |= bits
	}
}

// classSets has the bytes of each class, by its letter.
var classSets = func() (sets [26]byteSet) {
	for i := range sets {
		for c := range 256 {
			if inClass(byte(c), byte('a'+i)) {
				sets[i].add(byte(c))
			}
		}
	}
	return sets
}()

// addRange adds the bytes from first to last, a word at a time.
func (s *byteSet) addRange(first, last int) {
	for ; first <= last; first = first | 63 + 1 {
		n := min(last, first|63) - first + 1
		s[first>>6] |= (1<<n - 1) << (first & 63)
	}
}

func isClass(c byte) bool { return strings.IndexByte("acdlpsuwxz", c|0x20) >= 0 && inClass(c, 'a') }

// inClass reports whether c belongs to a class, which is named by a small letter. Only ASCII
// letters count as letters.
func inClass(c, class byte) bool {
	lower := c >= 'a' && c <= 'z'
	upper := c >= 'A' && c <= 'Z'
	digit := c >= '0' && c <= '9'
	switch class {
	case 'a':
		return lower || upper
	case 'c':
		return c < ' ' || c == 0x7f
	case 'd':
		return digit
	case 'l':
		return lower
	case 'p':
		return c > ' ' && c < 0x7f && !lower && !upper && !digit
	case 's':
		return c == ' ' || c >= '\t' && c <= '\r'
	case 'u':
		return upper
	case 'w':
		return lower || upper || digit
	case 'x':
		return digit || c >= 'a' && c <= 'f' || c >= 'A' && c <= 'F'
	}
	return c == 0 // z
}

// patternCacheSize is how many compiled patterns a state caches, and cachedPatternLenMax is the
// length of the longest one, in bytes. Caching changes no result and no charge.
const (
	patternCacheSize    = 256
	cachedPatternLenMax = 256
)

// The cost of a pattern under the strict rules, whether it was cached or not.
const (
	workOfPattern  = 20
	workOfItem     = 5  // for each byte
	workOfLongItem = 50 // for each byte of a pattern that is too long to be cached
	bytesOfItem    = 80
)

// patternBytes returns the accounted memory of a pattern.
func (s *State) patternBytes(text string) int {
	if !s.limits.StrictAccounting || len(text) <= cachedPatternLenMax {
		return 0
	}
	return len(text) * bytesOfItem
}

// pattern compiles a pattern, or returns it from the cache.
func (s *State) pattern(text string) *compiledPattern {
	s.Charge(len(text) / scanBytesPerStep)
	s.ChargeStrict(workOfPattern + len(text)*workOfItem)
	if bytes := s.patternBytes(text); bytes > 0 {
		s.Grow(bytes)
		s.Charge(len(text) * workOfLongItem)
	}
	if p := s.patternCache[text]; p != nil {
		return p
	}
	p := compilePattern(text)
	if len(text) > cachedPatternLenMax {
		return p
	}
	if s.patternCache == nil || len(s.patternCache) == patternCacheSize {
		s.patternCache = map[string]*compiledPattern{}
	}
	s.patternCache[strings.Clone(text)] = p
	return p
}

// compilePattern never fails: see itemMalformed. The pattern ends at a zero byte. The caller
// handles a ^ at its beginning.
func compilePattern(text string) *compiledPattern {
	if i := strings.IndexByte(text, 0); i >= 0 {
		text = text[:i]
	}
	p := &compiledPattern{items: make([]patternItem, 0, min(len(text), cachedPatternLenMax))}
	repeated := 0
	for at := 0; at < len(text); {
		var it patternItem
		it, at = p.item(text, at)
		if it.kind == itemMalformed {
			p.items = append(p.items, it)
			return p
		}
		if it.kind <= itemSet && at < len(text) {
			if r := strings.IndexByte("?*+-", text[at]); r >= 0 {
				it.repeat = optional + repetition(r)
				at++
				repeated++
				if repeated > patternItemsMax {
					p.items = append(p.items, malformed("pattern too complex"))
					return p
				}
			}
		}
		p.items = append(p.items, it)
	}
	return p
}

func malformed(text string) patternItem { return patternItem{kind: itemMalformed, errText: text} }

// item reads the item at a position, and returns the position after it.
func (p *compiledPattern) item(text string, at int) (patternItem, int) {
	c := text[at]
	at++
	switch c {
	case '(':
		kind, unfinished := itemOpen, captureUnfinished
		if at < len(text) && text[at] == ')' {
			kind, unfinished = itemPosition, capturePosition
			at++
		}
		if len(p.captures) == capturesMax {
			return malformed("too many captures"), at
		}
		p.captures = append(p.captures, unfinished)
		return patternItem{kind: kind, firstOperand: byte(len(p.captures) - 1)}, at
	case ')':
		for i := len(p.captures) - 1; i >= 0; i-- {
			if p.captures[i] == captureUnfinished {
				p.captures[i] = captureText
				return patternItem{kind: itemClose, firstOperand: byte(i)}, at
			}
		}
		return malformed("invalid pattern capture"), at
	case '$':
		if at == len(text) {
			return patternItem{kind: itemEnd}, at
		}
	case '.':
		return patternItem{kind: itemAny}, at
	case '[':
		return setItem(text, at)
	case '%':
		return p.escaped(text, at)
	}
	return patternItem{kind: itemByte, firstOperand: c}, at
}

// escaped reads what follows a %.
func (p *compiledPattern) escaped(text string, at int) (patternItem, int) {
	if at == len(text) {
		return malformed("malformed pattern (ends with '%')"), at
	}
	c := text[at]
	at++
	switch {
	case c == 'b':
		if at+2 > len(text) {
			return malformed("unbalanced pattern"), at
		}
		return patternItem{kind: itemBalanced, firstOperand: text[at], secondOperand: text[at+1]}, at + 2
	case c == 'f':
		if at == len(text) || text[at] != '[' {
			return malformed("missing '[' after '%f' in pattern"), at
		}
		it, at := setItem(text, at+1)
		if it.kind == itemSet {
			it.kind = itemFrontier
		}
		return it, at
	case c >= '0' && c <= '9':
		i := int(c) - '1'
		if i < 0 || i >= len(p.captures) || p.captures[i] == captureUnfinished {
			return malformed("invalid capture index"), at
		}
		return patternItem{kind: itemBackref, firstOperand: byte(i)}, at
	case isClass(c):
		set := new(byteSet)
		set.addClass(c)
		return patternItem{kind: itemSet, charSet: set}, at
	}
	return patternItem{kind: itemByte, firstOperand: c}, at
}

// setItem reads a set, starting after its opening bracket. A ] at the beginning belongs to the set,
// and so does a - at either end.
func setItem(text string, at int) (patternItem, int) {
	set, not := new(byteSet), false
	if at < len(text) && text[at] == '^' {
		not = true
		at++
	}
	end := at
	for end < len(text) && (end == at || text[end] != ']') {
		if text[end] == '%' {
			end++
		}
		end++
	}
	if end >= len(text) {
		return malformed("malformed pattern (missing ']')"), at
	}
	for ; at < end; at++ {
		switch c := text[at]; {
		case c == '%':
			at++
			set.addClass(text[at])
		case at+2 < end && text[at+1] == '-':
			at += 2
			set.addRange(int(c), int(text[at]))
		default:
			set.add(c)
		}
	}
	if not {
		for i := range set {
			set[i] = ^set[i]
		}
	}
	return patternItem{kind: itemSet, charSet: set}, end + 1
}
