// Package geo is the arithmetic of Redis' GEO commands: points on the earth as scores of sorted
// sets, distances, and the score ranges that cover an area. Scores, distances and orders equal
// those of Redis to the last digit, and are the same on every machine, because all of them can be
// stored. The package knows nothing of sorted sets or the protocol.
package geo

import (
	"math"

	"github.com/redoubt-db/redoubt/internal/exact"
)

const (
	// LongitudeMax and LatitudeMax bound valid points on both sides of 0. They are the limits of
	// the Web Mercator projection, which leaves out the poles.
	LongitudeMax = 180.0
	LatitudeMax  = 85.05112878

	stepsMax    = 26 // halvings of each axis, which make 52 bits of a score
	earthRadius = 6372797.560856
	geohashLen  = 11
)

// Point is a location on the earth, in degrees.
type Point struct{ Longitude, Latitude float64 }

// Valid reports whether the point is within the bounds.
func (p Point) Valid() bool {
	return p.Longitude >= -LongitudeMax && p.Longitude <= LongitudeMax && p.Latitude >= -LatitudeMax && p.Latitude <= LatitudeMax
}

// Score returns the score of a valid point: that of the cell it lies in, 0.6 m wide at the equator
// and 0.3 m high. On the highest longitude or latitude it has two bits more than elsewhere, as in
// Redis.
func (p Point) Score() uint64 { return world().cell(p, stepsMax).hashBits }

// At returns the center of the cell with that score. It accepts any score.
func At(score float64) Point {
	lo, hi := world().corners(geohashCell{hashBits: unsigned(score), precisionSteps: stepsMax})
	return Point{
		Longitude: clamp((lo.Longitude+hi.Longitude)/2, LongitudeMax),
		Latitude:  clamp((lo.Latitude+hi.Latitude)/2, LatitudeMax),
	}
}

func clamp(x, limit float64) float64 { return max(min(x, limit), -limit) }

// unsigned converts a score as Redis does on the usual CPUs. This matters for scores that no point
// has: they wrap modulo 2^64, and those that are too large become 0 or 2^63.
func unsigned(x float64) uint64 {
	const half = 1 << 63
	signed := func(x float64) uint64 {
		if x >= -half && x < half {
			return uint64(int64(x))
		}
		return half
	}
	if x >= half {
		return signed(x-half) ^ half
	}
	return signed(x)
}

// Geohash returns the point in the alphabet of geohash.org. The last of its eleven characters is
// always 0, because there are not enough bits.
func (p Point) Geohash() string {
	const alphabet = "0123456789bcdefghjkmnpqrstuvwxyz"
	bits := mapExtent{180, 90}.cell(p, stepsMax).hashBits
	text := [geohashLen]byte{geohashLen - 1: '0'}
	for i := range geohashLen - 1 {
		text[i] = alphabet[bits>>(2*stepsMax-5*(i+1))&31]
	}
	return string(text[:])
}

// Distance returns the great-circle distance from a to b in meters, treating the earth as a sphere.
func Distance(a, b Point) float64 {
	v := exact.Sin((radians(b.Longitude) - radians(a.Longitude)) / 2)
	if v == 0 {
		return latitudeDistance(a, b)
	}
	from, to := radians(a.Latitude), radians(b.Latitude)
	u := exact.Sin((to - from) / 2)
	h := float64(u*u) + float64(exact.Cos(from)*exact.Cos(to)*v*v)
	return 2 * earthRadius * exact.Asin(math.Sqrt(h))
}

// latitudeDistance returns the distance between the latitudes of a and b.
func latitudeDistance(a, b Point) float64 {
	return earthRadius * math.Abs(radians(b.Latitude)-radians(a.Latitude))
}

// perDegree is π/180, rounded as Redis rounds it: from the nearest double to π.
const perDegree = float64(float64(math.Pi) / 180)

func radians(degrees float64) float64 { return float64(degrees * perDegree) }

func degrees(radians float64) float64 { return radians / perDegree }
