package exact

import (
	"math"
	"math/bits"
)

// tiny is the magnitude below which the sine, the tangent and similar functions round to their
// argument.
const tiny = 0x1p-28

// Sin returns the sine of x, in radians.
func Sin(x float64) float64 {
	if math.Abs(x) < tiny {
		return x
	}
	return shiftedSine(x, 0).hi
}

// Cos returns the cosine of x, in radians.
func Cos(x float64) float64 { return shiftedSine(x, 1).hi }

// Tan returns the tangent of x, in radians.
func Tan(x float64) float64 {
	if math.Abs(x) < tiny {
		return x
	}
	return shiftedSine(x, 0).div(shiftedSine(x, 1)).hi
}

// shiftedSine returns the sine of x + quarters·π/2.
func shiftedSine(x float64, quarters int) doubleDouble {
	if math.IsInf(x, 0) || math.IsNaN(x) {
		return doubleDouble{math.NaN(), 0}
	}
	r, n := reduce(x)
	var v doubleDouble
	quadrant := (n + quarters) & 3
	if quadrant&1 == 0 {
		v = sineNear0(r)
	} else {
		v = cosineNear0(r)
	}
	if quadrant&2 != 0 {
		v = v.negative()
	}
	return v
}

// reduce subtracts a multiple of π/2 from x so that the remainder is between -π/4 and π/4. It
// returns the remainder and the multiple, which is only correct modulo 4.
func reduce(x float64) (rest doubleDouble, quarters int) {
	const (
		quarter      = 0x1.921fb54442d18p+0 // π/2 in three parts
		quarterRest  = 0x1.1a62633145c07p-54
		quarterRest2 = -0x1.f1976b7ed8fbcp-110
		twoOverPi    = 2 / math.Pi
		largest      = 1 << 20 // beyond this, three parts are too few
	)
	if math.Abs(x) > largest {
		return reduceLarge(x)
	}
	n := math.Round(float64(x * twoOverPi))
	p := productOf(n, quarter)
	r := sumOf(x, -p.hi).plus(doubleDouble{-p.lo, 0}).plus(doubleDouble{
		float64(-n * quarterRest), math.FMA(-n, quarterRest, float64(n*quarterRest)),
	})
	return r.plus(doubleDouble{float64(-n * quarterRest2), 0}), int(n)
}

// twoOverPiBits are the fractional bits of 2/π, preceded by 64 zeros.
var twoOverPiBits = [...]uint64{0,
	0xa2f9836e4e441529, 0xfc2757d1f534ddc0, 0xdb6295993c439041, 0xfe5163abdebbc561, 0xb7246e3a424dd2e0,
	0x06492eea09d1921c, 0xfe1deb1cb129a73e, 0xe88235f52ebb4484, 0xe99c7026b45f7e41, 0x3991d639835339f4,
	0x9c845f8bbdf9283b, 0x1ff897ffde05980f, 0xef2f118b5a0a6d1f, 0x6d367ecf27cb09b7, 0x4f463f669e5fea2d,
	0x7527bac7ebe5f17b, 0x3d0739f78a5292ea, 0x6bfb5fb11f8d5d08, 0x56033046fc7b6bab, 0xf0cfbc209af4361d,
}

// reduceLarge is reduce for x beyond 2²⁰. Such an x is a 53-bit integer times a power of two. So
// the leading bits of 2/π only add multiples of 2π and can be skipped, and those after the next 256
// are too small to matter.
func reduceLarge(x float64) (rest doubleDouble, quarters int) {
	fraction, exponent := math.Frexp(math.Abs(x))
	whole := uint64(math.Ldexp(fraction, 53))
	skip := exponent - 53 - 2 + 64
	var product [4]uint64 // multiples of π/2, modulo 4, in units of 2⁻²⁵⁴
	var carry uint64
	for i := 3; i >= 0; i-- {
		at := skip/64 + i
		word := twoOverPiBits[at]<<(skip%64) | twoOverPiBits[at+1]>>(64-skip%64)
		high, low := bits.Mul64(word, whole)
		var over uint64
		product[i], over = bits.Add64(low, carry, 0)
		carry = high + over
	}
	quarters = int(product[0] >> 62)
	for i := range product {
		product[i] <<= 2
		if i < 3 {
			product[i] |= product[i+1] >> 62
		}
	}
	sign := 1.0
	if product[0]>>63 == 1 { // more than π/4: round up to the next multiple
		quarters++
		sign = -1
		for i := range product {
			product[i] = ^product[i]
		}
	}
	for i := 2; i >= 0; i-- {
		high, low := float64(product[i]>>32), float64(product[i]&math.MaxUint32)
		rest = rest.plus(doubleDouble{math.Ldexp(low, -64*(i+1)), 0}).plus(doubleDouble{math.Ldexp(high, -64*i-32), 0})
	}
	rest = rest.times(doubleDouble{sign * 0x1.921fb54442d18p+0, sign * 0x1.1a62633145c07p-54})
	if x < 0 {
		return rest.negative(), -quarters
	}
	return rest, quarters
}

// sineNear0 returns the sine of r, which is at most π/4, by its series.
func sineNear0(r doubleDouble) doubleDouble {
	terms := [...]doubleDouble{
		{-0x1.5555555555555p-3, -0x1.5555555555555p-57},
		{0x1.1111111111111p-7, 0x1.1111111111111p-63},
		{-0x1.a01a01a01a01ap-13, -0x1.a01a01a01a01ap-73},
		{0x1.71de3a556c734p-19, -0x1.c154f8ddc6cp-73},
		{-0x1.ae64567f544e4p-26, 0x1.c062e06d1f209p-80},
		{0x1.6124613a86d09p-33, 0x1.f28e0cc748ebep-87},
		{-0x1.ae7f3e733b81fp-41, -0x1.1d8656b0ee8cbp-97},
	}
	far := [...]float64{0x1.952c77030ad4ap-49, -0x1.2f49b46814157p-57, 0x1.71b8ef6dcf572p-66, -0x1.761b41316381ap-75, 0x1.3f3ccdd165fa9p-84}
	v := series(r.times(r), terms[:], far[:])
	return r.plus(v.times(r))
}

// cosineNear0 returns the cosine of r, which is at most π/4.
func cosineNear0(r doubleDouble) doubleDouble {
	terms := [...]doubleDouble{
		{-0x1p-1, 0},
		{0x1.5555555555555p-5, 0x1.5555555555555p-59},
		{-0x1.6c16c16c16c17p-10, 0x1.f49f49f49f49fp-65},
		{0x1.a01a01a01a01ap-16, 0x1.a01a01a01a01ap-76},
		{-0x1.27e4fb7789f5cp-22, -0x1.cbbc05b4fa99ap-76},
		{0x1.1eed8eff8d898p-29, -0x1.2aec959e14c06p-83},
		{-0x1.93974a8c07c9dp-37, -0x1.05d6f8a2efd1fp-92},
		{0x1.ae7f3e733b81fp-45, 0x1.1d8656b0ee8cbp-101},
	}
	far := [...]float64{-0x1.6827863b97d97p-53, 0x1.e542ba4020225p-62, -0x1.0ce396db7f853p-70, 0x1.f2cf01972f578p-80,
		-0x1.88e85fc6a4e5ap-89}
	return doubleDouble{1, 0}.plus(series(r.times(r), terms[:], far[:]))
}
