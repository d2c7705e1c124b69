package jsondoc

import (
	"bytes"
	"errors"
	"math"
	"math/bits"
	"strconv"

	"github.com/redoubt-db/redoubt/internal/exact"
)

// Errors of Compute.
var (
	// ErrOverflow means that the result of two integers does not fit 64 bits.
	ErrOverflow = errors.New("jsondoc: integer overflow")
	// ErrNotFinite means that the result is infinite or not a number.
	ErrNotFinite = errors.New("jsondoc: result is not finite")
)

const (
	// exactDigitsMax is how many decimal digits always survive a conversion to float64 and back.
	exactDigitsMax = 15
	// A float is written without an exponent if its exponent would be in this range.
	plainExponentMin, plainExponentMax = -5, 15
	// quickFloatMax is the length of the longest number that a program usually prints.
	quickFloatMax = len("-1.2345678901234567e-300")
)

func isDigit(c byte) bool { return '0' <= c && c <= '9' }

// accept skips the current byte if it is one of a few.
func (p *parser) accept(a, b byte) bool {
	ok := p.at < len(p.text) && (p.text[p.at] == a || p.text[p.at] == b)
	if ok {
		p.at++
	}
	return ok
}

// digits skips at least one digit.
func (p *parser) digits() bool {
	if p.at == len(p.text) {
		return p.fail("EOF while parsing a value")
	}
	from := p.at
	for p.at < len(p.text) && isDigit(p.text[p.at]) {
		p.at++
	}
	return p.at > from || p.fail("invalid number")
}

func (p *parser) number() bool {
	from := p.at
	p.accept('-', '-')
	whole := p.at
	if !p.digits() {
		return false
	}
	if p.text[whole] == '0' && p.at > whole+1 {
		p.at = whole + 1
		return p.fail("invalid number")
	}
	hasFraction := p.accept('.', '.')
	if hasFraction && !p.digits() {
		return false
	}
	exponent := p.at
	if p.accept('e', 'E') {
		if p.accept('+', '-'); !p.digits() {
			return false
		}
	}
	text := p.text[from:p.at]
	if p.at == exponent && (hasFraction && isShortDecimal(p.text[whole:p.at]) || !hasFraction && fitsInteger(text)) {
		p.out = append(p.out, text...)
		return true
	}
	steps := stepsPerFloat
	if len(text) > quickFloatMax || p.at-exponent > len("e99") && len(bytes.TrimLeft(p.text[exponent:p.at], "eE+-0")) > 2 {
		steps = stepsPerSlowFloat
	}
	if !p.w.charge(steps, quickFloatMax) {
		return false
	}
	f, err := strconv.ParseFloat(string(text), 64)
	if err != nil {
		p.at--
		return p.fail("number out of range")
	}
	p.out = AppendFloat(p.out, f)
	return true
}

// isShortDecimal reports whether digits with a point are certainly canonical.
func isShortDecimal(b []byte) bool {
	return len(b) <= exactDigitsMax+1 && (b[len(b)-1] != '0' || b[len(b)-2] == '.') && !bytes.HasPrefix(b, []byte("0.00000"))
}

// fitsInteger reports whether digits with an optional sign are an Integer. -0 is a Number.
func fitsInteger(b []byte) bool {
	limit := "18446744073709551615"
	if b[0] == '-' {
		limit = "-9223372036854775808"
	}
	return string(b) != "-0" && (len(b) < len(limit) || len(b) == len(limit) && string(b) <= limit)
}

// AppendFloat appends a finite float as a Number, with the fewest digits that identify it: 1.0,
// 0.00001, 1e-6, 1.5e16.
func AppendFloat(dst []byte, f float64) []byte {
	from := len(dst)
	if abs := math.Abs(f); abs == 0 || math.Pow10(plainExponentMin) <= abs && abs < math.Pow10(plainExponentMax+1) {
		if dst = strconv.AppendFloat(dst, f, 'f', -1, 64); bytes.IndexByte(dst[from:], '.') < 0 {
			dst = append(dst, ".0"...)
		}
		return dst
	}
	dst = strconv.AppendFloat(dst, f, 'e', -1, 64)
	e := from + bytes.IndexByte(dst[from:], 'e') + 1
	exponent, _ := strconv.Atoi(string(dst[e:]))
	return strconv.AppendInt(dst[:e], int64(exponent), 10)
}

// Operator is an arithmetic operation.
type Operator uint8

const (
	Add Operator = iota + 1
	Multiply
	Power
)

// Compute returns the result of an operation on two numbers. It is an Integer if both fit int64,
// except for a negative power.
func (op Operator) Compute(w *Work, a, b []byte) ([]byte, error) {
	x, isInt := Int(a)
	if y, ok := Int(b); ok && isInt && (op != Power || y >= 0) {
		n, ok := op.ofInts(x, y)
		if !ok {
			return nil, ErrOverflow
		}
		return strconv.AppendInt(nil, n, 10), nil
	}
	w.charge(floatSteps(a)+floatSteps(b), 0)
	var f float64
	switch op {
	case Add:
		f = Float(a) + Float(b)
	case Multiply:
		f = Float(a) * Float(b)
	case Power:
		w.charge(stepsPerSlowFloat, 0)
		f = exact.Pow(Float(a), Float(b))
	}
	if math.IsInf(f, 0) || math.IsNaN(f) {
		return nil, ErrNotFinite
	}
	return AppendFloat(nil, f), nil
}

// floatSteps returns the cost of Float. An exponent of three digits may need arbitrary precision.
func floatSteps(v []byte) int {
	if e := bytes.IndexByte(v, 'e'); e >= 0 && len(bytes.TrimLeft(v[e:], "e-")) > 2 {
		return stepsPerSlowFloat
	}
	return stepsPerFloat
}

func (op Operator) ofInts(x, y int64) (n int64, ok bool) {
	switch op {
	case Add:
		return x + y, (x+y > x) == (y > 0)
	case Multiply:
		return multiply(x, y)
	}
	if y > 64 && -1 <= x && x <= 1 {
		y = 2 + y%2 // the same result; any other base overflows within 64 rounds
	}
	for n, ok = 1, true; ok && y > 0; y-- {
		n, ok = multiply(n, x)
	}
	return n, ok
}

func multiply(x, y int64) (int64, bool) {
	hi, lo := bits.Mul64(uint64(x), uint64(y))
	signedHi := int64(hi) - x>>63&y - y>>63&x
	return int64(lo), signedHi == int64(lo)>>63
}
