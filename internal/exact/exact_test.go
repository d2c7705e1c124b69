package exact

import (
	"flag"
	"math"
	"math/big"
	"math/rand/v2"
	"testing"
)

var cases = flag.Int("cases", 300, "how many random arguments each function is tried with")

// The slow functions add up a series in numbers of 1,400 bits, enough for the sine of the largest
// number.
const slowBits = 1400

func number(v float64) *big.Float { return new(big.Float).SetPrec(slowBits).SetFloat64(v) }

func zero() *big.Float { return new(big.Float).SetPrec(slowBits) }

// slowSeries adds terms until they no longer matter. next makes term n from the one before.
func slowSeries(first *big.Float, next func(term *big.Float, n int)) *big.Float {
	sum, term := zero(), zero().Set(first)
	for n := 1; term.Sign() != 0 && (sum.Sign() == 0 || term.MantExp(nil) > sum.MantExp(nil)-400); n++ {
		sum.Add(sum, term)
		next(term, n)
	}
	return sum
}

func slowExp(x *big.Float) *big.Float {
	small := zero().SetMantExp(x, -20)
	v := slowSeries(number(1), func(term *big.Float, n int) { term.Mul(term, small).Quo(term, number(float64(n))) })
	for range 20 {
		v.Mul(v, v)
	}
	return v
}

// slowLog returns the logarithm of x by Newton's method. Each iteration doubles the number of
// correct digits.
func slowLog(x float64) *big.Float {
	v := number(math.Log(x))
	for range 4 {
		e := slowExp(v)
		v.Add(v, e.Quo(zero().Sub(number(x), e), e))
	}
	return v
}

// slowArc returns the arc tangent of 1/n.
func slowArc(n float64) *big.Float {
	sum, power := zero(), zero().Quo(number(1), number(n))
	for i := 1; power.MantExp(nil) > -slowBits; i += 2 {
		term := zero().Quo(power, number(float64(i)))
		if i%4 == 3 {
			term.Neg(term)
		}
		sum.Add(sum, term)
		power.Quo(power, number(n*n))
	}
	return sum
}

// pi is by Machin's formula.
func pi() *big.Float {
	v := zero().Mul(number(4), slowArc(5))
	return v.Mul(v.Sub(v, slowArc(239)), number(4))
}

// slowSine returns the sine of x, or the cosine.
func slowSine(x *big.Float, cos bool, twoPi *big.Float) *big.Float {
	v := zero().Set(x)
	periods, _ := zero().Quo(v, twoPi).Int(nil)
	v.Sub(v, zero().Mul(twoPi, zero().SetInt(periods)))
	square := zero().Mul(v, v)
	square.Neg(square)
	first, n := v, 1
	if cos {
		first, n = number(1), 0
	}
	return slowSeries(first, func(term *big.Float, _ int) {
		term.Mul(term, square).Quo(term, number(float64((n+1)*(n+2))))
		n += 2
	})
}

func rounded(v *big.Float) float64 {
	f, _ := v.Float64()
	return f
}

// spread returns a random number of any size between the two powers of two, with either sign.
func spread(chance *rand.Rand, from, to int) float64 {
	v := math.Ldexp(1+chance.Float64(), from+chance.IntN(to-from))
	if chance.IntN(2) == 0 {
		return -v
	}
	return v
}

func TestTrigonometryIsRoundedOnce(t *testing.T) {
	chance := rand.New(rand.NewPCG(1, 2))
	twoPi := zero().Mul(pi(), number(2))
	for i := range *cases {
		x := spread(chance, -40, 4)
		switch i % 4 {
		case 1: // near a multiple of π/2
			x = float64(chance.IntN(500)-2)*math.Pi/2 + math.Ldexp(chance.Float64()-0.5, -chance.IntN(50))
		case 2:
			x = spread(chance, 15, 1023)
		}
		sin, cos := slowSine(number(x), false, twoPi), slowSine(number(x), true, twoPi)
		if got, want := Sin(x), rounded(sin); got != want {
			t.Errorf("Sin(%x) = %x, want %x", x, got, want)
		}
		if got, want := Cos(x), rounded(cos); got != want {
			t.Errorf("Cos(%x) = %x, want %x", x, got, want)
		}
		if got, want := Tan(x), rounded(sin.Quo(sin, cos)); got != want {
			t.Errorf("Tan(%x) = %x, want %x", x, got, want)
		}
	}
}

func TestPowersAreRoundedOnce(t *testing.T) {
	chance := rand.New(rand.NewPCG(3, 4))
	for range *cases {
		x := spread(chance, -27, 10)
		e := slowExp(number(x))
		back := zero().Quo(number(1), e)
		sum, difference := zero().Add(e, back), zero().Sub(e, back)
		for _, f := range []struct {
			name string
			got  float64
			want *big.Float
		}{
			{"Exp", Exp(x), e},
			{"Cosh", Cosh(x), zero().Quo(sum, number(2))},
			{"Sinh", Sinh(x), zero().Quo(difference, number(2))},
			{"Tanh", Tanh(x), zero().Quo(difference, sum)},
		} {
			if want := rounded(f.want); f.got != want {
				t.Errorf("%s(%x) = %x, want %x", f.name, x, f.got, want)
			}
		}
	}
}

// between checks that the true result lies within half of got's last bit. f rises, and f of the
// true result is want.
func between(t *testing.T, name string, x, got float64, want *big.Float, f func(*big.Float) *big.Float) {
	t.Helper()
	middle := func(a, b float64) *big.Float { v := zero().Add(number(a), number(b)); return v.Quo(v, number(2)) }
	below, above := f(middle(got, math.Nextafter(got, math.Inf(-1)))), f(middle(got, math.Nextafter(got, math.Inf(1))))
	if below.Cmp(want) > 0 || above.Cmp(want) < 0 {
		t.Errorf("%s(%x) = %x is not the nearest number", name, x, got)
	}
}

func TestLogarithmsAreRoundedOnce(t *testing.T) {
	chance := rand.New(rand.NewPCG(5, 6))
	for i := range *cases {
		x := math.Abs(spread(chance, -1070, 1023))
		if i%2 == 0 {
			x = 1 + spread(chance, -52, -1)
		}
		between(t, "Log", x, Log(x), number(x), slowExp)
		ln10 := zero().Add(number(0x1.26bb1bbb55516p+1), number(-0x1.f48ad494ea3e9p-53))
		between(t, "Log10", x, Log10(x), number(x), func(v *big.Float) *big.Float { return slowExp(v.Mul(v, ln10)) })
	}
	for n := range 300 {
		if x := math.Pow10(n); Log10(x) != float64(n) {
			t.Errorf("Log10(%g) = %g", x, Log10(x))
		}
	}
}

func TestArcsAreRoundedOnce(t *testing.T) {
	chance := rand.New(rand.NewPCG(7, 8))
	twoPi := zero().Mul(pi(), number(2))
	sine := func(v *big.Float) *big.Float { return slowSine(v, false, twoPi) }
	for i := range *cases {
		x := chance.Float64()
		switch i % 3 {
		case 1:
			x = 1 - x*math.Ldexp(1, -chance.IntN(50))
		case 2:
			x *= math.Ldexp(1, -chance.IntN(50))
		}
		if i%2 == 0 {
			x = -x
		}
		if math.Abs(x) == 1 { // the end of the range; see TestSpecialCases
			continue
		}
		between(t, "Asin", x, Asin(x), number(x), sine)
		between(t, "Acos", x, Acos(x), number(-x), func(v *big.Float) *big.Float {
			c := slowSine(v, true, twoPi)
			return c.Neg(c)
		})
		y := spread(chance, -30, 50)
		between(t, "Atan", y, Atan(y), number(y), func(v *big.Float) *big.Float {
			return zero().Quo(sine(v), slowSine(v, true, twoPi))
		})
		angle := Atan2(x, y)
		if opposite := Atan2(-x, -y); x != 0 && math.Abs(math.Abs(angle-opposite)-math.Pi) > 1e-15 {
			t.Errorf("Atan2(%g, %g) = %g, and of the opposite point %g", x, y, angle, opposite)
		}
	}
}

// TestPow uses integer, fractional, negative and large exponents.
func TestPow(t *testing.T) {
	chance := rand.New(rand.NewPCG(9, 10))
	for i := range *cases {
		x, y := math.Abs(spread(chance, -30, 30)), spread(chance, -10, 5)
		switch i % 4 {
		case 0: // products with few bits, which are often halfway between two floats
			x, y = float64(1+chance.IntN(1<<19)), 3
		case 1:
			y = math.Trunc(y)
		case 2:
			x, y = 1+spread(chance, -40, -10), spread(chance, 10, 40)
		}
		got := Pow(x, y)
		if i%4 == 0 {
			if want := rounded(zero().Mul(number(x), zero().Mul(number(x), number(x)))); got != want {
				t.Errorf("Pow(%g, 3) = %x, want %x", x, got, want)
			}
			continue
		}
		if got == 0 || math.IsInf(got, 0) || y == 0 {
			if about := y * math.Log2(x); y != 0 && math.Abs(about) < 1023 {
				t.Errorf("Pow(%g, %g) = %g", x, y, got)
			}
			continue
		}
		log := zero().Mul(slowLog(x), number(y))
		if want := rounded(slowExp(log)); got != want {
			t.Errorf("Pow(%x, %x) = %x, want %x", x, y, got, want)
		}
	}
}

func TestSpecialCases(t *testing.T) {
	inf, nan := math.Inf(1), math.NaN()
	for _, c := range []struct {
		name      string
		got, want float64
	}{
		{"2^0.5", Pow(2, 0.5), math.Sqrt2},
		{"(-8)^(1/3)", Pow(-8, 1.0/3), nan},
		{"(-2)^3", Pow(-2, 3), -8},
		{"(-2)^-2", Pow(-2, -2), 0.25},
		{"(-2)^1023", Pow(-2, 1023), math.Ldexp(-1, 1023)},
		{"2^1024", Pow(2, 1024), inf},
		{"2^-1074", Pow(2, -1074), math.SmallestNonzeroFloat64},
		{"2^-1075", Pow(2, -1075), 0},
		{"nan^0", Pow(nan, 0), 1},
		{"1^nan", Pow(1, nan), 1},
		{"10^-320", Pow(10, -320), 1e-320},
		{"e^-740", Exp(-740), math.Exp(-740)},
		{"e^-1000", Exp(-1000), 0},
		{"e^1000", Exp(1000), inf},
		{"e^-inf", Exp(-inf), 0},
		{"log 0", Log(0), -inf},
		{"log -1", Log(-1), nan},
		{"log10 inf", Log10(inf), inf},
		{"sin inf", Sin(inf), nan},
		{"asin 2", Asin(2), nan},
		{"acos 1", Acos(1), 0},
		{"acos -1", Acos(-1), math.Pi},
		{"asin 1", Asin(1), math.Pi / 2},
		{"atan inf", Atan(inf), math.Pi / 2},
		{"atan2 0 -1", Atan2(0, -1), math.Pi},
		{"atan2 tiny", Atan2(1e-300, 1e300), 0},
		{"sinh 711", Sinh(-711), -inf},
		{"sinh 710.4", Sinh(710.4), math.Sinh(710.4)},
		{"cosh nan", Cosh(nan), nan},
		{"tanh 50", Tanh(-50), -1},
		{"tanh nan", Tanh(nan), nan},
	} {
		if c.got != c.want && !(math.IsNaN(c.got) && math.IsNaN(c.want)) && math.Abs(c.got-c.want) > 1e-15*math.Abs(c.want) {
			t.Errorf("%s = %g, want %g", c.name, c.got, c.want)
		}
	}
	for name, f := range map[string]func(float64) float64{"Sin": Sin, "Tan": Tan, "Asin": Asin, "Atan": Atan, "Sinh": Sinh, "Tanh": Tanh} {
		if v := f(math.Copysign(0, -1)); v != 0 || !math.Signbit(v) {
			t.Errorf("%s(-0) = %g", name, v)
		}
	}
}

func BenchmarkSin(b *testing.B) {
	for b.Loop() {
		Sin(0.7)
	}
}

func BenchmarkPow(b *testing.B) {
	for b.Loop() {
		Pow(1.7, 3.4)
	}
}
