package lua

import (
	"math"

	"github.com/redoubt-db/redoubt/internal/exact"
)

// AddMath adds the table math.
func (s *State) AddMath() {
	rng := new(rand48)
	s.OnRun(func() { rng.seed(s.randomSeed) })
	functions := []NamedFunction{
		{"abs", unaryMath(math.Abs)},
		{"acos", slowUnaryMath(exact.Acos)},
		{"asin", slowUnaryMath(exact.Asin)},
		{"atan2", binaryMath(exact.Atan2)},
		{"atan", slowUnaryMath(exact.Atan)},
		{"ceil", unaryMath(math.Ceil)},
		{"cosh", slowUnaryMath(exact.Cosh)},
		{"cos", slowUnaryMath(exact.Cos)},
		{"deg", unaryMath(func(x float64) float64 { return x / perDegree })},
		{"exp", slowUnaryMath(exact.Exp)},
		{"floor", unaryMath(math.Floor)},
		{"fmod", mathFmod},
		{"frexp", mathFrexp},
		{"ldexp", mathLdexp},
		{"log10", slowUnaryMath(exact.Log10)},
		{"log", slowUnaryMath(exact.Log)},
		{"max", mathMax},
		{"min", mathMin},
		{"modf", mathModf},
		{"pow", binaryMath(exact.Pow)},
		{"rad", unaryMath(func(x float64) float64 { return x * perDegree })},
		{"random", rng.random},
		{"randomseed", func(c *Call) { rng.seed(uint32(c.int32(1))) }},
		{"sinh", slowUnaryMath(exact.Sinh)},
		{"sin", slowUnaryMath(exact.Sin)},
		{"sqrt", unaryMath(math.Sqrt)},
		{"tanh", slowUnaryMath(exact.Tanh)},
		{"tan", slowUnaryMath(exact.Tan)},
	}
	lib := s.NewTable(0, len(functions))
	s.Register(lib, functions...)
	lib.SetText("pi", Number(math.Pi))
	lib.SetText("huge", Number(math.Inf(1)))
	lib.SetText("mod", lib.GetText("fmod")) // the old name of the same function
	s.Globals().SetText("math", lib.Value())
}

// perDegree is π/180, from the nearest double to π.
const perDegree = float64(float64(math.Pi) / 180)

func unaryMath(f func(float64) float64) Function {
	return func(c *Call) { c.Return(Number(f(c.Number(1)))) }
}

// slowUnaryMath is unaryMath for functions that sum a series.
func slowUnaryMath(f func(float64) float64) Function {
	return func(c *Call) {
		c.Charge(mathSteps)
		c.Return(Number(f(c.Number(1))))
	}
}

func binaryMath(f func(x, y float64) float64) Function {
	return func(c *Call) {
		c.Charge(mathSteps)
		y := c.Number(2) // read first, since Lua checks it first
		c.Return(Number(f(c.Number(1), y)))
	}
}

const mathSteps = stepsPower

// mathFmod charges for each bit of the quotient, since math.Mod subtracts once for each.
func mathFmod(c *Call) {
	const workOfBit = 3
	c.Charge(mathSteps)
	y, x := c.Number(2), c.Number(1)
	_, high := math.Frexp(x)
	_, low := math.Frexp(y)
	c.ChargeStrict(workOfBit * max(high-low, 0))
	c.Return(Number(math.Mod(x, y)))
}

func mathFrexp(c *Call) {
	fraction, exponent := math.Frexp(c.Number(1))
	c.Return(Number(fraction), Int(exponent))
}

func mathLdexp(c *Call) {
	exponent := c.int32(2)
	c.Return(Number(math.Ldexp(c.Number(1), exponent)))
}

func mathModf(c *Call) {
	x := c.Number(1)
	if math.IsInf(x, 0) {
		c.Return(Number(x), Number(math.Copysign(0, x)))
		return
	}
	whole := math.Trunc(x)
	c.Return(Number(whole), Number(math.Copysign(x-whole, x)))
}

func mathMax(c *Call) {
	v := c.Number(1)
	for i := 2; i <= c.Len(); i++ {
		if x := c.Number(i); x > v {
			v = x
		}
	}
	c.Return(Number(v))
}

func mathMin(c *Call) {
	v := c.Number(1)
	for i := 2; i <= c.Len(); i++ {
		if x := c.Number(i); x < v {
			v = x
		}
	}
	c.Return(Number(v))
}

// Seed sets the seed of math.random for later runs, until a script sets its own. Runs with equal
// seeds get equal numbers.
func (s *State) Seed(n uint32) { s.randomSeed = n }

// rand48 generates the numbers of math.random, which are those of POSIX' lrand48, as in Redis.
type rand48 uint64

func (ra *rand48) seed(n uint32) { *ra = rand48(n)<<16 | 0x330e }

func (ra *rand48) next() uint32 {
	*ra = (*ra*0x5deece66d + 0xb) & (1<<48 - 1)
	return uint32(*ra >> 17)
}

func (ra *rand48) random(c *Call) {
	r := float64(ra.next()%math.MaxInt32) / math.MaxInt32
	low, high := 1, 0
	switch c.Len() {
	case 0:
		c.Return(Number(r))
		return
	case 1:
		high = c.int32(1)
	case 2:
		low, high = c.int32(1), c.int32(2)
	default:
		c.Errorf("wrong number of arguments")
	}
	if low > high {
		c.ArgError(c.Len(), "interval is empty")
	}
	c.Return(Number(math.Floor(float64(r*float64(int32(high-low+1)))) + float64(low)))
}
