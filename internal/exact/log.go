package exact

import "math"

// Log returns the natural logarithm of x.
func Log(x float64) float64 {
	if !(x > 0) || math.IsInf(x, 1) {
		return math.Log(x)
	}
	return logarithm(x).hi
}

// Log10 returns the decimal logarithm of x.
func Log10(x float64) float64 {
	if !(x > 0) || math.IsInf(x, 1) {
		return math.Log10(x)
	}
	return logarithm(x).times(doubleDouble{0x1.bcb7b1526e50ep-2, 0x1.95355baaafad3p-57}).hi
}

// Pow is x to the power of y, with the special cases of C.
func Pow(x, y float64) float64 {
	switch {
	case y == 2:
		return x * x
	case x == 0 || y == 0 || x == 1 || math.IsInf(x, 0) || math.IsInf(y, 0) || math.IsNaN(x) || math.IsNaN(y):
		return math.Pow(x, y) // the result is 0, 1, infinite or NaN
	case y == 1:
		return x
	case y == 0.5:
		return math.Sqrt(x)
	}
	sign := 1.0
	if x < 0 {
		if y != math.Trunc(y) {
			return math.NaN()
		}
		if math.Mod(y, 2) != 0 {
			sign = -1
		}
		x = -x
	}
	if m, n := math.Frexp(x); m == 0.5 && y == math.Trunc(y) { // a power of two
		return math.Ldexp(sign, int(max(-5000, min(float64(n-1)*y, 5000))))
	}
	if y > 0 && y <= integerPowerMax && y == math.Trunc(y) {
		return sign * integerPower(x, int(y))
	}
	l := logarithm(x)
	if rough := float64(l.hi * y); math.Abs(rough) > 1000 {
		return sign * expRounded(doubleDouble{rough, 0})
	}
	return sign * expRounded(l.times(doubleDouble{y, 0}))
}

// integerPowerMax is the largest exponent for which a power is computed by multiplication. Products
// are exact if the result has few bits. So a result halfway between two numbers is rounded
// correctly.
const integerPowerMax = 64

func integerPower(x float64, y int) float64 {
	fraction, exponent := math.Frexp(x)
	result, square := doubleDouble{1, 0}, doubleDouble{fraction, 0}
	for n := y; n > 0; n >>= 1 {
		if n&1 == 1 {
			result = result.times(square)
		}
		square = square.times(square)
	}
	return result.scaled(exponent * y)
}

// logarithm returns the natural logarithm of x, a positive number. x is m·2ⁿ with m near 1, and the
// logarithm of m is twice the series of s, s³/3, s⁵/5 and on, where s is (m-1)/(m+1), which is at
// most 0.172.
func logarithm(x float64) doubleDouble {
	const (
		ln2     = 0x1.62e42fefa39efp-1
		ln2Rest = 0x1.abc9e3b39803fp-56
	)
	m, n := math.Frexp(x)
	if m < math.Sqrt2/2 {
		m, n = 2*m, n-1
	}
	s := doubleDouble{m - 1, 0}.div(sumOf(m, 1))
	far := [...]float64{
		0x1.47ae147ae147bp-5, 0x1.2f684bda12f68p-5, 0x1.1a7b9611a7b96p-5, 0x1.0842108421084p-5, 0x1.f07c1f07c1f08p-6, // 1/25 to 1/33
		0x1.d41d41d41d41dp-6, 0x1.bacf914c1badp-6, 0x1.a41a41a41a41ap-6, 0x1.8f9c18f9c18fap-6, 0x1.7d05f417d05f4p-6, // to 1/43
	}
	v := s.plus(s.times(series(s.times(s), oddReciprocals[:], far[:])))
	v = doubleDouble{2 * v.hi, 2 * v.lo}
	if n == 0 {
		return v
	}
	times := float64(n)
	return productOf(times, ln2).plus(doubleDouble{float64(times * ln2Rest), 0}).plus(v)
}
