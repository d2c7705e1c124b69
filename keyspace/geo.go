package keyspace

import (
	"github.com/redoubt-db/redoubt/keyspace/geo"
	"github.com/redoubt-db/redoubt/mvcc"
)

// Location is a member of a sorted set whose scores are points on the earth.
type Location struct {
	Scored
	At       geo.Point
	Distance float64 // from the centre of the search, in meters
	Found    int     // how many were found before it
}

// Near returns the members of a sorted set in an area, in the order in which Redis finds them. It stops after limit members; 0 means no limit.
// The names alias the collection.
func Near(c mvcc.Collection, area *geo.Area, limit int64) (list []Location) {
	full := func() bool { return limit > 0 && int64(len(list)) >= limit }
	for _, r := range area.Ranges() {
		if full() {
			return list
		}
		from, to := scoresOf(r).Ranks(c)
		left := to - from
		if left == 0 {
			continue
		}
		c.Scores.Ascend(from, func(e *mvcc.Element) bool {
			score := mvcc.MajorScore(e.Major)
			at := geo.At(score)
			if distance, ok := area.Contains(at); ok {
				list = grown(list, Location{Scored{e.Name, score}, at, distance, len(list)})
			}
			left--
			return left > 0 && !full()
		})
	}
	return list
}

// Nearby returns how many members Near has to look at.
func Nearby(c mvcc.Collection, area *geo.Area) (n int) {
	for _, r := range area.Ranges() {
		from, to := scoresOf(r).Ranks(c)
		n += to - from
	}
	return n
}

func scoresOf(r geo.Range) *ScoreRange { return &ScoreRange{Min: r.Min, Max: r.Max, MaxOpen: true} }
