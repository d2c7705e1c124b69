package keyspace

import (
	"cmp"
	"slices"

	"github.com/redoubt-db/redoubt/internal/geo"
	"github.com/redoubt-db/redoubt/mvcc"
)

// GeoMatch is a member of a sorted set whose scores are points on the earth.
type GeoMatch struct {
	ScoredMember
	Distance        geo.ApproxMeters // from the center of the search
	foundOrder      int              // how many were found before it
	distanceIsExact bool             // Distance is exact and not an estimate
}

// At returns the point.
func (m *GeoMatch) At() geo.Point { return geo.At(m.Score) }

// GeoSearch looks for the members of a sorted set in an area.
type GeoSearch struct {
	Area          *geo.SearchArea
	SortDirection int   // 1: the nearest first; -1: the farthest first; 0: as Redis finds them
	ResultsMax    int64 // maximum number of results; 0 means all
	StopAtCount   bool  // stop as soon as ResultsMax members are found
}

// candidatesSlack is how many candidates a search with a count collects beyond twice that count
// before it drops the worse ones.
const candidatesSlack = 256

// Candidates returns a superset of the result, and the total number of members found in the area.
// The names alias the collection.
func (s *GeoSearch) Candidates(c mvcc.Collection) (list []GeoMatch, found int) {
	full := func() bool { return s.StopAtCount && int64(found) >= s.ResultsMax }
	var last *geo.ApproxMeters // distance of the last of the best ResultsMax members so far
	for _, r := range s.Area.Ranges() {
		from, to := scoresOf(r).Ranks(c)
		left := to - from
		if left == 0 || full() {
			continue
		}
		c.ByScore.Ascend(from, func(e *mvcc.Element) bool {
			score := mvcc.MajorScore(e.OrderKey)
			if distance, ok := s.Area.Contains(geo.At(score)); ok {
				if last == nil || !s.before(*last, distance) {
					list = appendYielding(list, GeoMatch{ScoredMember: ScoredMember{e.Name, score}, Distance: distance, foundOrder: found})
				}
				found++
			}
			if s.ResultsMax > 0 && int64(len(list)-candidatesSlack)/2 > s.ResultsMax {
				list = s.Best(list)
				last = new(list[len(list)-1].Distance)
			}
			left--
			return left > 0 && !full()
		})
	}
	return list, found
}

// Best sorts candidates by their exact distances, and returns the first ResultsMax of them.
func (s *GeoSearch) Best(list []GeoMatch) []GeoMatch {
	if s.SortDirection != 0 {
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
	if s.ResultsMax > 0 && s.ResultsMax < int64(len(list)) {
		return list[:s.ResultsMax]
	}
	return list
}

// before reports whether a certainly sorts before b.
func (s *GeoSearch) before(a, b geo.ApproxMeters) bool {
	if s.SortDirection < 0 {
		return b.Below(a)
	}
	return a.Below(b)
}

func (s *GeoSearch) sort(list []GeoMatch) {
	slices.SortFunc(list, func(a, b GeoMatch) int {
		return cmp.Or(s.SortDirection*cmp.Compare(a.Distance, b.Distance), a.foundOrder-b.foundOrder)
	})
}

// sortExactly sorts members whose estimates are too close to decide their order.
func (s *GeoSearch) sortExactly(list []GeoMatch) {
	for i := range list {
		s.Measure(&list[i])
	}
	s.sort(list)
}

// Measure returns the exact distance of a member in meters, which replaces its estimate.
func (s *GeoSearch) Measure(l *GeoMatch) float64 {
	if !l.distanceIsExact {
		l.Distance, l.distanceIsExact = geo.ApproxMeters(s.Area.Distance(l.At())), true
	}
	return float64(l.Distance)
}

// verticesPerVisit is how many edges of a polygon are tested in the time of a visit to a member.
const verticesPerVisit = 16

// Nearby returns how many members a search has to look at. With a large polygon, each counts
// several times.
func Nearby(c mvcc.Collection, area *geo.SearchArea) (n int) {
	for _, r := range area.Ranges() {
		from, to := scoresOf(r).Ranks(c)
		n += to - from
	}
	return n * (1 + area.VertexCount()/verticesPerVisit)
}

func scoresOf(r geo.ScoreRange) *ScoreRange {
	return &ScoreRange{Min: r.Min, Max: r.Max, MaxExclusive: true}
}
