// Package exact has powers, logarithms and trigonometric functions whose results are the same on
// every machine. They compute more digits than a float64 has, and round once.
//
// The functions of package math are wrong in the last bit in one case out of four. The cases differ
// between machines, because a compiler may fuse a multiplication with an addition where the CPU
// supports it. The C library that Redis uses is almost always right. Scripts and scores store all
// digits, and replicas must agree on them. So this package uses double-double arithmetic: each
// number has two parts, and the second is below the last bit of the first.
package exact

import "math"

// doubleDouble is the number hi+lo, where lo is at most half the last bit of hi.
type doubleDouble struct{ hi, lo float64 }

// sumOf returns a+b, exactly.
func sumOf(a, b float64) doubleDouble {
	s := a + b
	t := s - a
	return doubleDouble{s, (a - (s - t)) + (b - t)}
}

// productOf returns a·b, exactly.
func productOf(a, b float64) doubleDouble {
	p := float64(a * b)
	return doubleDouble{p, math.FMA(a, b, -p)}
}

func (d doubleDouble) negative() doubleDouble { return doubleDouble{-d.hi, -d.lo} }

func (d doubleDouble) plus(b doubleDouble) doubleDouble {
	s := sumOf(d.hi, b.hi)
	t := sumOf(d.lo, b.lo)
	s = sumOf(s.hi, s.lo+t.hi)
	return sumOf(s.hi, s.lo+t.lo)
}

func (d doubleDouble) times(b doubleDouble) doubleDouble {
	p := productOf(d.hi, b.hi)
	return sumOf(p.hi, p.lo+float64(float64(d.hi*b.lo)+float64(d.lo*b.hi)))
}

func (d doubleDouble) div(b doubleDouble) doubleDouble {
	q := d.hi / b.hi
	rest := d.plus(b.times(doubleDouble{-q, 0}))
	r := rest.hi / b.hi
	rest = rest.plus(b.times(doubleDouble{-r, 0}))
	return sumOf(q, r).plus(doubleDouble{rest.hi / b.hi, 0})
}

// half is exact, like any division by a power of two.
func (d doubleDouble) half() doubleDouble { return doubleDouble{d.hi / 2, d.lo / 2} }

// sqrt returns the square root.
func (d doubleDouble) sqrt() doubleDouble {
	if d.hi <= 0 {
		return doubleDouble{}
	}
	r := math.Sqrt(d.hi)
	square := productOf(r, r)
	rest := d.plus(square.negative())
	return sumOf(r, rest.hi/(2*r))
}

// series returns c[0]·x + c[1]·x² + ..., where c is near followed by far. The coefficients in far
// need one part only.
func series(x doubleDouble, near []doubleDouble, far []float64) doubleDouble {
	tail := 0.0
	for i := len(far) - 1; i >= 0; i-- {
		tail = math.FMA(tail, x.hi, far[i])
	}
	v := doubleDouble{float64(tail * x.hi), 0}
	for i := len(near) - 1; i >= 0; i-- {
		v = near[i].plus(v).times(x)
	}
	return v
}

// scaled returns a·2ⁿ, rounded once, even if the result is subnormal.
func (d doubleDouble) scaled(n int) float64 {
	const smallest = -1022 // the exponent below which numbers are subnormal
	if d.hi == 0 || math.IsInf(d.hi, 0) || math.IsNaN(d.hi) {
		return d.hi
	}
	if math.Ilogb(d.hi)+n >= smallest {
		return math.Ldexp(d.hi, n)
	}
	last := math.Ldexp(1, -1074-n) // the value of the lowest bit that remains
	if math.IsInf(last, 0) || math.Abs(d.hi) < last/4 {
		return math.Copysign(0, d.hi)
	}
	const bits = 3 << 51 // adding and then subtracting it rounds to an integer
	q := d.hi / last
	whole := (q + bits) - bits
	switch rest := q - whole; {
	case rest == 0.5 && d.lo > 0:
		whole++
	case rest == -0.5 && d.lo < 0:
		whole--
	}
	return math.Copysign(math.Ldexp(whole, -1074), d.hi)
}
