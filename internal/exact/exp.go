package exact

import "math"

// Exp is e to the power of x.
func Exp(x float64) float64 {
	if math.IsNaN(x) || math.IsInf(x, 0) {
		return math.Exp(x)
	}
	return expRounded(doubleDouble{x, 0})
}

// Cosh returns the hyperbolic cosine of x.
func Cosh(x float64) float64 {
	x = math.Abs(x)
	if x < 40 {
		e := doubleDouble{1, 0}.plus(expm1(x))
		return e.plus(doubleDouble{1, 0}.div(e)).half().hi
	}
	return halfExp(x)
}

// Sinh returns the hyperbolic sine of x.
func Sinh(x float64) float64 {
	size := math.Abs(x)
	switch {
	case size < tiny:
		return x
	case size < 40:
		e := expm1(size)
		return math.Copysign(e.plus(e.div(doubleDouble{1, 0}.plus(e))).half().hi, x)
	}
	return math.Copysign(halfExp(size), x)
}

// Tanh returns the hyperbolic tangent of x.
func Tanh(x float64) float64 {
	size := math.Abs(x)
	switch {
	case size < tiny:
		return x
	case size < 40:
		e := expm1(2 * size)
		return math.Copysign(e.div(doubleDouble{2, 0}.plus(e)).hi, x)
	case size >= 40:
		return math.Copysign(1, x)
	}
	return x // not a number
}

// expRounded is e to the power of x, rounded.
func expRounded(x doubleDouble) float64 {
	switch {
	case x.hi > 710:
		return math.Inf(1)
	case x.hi < -746:
		return 0
	}
	e, n := expParts(x)
	return doubleDouble{1, 0}.plus(e).scaled(n)
}

// halfExp returns half of e to the power of x, which may be finite even if Exp(x) overflows.
func halfExp(x float64) float64 {
	if !(x <= 711) {
		return x + math.Inf(1)
	}
	e, n := expParts(doubleDouble{x, 0})
	return doubleDouble{1, 0}.plus(e).scaled(n - 1)
}

// expm1 returns e to the power of x, minus 1. x is between 0 and 80.
func expm1(x float64) doubleDouble {
	e, n := expParts(doubleDouble{x, 0})
	scale := math.Ldexp(1, n)
	return sumOf(scale, -1).plus(doubleDouble{e.hi * scale, e.lo * scale})
}

// expParts returns e and n such that (1+e)·2ⁿ is e to the power of x. Both parts of e matter: for a
// small x, all of it is below the last bit of 1.
func expParts(x doubleDouble) (e doubleDouble, n int) {
	const (
		ln2      = 0x1.62e42fefa39efp-1
		ln2Rest  = 0x1.abc9e3b39803fp-56
		ln2Rest2 = 0x1.7b57a079a1934p-111
		squares  = 6 // the series is for the 64th root
	)
	terms := [...]doubleDouble{
		{1, 0},
		{0x1p-1, 0},
		{0x1.5555555555555p-3, 0x1.5555555555555p-57},
		{0x1.5555555555555p-5, 0x1.5555555555555p-59},
		{0x1.1111111111111p-7, 0x1.1111111111111p-63},
		{0x1.6c16c16c16c17p-10, -0x1.f49f49f49f49fp-65},
		{0x1.a01a01a01a01ap-13, 0x1.a01a01a01a01ap-73},
	}
	far := [...]float64{0x1.a01a01a01a01ap-16, 0x1.71de3a556c734p-19, 0x1.27e4fb7789f5cp-22, 0x1.ae64567f544e4p-26, 0x1.1eed8eff8d898p-29}
	times := math.Round(x.hi / ln2)
	p, q := productOf(-times, ln2), productOf(-times, ln2Rest)
	r := x.plus(p).plus(q).plus(doubleDouble{float64(-times * ln2Rest2), 0})
	r = doubleDouble{r.hi / (1 << squares), r.lo / (1 << squares)}
	e = series(r, terms[:], far[:])
	for range squares { // (1+e)² is 1 + 2e + e²
		e = doubleDouble{2 * e.hi, 2 * e.lo}.plus(e.times(e))
	}
	return e, int(times)
}
