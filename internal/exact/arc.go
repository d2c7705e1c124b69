package exact

import "math"

// Asin returns the angle between -π/2 and π/2 whose sine is x.
func Asin(x float64) float64 {
	switch size := math.Abs(x); {
	case size < tiny:
		return x
	case size <= 1:
		return math.Copysign(angle(doubleDouble{size, 0}, otherLeg(size)).hi, x)
	}
	return math.NaN()
}

// Acos returns the angle between 0 and π whose cosine is x.
func Acos(x float64) float64 {
	if math.Abs(x) <= 1 {
		return upperAngle(otherLeg(x), doubleDouble{x, 0}).hi
	}
	return math.NaN()
}

// Atan returns the angle between -π/2 and π/2 whose tangent is x.
func Atan(x float64) float64 { return Atan2(x, 1) }

// Atan2 returns the angle of the point (x, y), between -π and π.
func Atan2(y, x float64) float64 {
	if x == 0 || y == 0 || math.IsInf(x, 0) || math.IsInf(y, 0) || math.IsNaN(x) || math.IsNaN(y) {
		return math.Atan2(y, x) // multiples of π/4
	}
	wide, tall := math.Ilogb(x), math.Ilogb(y)
	if tall-wide < -60 && x > 0 {
		return y / x
	}
	across := doubleDouble{math.Ldexp(x, -max(wide, tall)), 0}
	up := doubleDouble{math.Ldexp(math.Abs(y), -max(wide, tall)), 0}
	return math.Copysign(upperAngle(up, across).hi, y)
}

// otherLeg returns √(1-x²): one leg of a right triangle whose hypotenuse is 1 and whose other leg
// is x.
func otherLeg(x float64) doubleDouble {
	return sumOf(1, -x).times(sumOf(1, x)).sqrt()
}

// upperAngle returns the angle of a point in the upper half-plane.
func upperAngle(y, x doubleDouble) doubleDouble {
	if x.hi >= 0 {
		return angle(y, x)
	}
	return doubleDouble{0x1.921fb54442d18p+1, 0x1.1a62633145c07p-53}.plus(angle(y, x.negative()).negative())
}

// angle returns the angle of a point in the first quadrant. An initial guess is within half a
// degree. The point is rotated back by the guess, and the arc tangent series gives the small
// remaining angle.
func angle(y, x doubleDouble) doubleDouble {
	if y.hi > x.hi {
		return doubleDouble{0x1.921fb54442d18p+0, 0x1.1a62633145c07p-54}.plus(angle(x, y).negative())
	}
	slope := y.hi / x.hi
	guess := slope / (1 + float64(0.28*float64(slope*slope)))
	sin, cos := sineNear0(doubleDouble{guess, 0}), cosineNear0(doubleDouble{guess, 0})
	t := y.times(cos).plus(x.times(sin).negative()).div(x.times(cos).plus(y.times(sin)))
	v := series(t.times(t).negative(), oddReciprocals[:7], nil)
	return doubleDouble{guess, 0}.plus(t.plus(t.times(v)))
}

// oddReciprocals are 1/3, 1/5, 1/7 and so on.
var oddReciprocals = [...]doubleDouble{
	{0x1.5555555555555p-2, 0x1.5555555555555p-56},
	{0x1.999999999999ap-3, -0x1.999999999999ap-57},
	{0x1.2492492492492p-3, 0x1.2492492492492p-57},
	{0x1.c71c71c71c71cp-4, 0x1.c71c71c71c71cp-58},
	{0x1.745d1745d1746p-4, -0x1.745d1745d1746p-59},
	{0x1.3b13b13b13b14p-4, -0x1.3b13b13b13b14p-58},
	{0x1.1111111111111p-4, 0x1.1111111111111p-60},
	{0x1.e1e1e1e1e1e1ep-5, 0x1.e1e1e1e1e1e1ep-61},
	{0x1.af286bca1af28p-5, 0x1.af286bca1af28p-59},
	{0x1.8618618618618p-5, 0x1.8618618618618p-59},
	{0x1.642c8590b2164p-5, 0x1.642c8590b2164p-60},
}
