package slot

import (
	"errors"
	"iter"
	"math"
	"math/bits"
	"strconv"
	"strings"
)

// Set is a set of slots. Its text is a list of ranges, such as "0-99,200".
type Set [Count / 64]uint64

// Range returns the slots from first to last.
func Range(first, last int) (s Set) {
	s.AddRange(first, last)
	return s
}

// Has reports whether a slot is in the set.
func (s *Set) Has(n int) bool { return s[n/64]>>(n%64)&1 != 0 }

// HasKey reports whether the slot of a key is in the set.
func (s *Set) HasKey(key []byte) bool { return s.Has(Of(key)) }

// AddRange adds the slots from first to last.
func (s *Set) AddRange(first, last int) {
	for first <= last {
		n := min(64-first%64, last-first+1)
		s[first/64] |= math.MaxUint64 >> (64 - n) << (first % 64)
		first += n
	}
}

// Empty reports whether the set has no slot.
func (s Set) Empty() bool { return s == Set{} }

// Len returns the number of slots.
func (s Set) Len() (n int) {
	for _, word := range &s {
		n += bits.OnesCount64(word)
	}
	return n
}

// With returns the slots that are in either set.
func (s Set) With(o Set) Set {
	for i := range s {
		s[i] |= o[i]
	}
	return s
}

// Without returns the slots that are not in o.
func (s Set) Without(o Set) Set {
	for i := range s {
		s[i] &^= o[i]
	}
	return s
}

// Intersect returns the slots that are in both sets.
func (s Set) Intersect(o Set) Set { return s.Without(s.Without(o)) }

// Lowest returns the n lowest slots, or all if there are fewer.
func (s Set) Lowest(n int) (low Set) {
	for first, last := range s.Ranges() {
		low.AddRange(first, min(last, first+n-1))
		n -= last - first + 1
	}
	return low
}

// Ranges yields the first and the last slot of each range, in order.
func (s Set) Ranges() iter.Seq2[int, int] {
	return func(yield func(int, int) bool) {
		for first := 0; first < Count; {
			last := s.runEnd(first)
			if s.Has(first) && !yield(first, last) {
				return
			}
			first = last + 1
		}
	}
}

// runEnd returns the last of the slots from n on that are all in the set, or all not in it.
func (s *Set) runEnd(n int) int {
	var flip uint64
	if s.Has(n) {
		flip = math.MaxUint64
	}
	for ; n < Count; n += 64 - n%64 {
		if others := (s[n/64] ^ flip) >> (n % 64); others != 0 {
			return n + bits.TrailingZeros64(others) - 1
		}
	}
	return Count - 1
}

func (s Set) String() string {
	var list []string
	for first, last := range s.Ranges() {
		text := strconv.Itoa(first)
		if last > first {
			text += "-" + strconv.Itoa(last)
		}
		list = append(list, text)
	}
	return strings.Join(list, ",")
}

// MarshalText is String.
func (s Set) MarshalText() ([]byte, error) { return []byte(s.String()), nil }

// UnmarshalText parses the format that String returns.
func (s *Set) UnmarshalText(text []byte) error {
	*s = (Set{})
	if len(text) == 0 {
		return nil
	}
	for part := range strings.SplitSeq(string(text), ",") {
		from, to, both := strings.Cut(part, "-")
		if !both {
			to = from
		}
		first, err := strconv.ParseUint(from, 10, 16)
		last, err2 := strconv.ParseUint(to, 10, 16)
		if err != nil || err2 != nil || first > last || last >= Count {
			return errors.New("slots are numbers from 0 to 16383, written as in 0-99,200")
		}
		s.AddRange(int(first), int(last))
	}
	return nil
}
