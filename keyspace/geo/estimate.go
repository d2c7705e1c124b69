package geo

import "math"

// Estimate is a distance in meters whose last digits differ between machines. It takes a tenth of the time of Distance, which a search
// needs only where these digits matter.
type Estimate float64

const (
	// estimateError bounds the error of an estimate, as a part of the distance. TestEstimates allows a hundredth of it.
	estimateError = 1e-12
	// estimateMax is where estimates end. Near the other side of the earth roughDistance loses half of its digits.
	estimateMax = 19_000_000

	// roughly is larger than any error of roughDistance, both as a part of the distance and in meters. So a point that is inside or outside by
	// more than that is so on every machine.
	roughly = 1e-3
)

// Below reports whether the distance is surely less than the other one.
func (e Estimate) Below(other Estimate) bool { return e < other*(1-2*estimateError) }

// roughDistance is Distance in the machine's own arithmetic.
func roughDistance(a, b Point) float64 {
	v := math.Sin((radians(b.Longitude) - radians(a.Longitude)) / 2)
	from, to := radians(a.Latitude), radians(b.Latitude)
	u := math.Sin((to - from) / 2)
	return 2 * earthRadius * math.Asin(min(math.Sqrt(u*u+math.Cos(from)*math.Cos(to)*v*v), 1))
}
