package geo

import (
	"math"

	"github.com/redoubt-db/redoubt/internal/exact"
)

// Polygon returns the area within at least one vertex. As in Valkey, its edges are straight lines
// in longitude and latitude, and its center is the mean direction of the vertices.
func Polygon(vertices []Point) SearchArea {
	var x, y, z float64
	for _, v := range vertices {
		longitude, latitude := radians(v.Longitude), radians(v.Latitude)
		fromAxis := exact.Cos(latitude)
		x += float64(fromAxis * exact.Cos(longitude))
		y += float64(fromAxis * exact.Sin(longitude))
		z += exact.Sin(latitude)
	}
	fromAxis := math.Sqrt(float64(x*x) + float64(y*y))
	center := Point{degrees(exact.Atan2(y, x)), degrees(exact.Atan2(z, fromAxis))}
	if !center.Valid() { // it has no cell; Valkey finds nothing then
		center.Latitude = clamp(center.Latitude, math.Floor(LatitudeMax))
	}
	return SearchArea{center: center, unit: Meters, vertices: vertices}
}

// VertexCount returns 0 for a circle or a box.
func (a *SearchArea) VertexCount() int { return len(a.vertices) }

// polygonContains counts the edges that cross the point's parallel east of it.
func (a *SearchArea) polygonContains(p Point) bool {
	crossings, previous := 0, a.vertices[len(a.vertices)-1]
	for _, v := range a.vertices {
		if (v.Latitude > p.Latitude) != (previous.Latitude > p.Latitude) {
			east := float64((previous.Longitude-v.Longitude)*(p.Latitude-v.Latitude)) / (previous.Latitude - v.Latitude)
			if p.Longitude < v.Longitude+east {
				crossings++
			}
		}
		previous = v
	}
	return crossings%2 == 1
}

func (a *SearchArea) polygonBounds() (lo, hi Point) {
	lo, hi = a.vertices[0], a.vertices[0]
	for _, v := range a.vertices {
		lo = Point{min(lo.Longitude, v.Longitude), min(lo.Latitude, v.Latitude)}
		hi = Point{max(hi.Longitude, v.Longitude), max(hi.Latitude, v.Latitude)}
	}
	return lo, hi
}

// polygonReach returns the distance to the farthest corner of the bounds.
func (a *SearchArea) polygonReach() float64 {
	lo, hi := a.polygonBounds()
	return max(a.Distance(lo), a.Distance(hi), a.Distance(Point{lo.Longitude, hi.Latitude}), a.Distance(Point{hi.Longitude, lo.Latitude}))
}
