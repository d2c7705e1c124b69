// Package glob matches byte strings against the patterns of KEYS, SCAN, PSUBSCRIBE and CONFIG GET.
//
// The syntax is that of Redis: `*` matches any run of bytes, `?` one byte, `[a-z]` and `[^a-z]` one
// byte of a class, `\` escapes the next byte, and any other byte matches itself. The edge cases
// also follow Redis, because users have tested their patterns there:
//
//	[abc      a class that is never closed ends with the pattern
//	[         the empty class matches nothing; [^ matches any byte
//	[z-a]     a range may be written backward
//	[a-]b     the byte after a dash belongs to the range, so this is the unclosed class "a to ], or b"
//	a\        a trailing backslash matches itself
//
// Redis tries every split of the string at every star, which takes exponential time for a pattern
// like a*a*a*a*b. This package backtracks only to the last star, because that star can absorb
// whatever an earlier one could give up. So the work is at most len(pattern) * len(s), and there is
// no recursion.
//
// Bytes are unsigned. Redis compares C's plain chars, so its result for a range that crosses 0x80
// depends on the CPU.
package glob

import "bytes"

// Match reports whether s matches pattern. It allocates nothing.
//
// As in Redis, only the single star matches the empty string; `**` needs a byte.
func Match(pattern, s []byte) bool { return match(pattern, s, false, nil) }

// MatchCounted is Match, and reports its steps to count while it runs, so that count can abort it
// with a panic. A step is one attempt to match a byte of the pattern. The number of steps decides
// whether a request in the log succeeds, so it must never change.
func MatchCounted(pattern, s []byte, count func(steps int)) bool {
	t := stepCounter{chargeSteps: count}
	matches := match(pattern, s, false, &t)
	count(t.pendingSteps)
	return matches
}

// MatchBounded is Match for callers that cannot return an error, such as the delivery of a message.
// It returns false once it has taken far more steps than pattern and s have bytes.
func MatchBounded(pattern, s []byte) bool {
	return match(pattern, s, false, &stepCounter{stepsLeft: boundedSteps + boundedStepsPerByte*int64(len(pattern)+len(s))})
}

// MatchWithin is Match with a budget of steps, and returns how many are left. If that is negative,
// matches is meaningless.
func MatchWithin(pattern, s []byte, steps int64) (matches bool, left int64) {
	t := stepCounter{stepsLeft: steps}
	matches = match(pattern, s, false, &t)
	return matches, t.stepsLeft
}

const (
	boundedSteps        = 1 << 20
	boundedStepsPerByte = 8

	countEvery          = 1 << 16 // steps
	skippedBytesPerStep = 16      // when searching for a single byte
)

// stepCounter accumulates steps. A nil stepCounter counts nothing.
type stepCounter struct {
	pendingSteps int
	chargeSteps  func(int) // if nil, the steps are taken from stepsLeft
	stepsLeft    int64
}

func (c *stepCounter) add(steps int) {
	if c == nil {
		return
	}
	if c.chargeSteps == nil {
		c.stepsLeft -= int64(steps)
	} else if c.pendingSteps += steps; c.pendingSteps > countEvery {
		c.chargeSteps(c.pendingSteps)
		c.pendingSteps = 0
	}
}

// MatchFold is Match without regard to the case of ASCII letters. A byte escaped inside a class is
// compared exactly, as Redis does.
func MatchFold(pattern, s []byte) bool { return match(pattern, s, true, nil) }

// LiteralPrefix returns the bytes that every match of pattern starts with, and whether they are the
// only match. The prefix shares pattern's memory unless an escape had to be removed from it.
func LiteralPrefix(pattern []byte) (prefix []byte, exact bool) {
	shared := true // prefix is still pattern[:i]
	for i := 0; i < len(pattern); i++ {
		b := pattern[i]
		switch b {
		case '*', '?', '[':
			if shared {
				return pattern[:i:i], false
			}
			return prefix, false
		case '\\':
			if i+1 < len(pattern) {
				if shared {
					prefix, shared = append(make([]byte, 0, len(pattern)-1), pattern[:i]...), false
				}
				i++
				b = pattern[i]
			}
		}
		if !shared {
			prefix = append(prefix, b)
		}
	}
	if shared {
		return pattern[:len(pattern):len(pattern)], true
	}
	return prefix, true
}

// starsMax is the number of stars after which Redis gives up and reports no match. A run of stars
// counts once. It bounds the recursion in Redis and the work here.
const starsMax = 1000

func match(pattern, s []byte, fold bool, t *stepCounter) bool {
	if len(s) == 0 {
		return len(pattern) == 0 || (len(pattern) == 1 && pattern[0] == '*')
	}
	var p, i int
	star, mark := -1, 0 // the pattern position after the last star, and where in s it was last tried
	stars := 0
	for i < len(s) {
		if p < len(pattern) && pattern[p] == '*' {
			for p < len(pattern) && pattern[p] == '*' {
				t.add(1)
				p++
			}
			if p == len(pattern) {
				return true
			}
			stars++
			if stars > starsMax {
				return false
			}
			star, mark = p, i
			continue
		}
		if p < len(pattern) {
			next, ok := matchElement(pattern, p, s[i], fold)
			if t.add(next - p); ok {
				p, i = next, i+1
				continue
			}
		}
		if star < 0 || t != nil && t.stepsLeft < 0 {
			return false
		}
		mark++
		// only this byte can end the star
		if b := pattern[star]; !fold && b != '?' && b != '[' && b != '\\' && mark < len(s) && s[mark] != b {
			skipped := bytes.IndexByte(s[mark:], b)
			if skipped < 0 {
				skipped = len(s) - mark
			}
			mark += skipped
			t.add(1 + skipped/skippedBytesPerStep)
		}
		p, i = star, mark
	}
	for p < len(pattern) && pattern[p] == '*' {
		t.add(1)
		p++
	}
	return p == len(pattern)
}

// matchElement matches the element of pattern at p, which is not a star, against one byte, and
// returns the position after the element.
func matchElement(pattern []byte, p int, b byte, fold bool) (next int, ok bool) {
	switch pattern[p] {
	case '?':
		return p + 1, true
	case '[':
		return matchClass(pattern, p+1, b, fold)
	case '\\':
		if p+1 < len(pattern) {
			p++
		}
	}
	return p + 1, pattern[p] == b || (fold && lower(pattern[p]) == lower(b))
}

// matchClass matches b against the class whose first byte is at p, and returns the position after
// its closing bracket.
func matchClass(pattern []byte, p int, b byte, fold bool) (next int, ok bool) {
	negated := p < len(pattern) && pattern[p] == '^'
	if negated {
		p++
	}
	found := false
	for p < len(pattern) && pattern[p] != ']' {
		switch {
		case pattern[p] == '\\' && p+1 < len(pattern):
			p++
			found = found || pattern[p] == b
		case p+2 < len(pattern) && pattern[p+1] == '-':
			found = found || inRange(pattern[p], pattern[p+2], b, fold)
			p += 2
		default:
			found = found || pattern[p] == b || (fold && lower(pattern[p]) == lower(b))
		}
		p++
	}
	if p < len(pattern) {
		p++ // the closing bracket
	}
	return p, found != negated
}

// inRange orders the ends before it folds them, as Redis does: [a-Z] is then the range z to a,
// which is empty.
func inRange(from, to, b byte, fold bool) bool {
	if from > to {
		from, to = to, from
	}
	if fold {
		from = lower(from)
		to = lower(to)
		b = lower(b)
	}
	return from <= b && b <= to
}

func lower(b byte) byte {
	if 'A' <= b && b <= 'Z' {
		return b + ('a' - 'A')
	}
	return b
}
