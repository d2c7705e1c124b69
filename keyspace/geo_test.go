package keyspace

import (
	"cmp"
	"fmt"
	"slices"
	"testing"

	"github.com/redoubt-db/redoubt/internal/geo"
)

// slowSearch measures each member exactly, and sorts them all.
func slowSearch(s *GeoSearch, members []ScoredMember, radius float64) (list []ScoredMember, found int) {
	distance := map[string]float64{}
	for _, r := range s.Area.Ranges() {
		for _, m := range members {
			if m.Score < r.Min || m.Score >= r.Max || s.StopAtCount && int64(len(list)) == s.ResultsMax {
				continue
			}
			if d := s.Area.Distance(geo.At(m.Score)); d <= radius {
				list, distance[string(m.Name)] = append(list, m), d
			}
		}
	}
	slices.SortStableFunc(list, func(a, b ScoredMember) int {
		return s.SortDirection * cmp.Compare(distance[string(a.Name)], distance[string(b.Name)])
	})
	if found = len(list); s.ResultsMax > 0 {
		list = list[:min(s.ResultsMax, int64(found))]
	}
	return list, found
}

// TestSearchModel: estimates and dropped candidates do not change a result. The points lie on a
// grid around the middle, so that many distances are equal, or differ in their last digits only.
func TestSearchModel(t *testing.T) {
	r := newRig(t, 4)
	for round := range int64(100) {
		middle := geo.Point{Longitude: r.rand.Float64()*300 - 150, Latitude: r.rand.Float64()*140 - 70}.Score()
		center := geo.At(float64(middle))
		var members []ScoredMember
		for i := range 1500 {
			const cells = 1 << 26
			east, north := float64(r.rand.IntN(41)-20), float64(r.rand.IntN(41)-20)
			p := geo.Point{Longitude: center.Longitude + east*2*geo.LongitudeMax/cells, Latitude: center.Latitude +
				north*2*geo.LatitudeMax/cells}
			members = append(members, ScoredMember{fmt.Append(nil, i), float64(p.Score())})
		}
		slices.SortFunc(members, compareScored)
		radius := 2 * geo.Distance(center, geo.At(members[r.rand.IntN(len(members))].Score)) / float64(1+r.rand.IntN(2))
		area := geo.Circle(center, radius, geo.Meters)
		s := &GeoSearch{Area: &area, SortDirection: r.rand.IntN(2)*2 - 1, ResultsMax: []int64{0, 1, 7, 200}[r.rand.IntN(4)]}
		if s.StopAtCount = s.ResultsMax > 0 && r.rand.IntN(4) == 0; (s.StopAtCount || s.ResultsMax == 0) && r.rand.IntN(3) == 0 {
			s.SortDirection = 0
		}
		want, wantFound := slowSearch(s, members, radius)
		r.apply(1000+round, func(tx *Tx) {
			tx.StoreZSet([]byte("z"), slices.Clone(members), "")
			z, _ := tx.ZSet([]byte("z"))
			list, found := s.Candidates(z.Collection())
			if s.ResultsMax > 0 && int64(len(list)) > 2*s.ResultsMax+2*candidatesSlack {
				t.Errorf("%+v keeps %d candidates", s, len(list))
			}
			for i := range list {
				if !list[i].distanceIsExact { // as on another machine
					list[i].Distance *= geo.ApproxMeters(1 + (r.rand.Float64()-0.5)*1e-12)
				}
			}
			got := s.Best(list)
			if found != wantFound || !slices.EqualFunc(got, want, func(a GeoMatch, b ScoredMember) bool {
				return string(a.Name) == string(b.Name)
			}) {
				t.Errorf("round %d, %+v: %d of %d, want %d of %d, or another order", round, s, len(got), found, len(want), wantFound)
			}
		})
	}
}
