package geo

import (
	"math"

	"github.com/redoubt-db/redoubt/internal/exact"
)

// SearchArea is the region that GEOSEARCH searches: a circle, a polygon, or a box whose sides go
// north and east.
type SearchArea struct {
	center        Point
	unit          LengthUnit
	isBox         bool
	radius        float64 // of a circle, in units
	width, height float64 // of a box, in units
	vertices      []Point // of a polygon
}

// Circle returns a circular area around a point.
func Circle(center Point, radius float64, unit LengthUnit) SearchArea {
	return SearchArea{center: center, unit: unit, radius: radius}
}

// Box returns a rectangular area centered on a point.
func Box(center Point, width, height float64, unit LengthUnit) SearchArea {
	return SearchArea{center: center, unit: unit, isBox: true, width: width, height: height}
}

// Unit returns the unit in which the lengths of the area are given, and in which distances are
// reported.
func (a *SearchArea) Unit() LengthUnit { return a.unit }

// Contains reports whether a point is in the area, and if so estimates its distance from the
// center. Only the estimate differs between machines.
func (a *SearchArea) Contains(p Point) (ApproxMeters, bool) {
	if a.vertices != nil {
		if !a.polygonContains(p) {
			return 0, false
		}
		return a.estimate(p), true
	}
	if !a.isBox {
		limit, rough := a.radius*float64(a.unit), roughDistance(a.center, p)
		if rough > limit*(1+roughErrorMax)+roughErrorMax {
			return 0, false
		}
		if rough < estimateMax && ApproxMeters(rough).Below(ApproxMeters(limit)) {
			return ApproxMeters(rough), true
		}
		distance := a.Distance(p)
		return ApproxMeters(distance), distance <= limit
	}
	if latitudeDistance(p, a.center) > a.height*float64(a.unit)/2 {
		return 0, false
	}
	middle, limit := Point{a.center.Longitude, p.Latitude}, a.width*float64(a.unit)/2
	if rough := roughDistance(p, middle); rough > limit*(1+roughErrorMax)+roughErrorMax ||
		rough >= limit*(1-roughErrorMax)-roughErrorMax && Distance(p, middle) > limit {
		return 0, false
	}
	return a.estimate(p), true
}

func (a *SearchArea) estimate(p Point) ApproxMeters {
	if rough := roughDistance(a.center, p); rough < estimateMax {
		return ApproxMeters(rough)
	}
	return ApproxMeters(a.Distance(p))
}

// Distance returns how far a point is from the center, in meters.
func (a *SearchArea) Distance(p Point) float64 { return Distance(a.center, p) }

// DisplayDistance returns a number of units that AppendDistance formats exactly like the true
// distance of p. e is the estimate from Contains.
func (a *SearchArea) DisplayDistance(p Point, e ApproxMeters) float64 {
	units := a.unit.Of(float64(e))
	if rounded(units*(1-estimateError)) == rounded(units*(1+estimateError)) && e < estimateMax {
		return units
	}
	return a.unit.Of(a.Distance(p))
}

// bounds returns the corners of the area as Redis estimates them. The longitudes are those at the
// side nearer to the pole, where degrees are shorter.
func (a *SearchArea) bounds() (lo, hi Point) {
	if a.vertices != nil {
		return a.polygonBounds()
	}
	height, width := float64(a.unit)*a.radius, float64(a.unit)*a.radius
	if a.isBox {
		height, width = float64(a.unit)*(a.height/2), float64(a.unit)*(a.width/2)
	}
	north := degrees(height / earthRadius)
	edgeLatitude := a.center.Latitude + north
	if a.center.Latitude < 0 {
		edgeLatitude = a.center.Latitude - north
	}
	around := math.Mod(radians(edgeLatitude), 2*math.Pi) // an area may be wider than the earth
	east := degrees(width / earthRadius / exact.Cos(around))
	return Point{a.center.Longitude - east, a.center.Latitude - north}, Point{a.center.Longitude + east, a.center.Latitude + north}
}

// reach returns the distance from the center to the farthest point, in meters.
func (a *SearchArea) reach() float64 {
	if a.vertices != nil {
		return a.polygonReach()
	}
	if !a.isBox {
		return a.radius * float64(a.unit)
	}
	return math.Sqrt(float64(a.width/2*(a.width/2))+float64(a.height/2*(a.height/2))) * float64(a.unit)
}

// steps returns how often to halve the map, so that the center's cell and its eight neighbors cover
// most areas of this reach at this latitude.
func steps(reach, latitude float64) int {
	const mapReach = 20037726.37 // half the width of the map, in meters
	if reach == 0 {
		return stepsMax
	}
	n := -1
	for ; reach < mapReach; reach *= 2 {
		n++
	}
	switch latitude = math.Abs(latitude); { // cells are narrower toward the poles
	case latitude > 80:
		n -= 2
	case latitude > 66:
		n--
	}
	return max(min(n, stepsMax), 1)
}

// ScoreRange is the scores from Min on up to but not including Max.
type ScoreRange struct{ Min, Max float64 }

// Ranges returns the score ranges that contain the points of the area, in the order in which Redis
// searches them: the center's cell, then those of the eight neighbors into which the area reaches.
// The ranges also hold points outside the area, which Contains filters out. In an area as wide as
// the earth a range may occur twice, and Redis then finds its points twice.
func (a *SearchArea) Ranges() []ScoreRange {
	lo, hi := a.bounds()
	n := steps(a.reach(), a.center.Latitude)
	middle := world().cell(a.center, n)
	if n > 1 && !middle.covers(lo, hi) {
		n--
		middle = world().cell(a.center, n)
	}
	from, to := world().corners(middle)
	if n < 2 { // the whole map
		from, to = lo, hi
	}
	var ranges []ScoreRange
	last := geohashCell{}
	for i, d := range [...][2]int{{0, 0}, {0, 1}, {0, -1}, {1, 0}, {-1, 0}, {1, 1}, {-1, 1}, {1, -1}, {-1, -1}} {
		east, north := d[0], d[1]
		if north < 0 && from.Latitude < lo.Latitude || north > 0 && to.Latitude > hi.Latitude ||
			east < 0 && from.Longitude < lo.Longitude || east > 0 && to.Longitude > hi.Longitude {
			continue
		}
		c := middle.neighbor(east, north)
		if c == last {
			continue
		}
		ranges = append(ranges, c.scores())
		if i > 0 { // Redis does not compare with the center's cell
			last = c
		}
	}
	return ranges
}

// covers reports whether the cell and its neighbours reach as far as the bounds.
func (c geohashCell) covers(lo, hi Point) bool {
	m := world()
	_, north := m.corners(c.neighbor(0, 1))
	south, _ := m.corners(c.neighbor(0, -1))
	_, east := m.corners(c.neighbor(1, 0))
	west, _ := m.corners(c.neighbor(-1, 0))
	return north.Latitude >= hi.Latitude && south.Latitude <= lo.Latitude && east.Longitude >= hi.Longitude &&
		west.Longitude <= lo.Longitude
}
