package geo

import (
	"math"

	"github.com/redoubt-db/redoubt/internal/exact"
)

// Area is the region that GEOSEARCH searches: a circle, or a box whose sides go north and east.
type Area struct {
	center        Point
	unit          Unit
	box           bool
	radius        float64 // of a circle, in units
	width, height float64 // of a box, in units
}

// Circle returns the area around a point.
func Circle(center Point, radius float64, unit Unit) Area {
	return Area{center: center, unit: unit, radius: radius}
}

// Box returns the area with a point in its middle.
func Box(center Point, width, height float64, unit Unit) Area {
	return Area{center: center, unit: unit, box: true, width: width, height: height}
}

// Unit returns the unit in which the lengths of the area are given, and in which distances are reported.
func (a *Area) Unit() Unit { return a.unit }

// Contains reports whether a point is in the area, and if so about how far it is from the middle. Only the estimate differs between machines.
func (a *Area) Contains(p Point) (Estimate, bool) {
	if !a.box {
		most, rough := a.radius*float64(a.unit), roughDistance(a.center, p)
		if rough > most*(1+roughly)+roughly {
			return 0, false
		}
		if rough < estimateMax && Estimate(rough).Below(Estimate(most)) {
			return Estimate(rough), true
		}
		distance := a.Distance(p)
		return Estimate(distance), distance <= most
	}
	if northward(p, a.center) > a.height*float64(a.unit)/2 {
		return 0, false
	}
	middle, most := Point{a.center.Longitude, p.Latitude}, a.width*float64(a.unit)/2
	if rough := roughDistance(p, middle); rough > most*(1+roughly)+roughly || rough >= most*(1-roughly)-roughly && Distance(p, middle) > most {
		return 0, false
	}
	if rough := roughDistance(a.center, p); rough < estimateMax {
		return Estimate(rough), true
	}
	return Estimate(a.Distance(p)), true
}

// Distance returns how far a point is from the middle, in meters.
func (a *Area) Distance(p Point) float64 { return Distance(a.center, p) }

// Shown returns a number of units that AppendDistance writes as it would the distance of p. e is the estimate of Contains.
func (a *Area) Shown(p Point, e Estimate) float64 {
	units := a.unit.Of(float64(e))
	if rounded(units*(1-estimateError)) == rounded(units*(1+estimateError)) && e < estimateMax {
		return units
	}
	return a.unit.Of(a.Distance(p))
}

// bounds returns the corners of the area as Redis estimates them. The longitudes are those at the side nearer to the pole, where degrees are shorter.
func (a *Area) bounds() (least, most Point) {
	height, width := float64(a.unit)*a.radius, float64(a.unit)*a.radius
	if a.box {
		height, width = float64(a.unit)*(a.height/2), float64(a.unit)*(a.width/2)
	}
	north := degrees(height / earthRadius)
	side := a.center.Latitude + north
	if a.center.Latitude < 0 {
		side = a.center.Latitude - north
	}
	around := math.Mod(radians(side), 2*math.Pi) // an area may be wider than the earth
	east := degrees(width / earthRadius / exact.Cos(around))
	return Point{a.center.Longitude - east, a.center.Latitude - north}, Point{a.center.Longitude + east, a.center.Latitude + north}
}

// reach returns the distance from the middle to the farthest point, in meters.
func (a *Area) reach() float64 {
	if !a.box {
		return a.radius * float64(a.unit)
	}
	return math.Sqrt(float64(a.width/2*(a.width/2))+float64(a.height/2*(a.height/2))) * float64(a.unit)
}

// steps returns how often to halve the map, so that the field of the middle and its eight neighbours cover most areas of this reach at this latitude.
func steps(reach, latitude float64) int {
	const mapReach = 20037726.37 // half the width of the map, in meters
	if reach == 0 {
		return stepsMax
	}
	n := -1
	for ; reach < mapReach; reach *= 2 {
		n++
	}
	switch latitude = math.Abs(latitude); { // towards the poles a field is less wide
	case latitude > 80:
		n -= 2
	case latitude > 66:
		n--
	}
	return max(min(n, stepsMax), 1)
}

// Range is the scores from Min on up to but not including Max.
type Range struct{ Min, Max float64 }

// Ranges returns the scores among which the points of the area lie, in the order in which Redis looks: the field of its middle, then those of the
// eight neighbours into which the area reaches. They also hold points outside of the area; Contains tells. In an area as wide as the earth a range
// may come twice, and then Redis finds its points twice.
func (a *Area) Ranges() []Range {
	least, most := a.bounds()
	n := steps(a.reach(), a.center.Latitude)
	middle := world().cell(a.center, n)
	if n > 1 && !middle.covers(least, most) {
		n--
		middle = world().cell(a.center, n)
	}
	from, to := world().corners(middle)
	if n < 2 { // all there is
		from, to = least, most
	}
	var ranges []Range
	last := cell{}
	for i, d := range [...][2]int{{0, 0}, {0, 1}, {0, -1}, {1, 0}, {-1, 0}, {1, 1}, {-1, 1}, {1, -1}, {-1, -1}} {
		east, north := d[0], d[1]
		if north < 0 && from.Latitude < least.Latitude || north > 0 && to.Latitude > most.Latitude ||
			east < 0 && from.Longitude < least.Longitude || east > 0 && to.Longitude > most.Longitude {
			continue
		}
		c := middle.moved(east, north)
		if c == last {
			continue
		}
		ranges = append(ranges, c.scores())
		if i > 0 { // Redis does not compare with the middle
			last = c
		}
	}
	return ranges
}

// covers reports whether the cell and its neighbours reach as far as the bounds.
func (c cell) covers(least, most Point) bool {
	m := world()
	_, north := m.corners(c.moved(0, 1))
	south, _ := m.corners(c.moved(0, -1))
	_, east := m.corners(c.moved(1, 0))
	west, _ := m.corners(c.moved(-1, 0))
	return north.Latitude >= most.Latitude && south.Latitude <= least.Latitude && east.Longitude >= most.Longitude && west.Longitude <= least.Longitude
}
