package keyspace

import (
	"bytes"
	"sort"

	"github.com/redoubt-db/redoubt/mvcc"
)

// ScoreRange is the range of scores from Min to Max. An open end is not included.
type ScoreRange struct {
	Min, Max                   float64
	MinExclusive, MaxExclusive bool
}

// Ranks returns the ranks of the members whose scores are in the range: from up to, but not
// including, to. They are equal if there are none.
func (r *ScoreRange) Ranks(c mvcc.Collection) (from, to int) {
	from, _ = c.ByScore.Rank(limitMajor(r.Min, r.MinExclusive), nil)
	to, _ = c.ByScore.Rank(limitMajor(r.Max, !r.MaxExclusive), nil)
	return from, max(from, to)
}

// limitMajor returns the smallest major whose score is not below limit, or, if after is true, the
// smallest whose score is above it. -0 equals 0, but has the lower major.
func limitMajor(limit float64, after bool) uint64 {
	switch {
	case limit == 0 && after:
		return mvcc.ScoreMajor(0) + 1
	case limit == 0:
		return mvcc.ScoreMajor(0) - 1 // the major of -0
	case after:
		return mvcc.ScoreMajor(limit) + 1
	}
	return mvcc.ScoreMajor(limit)
}

// LexBound is an end of a range of names: a name, or an end that is before or after all names.
type LexBound struct {
	Name                []byte
	Exclusive           bool // without Name itself
	BeforeAll, AfterAll bool // before all names; after all names
}

// compare returns whether a name is before the limit, equal to it, or after it.
func (l *LexBound) compare(name []byte) int {
	switch {
	case l.BeforeAll:
		return 1
	case l.AfterAll:
		return -1
	}
	return bytes.Compare(name, l.Name)
}

// LexRange is the names between two limits.
type LexRange struct{ Min, Max LexBound }

func (r *LexRange) aboveMin(name []byte) bool {
	c := r.Min.compare(name)
	return c > 0 || c == 0 && !r.Min.Exclusive
}

func (r *LexRange) beyondMax(name []byte) bool {
	c := r.Max.compare(name)
	return c > 0 || c == 0 && r.Max.Exclusive
}

// lexWalkMax is the size up to which a range of names is found by a linear scan, if the scores
// differ.
const lexWalkMax = 128

// Ranks returns the ranks of the members whose names are in the range, like ScoreRange. That is
// well defined only if all members have the same score. Otherwise, and if there are few members, it
// returns what Redis finds when it goes forward or in reverse.
func (r *LexRange) Ranks(c mvcc.Collection, reverse bool) (from, to int) {
	n := c.ByScore.Len()
	first, some := c.ByScore.At(0)
	last, _ := c.ByScore.At(n - 1)
	switch {
	case !some || r.Min.AfterAll || r.Max.BeforeAll:
		return 0, 0
	case first.OrderKey == last.OrderKey:
		from, to = 0, n
		if !r.Min.BeforeAll {
			from = rankOfName(c.ByScore, first.OrderKey, r.Min.Name, r.Min.Exclusive)
		}
		if !r.Max.AfterAll {
			to = rankOfName(c.ByScore, first.OrderKey, r.Max.Name, !r.Max.Exclusive)
		}
		return from, max(from, to)
	case !r.aboveMin(last.Name) || r.beyondMax(first.Name):
		return 0, 0
	case n <= lexWalkMax:
		return r.walk(c.ByScore, n, reverse)
	}
	at := func(i int) []byte {
		e, _ := c.ByScore.At(i)
		return e.Name
	}
	from = sort.Search(n, func(i int) bool { return r.aboveMin(at(i)) })
	to = sort.Search(n, func(i int) bool { return r.beyondMax(at(i)) })
	return from, max(from, to)
}

// rankOfName returns the rank at which a name is or would be. If after is true, it returns the rank
// that follows the name.
func rankOfName(t mvcc.ElementTree, major uint64, name []byte, after bool) int {
	rank, exists := t.Rank(major, name)
	if exists && after {
		rank++
	}
	return rank
}

// walk goes in the given direction. It finds the first name that is not before the range, and the
// members from there up to one that is after the range.
func (r *LexRange) walk(t mvcc.ElementTree, n int, reverse bool) (from, to int) {
	if reverse {
		to = n
		t.Descend(n-1, func(e *mvcc.Element) bool {
			if !r.beyondMax(e.Name) {
				return false
			}
			to--
			return true
		})
		from = to
		t.Descend(to-1, func(e *mvcc.Element) bool {
			if !r.aboveMin(e.Name) {
				return false
			}
			from--
			return true
		})
		return from, to
	}
	t.Ascend(0, func(e *mvcc.Element) bool {
		if r.aboveMin(e.Name) {
			return false
		}
		from++
		return true
	})
	to = from
	t.Ascend(from, func(e *mvcc.Element) bool {
		if r.beyondMax(e.Name) {
			return false
		}
		to++
		return true
	})
	return from, to
}

// Limit reduces the ranks from..to to count members, or keeps all if count is negative, after
// skipping offset members. If reverse is true, it counts from the end. A negative offset leaves
// none.
func Limit(from, to int, reverse bool, offset, count int64) (int, int) {
	n := int64(to - from)
	if offset < 0 || offset >= n {
		return from, from
	}
	n -= offset
	if count >= 0 {
		n = min(n, count)
	}
	if reverse {
		to -= int(offset)
		return to - int(n), to
	}
	from += int(offset)
	return from, from + int(n)
}
