package geo

import "math"

// ApproxMeters is a distance in meters whose last digits differ between machines. It takes a tenth
// of the time of Distance, which a search needs only where these digits matter.
type ApproxMeters float64

const (
	// estimateError bounds the relative error of an estimate. TestEstimates allows a hundredth of
	// it.
	estimateError = 1e-12
	// estimateMax is the largest distance that is estimated. Near the antipode roughDistance loses
	// half of its digits.
	estimateMax = 19_000_000

	// roughErrorMax is larger than any error of roughDistance, both relative and in meters. So a
	// point that is inside or outside by more than that is classified the same way on every
	// machine.
	roughErrorMax = 1e-3
)

// Below reports whether the distance is certainly less than the other one.
func (m ApproxMeters) Below(other ApproxMeters) bool { return m < other*(1-2*estimateError) }

// roughDistance is Distance in the machine's own arithmetic.
func roughDistance(a, b Point) float64 {
	v := math.Sin((radians(b.Longitude) - radians(a.Longitude)) / 2)
	from, to := radians(a.Latitude), radians(b.Latitude)
	u := math.Sin((to - from) / 2)
	return 2 * earthRadius * math.Asin(min(math.Sqrt(u*u+math.Cos(from)*math.Cos(to)*v*v), 1))
}
