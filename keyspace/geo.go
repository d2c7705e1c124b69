package keyspace

import (
	"cmp"
	"slices"

	"github.com/redoubt-db/redoubt/keyspace/geo"
	"github.com/redoubt-db/redoubt/mvcc"
)

// Location is a member of a sorted set whose scores are points on the earth.
type Location struct {
	Scored
	Distance   geo.Estimate // from the center of the search
	foundOrder int          // how many were found before it
	exact      bool         // Distance is exact and not an estimate
}

// At returns the point.
func (l *Location) At() geo.Point { return geo.At(l.Score) }

// Search looks for the members of a sorted set in an area.
type Search struct {
	Area  *geo.Area
	Order int   // 1: the nearest first; -1: the farthest first; 0: as Redis finds them
	Count int64 // maximum number of results; 0 means all
	Any   bool  // stop as soon as Count members are found
}

// candidatesSlack is how many candidates a search with a count collects beyond twice that count
// before it drops the worse ones.
const candidatesSlack = 256

// Candidates returns a superset of the result, and the total number of members found in the area.
// The names alias the collection.
func (s *Search) Candidates(c mvcc.Collection) (list []Location, found int) {
	full := func() bool { return s.Any && int64(found) >= s.Count }
	var last *geo.Estimate // distance of the last of the best Count members so far
	for _, r := range s.Area.Ranges() {
		from, to := scoresOf(r).Ranks(c)
		left := to - from
		if left == 0 || full() {
			continue
		}
		c.Scores.Ascend(from, func(e *mvcc.Element) bool {
			score := mvcc.MajorScore(e.Major)
			if distance, ok := s.Area.Contains(geo.At(score)); ok {
				if last == nil || !s.before(*last, distance) {
					list = appendYielding(list, Location{Scored: Scored{e.Name, score}, Distance: distance, foundOrder: found})
				}
				found++
			}
			if s.Count > 0 && int64(len(list)-candidatesSlack)/2 > s.Count {
				list = s.Best(list)
				last = new(list[len(list)-1].Distance)
			}
			left--
			return left > 0 && !full()
		})
	}
	return list, found
}

// Best sorts candidates by their exact distances, and returns the first Count of them.
func (s *Search) Best(list []Location) []Location {
	if s.Order != 0 {
		s.sort(list)
		for from, to := 0, 1; from < len(list); from, to = to, to+1 {
			for to < len(list) && !s.before(list[to-1].Distance, list[to].Distance) {
				to++
			}
			if to-from > 1 {
				s.sortExactly(list[from:to])
			}
		}
	}
	if s.Count > 0 && s.Count < int64(len(list)) {
		return list[:s.Count]
	}
	return list
}

// before reports whether a certainly sorts before b.
func (s *Search) before(a, b geo.Estimate) bool {
	if s.Order < 0 {
		return b.Below(a)
	}
	return a.Below(b)
}

func (s *Search) sort(list []Location) {
	slices.SortFunc(list, func(a, b Location) int {
		return cmp.Or(s.Order*cmp.Compare(a.Distance, b.Distance), a.foundOrder-b.foundOrder)
	})
}

// sortExactly sorts members whose estimates are too close to decide their order.
func (s *Search) sortExactly(list []Location) {
	for i := range list {
		s.Measure(&list[i])
	}
	s.sort(list)
}

// Measure returns the exact distance of a member in meters, which replaces its estimate.
func (s *Search) Measure(l *Location) float64 {
	if !l.exact {
		l.Distance, l.exact = geo.Estimate(s.Area.Distance(l.At())), true
	}
	return float64(l.Distance)
}

// Nearby returns how many members a search has to look at.
func Nearby(c mvcc.Collection, area *geo.Area) (n int) {
	for _, r := range area.Ranges() {
		from, to := scoresOf(r).Ranks(c)
		n += to - from
	}
	return n
}

func scoresOf(r geo.Range) *ScoreRange { return &ScoreRange{Min: r.Min, Max: r.Max, MaxOpen: true} }
