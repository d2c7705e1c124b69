package number

import (
	"fmt"
	"math"
	"math/rand/v2"
	"strconv"
	"testing"
)

// TestLeadingFloat compares with the results of C's strtod, with which Redis reads scores.
func TestLeadingFloat(t *testing.T) {
	for _, c := range []struct {
		text    string
		f       float64
		n       int
		outside bool
	}{
		{"", 0, 0, false},
		{" ", 0, 0, false},
		{"x", 0, 0, false},
		{"-", 0, 0, false},
		{".", 0, 0, false},
		{"1", 1, 1, false},
		{" \t1x", 1, 3, false},
		{"+7.", 7, 3, false},
		{"-.25", -.25, 4, false},
		{"1.2.3", 1.2, 3, false},
		{"1e", 1, 1, false},
		{"1e+", 1, 1, false},
		{"1e-3", 1e-3, 4, false},
		{"1E3x", 1000, 3, false},
		{"1_0", 1, 1, false},
		{"0x", 0, 1, false},
		{"0xg", 0, 1, false},
		{"0x10", 16, 4, false},
		{"-0X1.8p1", -3, 8, false},
		{"0x.8", .5, 4, false},
		{"0x1p", 1, 3, false},
		{"0x1_0p1", 1, 3, false},
		{"inf", math.Inf(1), 3, false},
		{"-INFINITY", math.Inf(-1), 9, false},
		{"infinit", math.Inf(1), 3, false},
		{"1e400", math.Inf(1), 5, true},
		{"-1e400", math.Inf(-1), 6, true},
		{"1e-400", 0, 6, true},
		{"0x1p-2000", 0, 9, true},
		{"0e-400", 0, 6, false},
		{"000.0", 0, 5, false},
		{"5e-324", 5e-324, 6, false},
		{"1\x00", 1, 1, false},
	} {
		f, n, outside := LeadingFloat([]byte(c.text))
		if f != c.f || n != c.n || outside != c.outside {
			t.Errorf("LeadingFloat(%q) = %v, %d, %v, want %v, %d, %v", c.text, f, n, outside, c.f, c.n, c.outside)
		}
	}
	if f, n, _ := LeadingFloat([]byte("-nan")); !math.IsNaN(f) || n != 4 {
		t.Errorf("LeadingFloat(-nan) = %v, %d", f, n)
	}
}

// TestNumbersAtTheEnds: the quick way for very large and very small numbers gives the bits that
// strconv gives.
func TestNumbersAtTheEnds(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	texts := []string{"-0e-324", "-4e-400", "2.4703282292062327e-324", "2.4703282292062328e-324", "1.7976931348623158e308",
		"1.7976931348623159E+308", "+.5e-320", "010.e300"}
	for range 3000 {
		texts = append(texts, fmt.Sprintf("%d.%de%d", r.IntN(200)-100, r.Uint64()>>r.IntN(64), (295+r.IntN(35))*(1-2*r.IntN(2))))
	}
	for _, text := range texts {
		if want, _ := strconv.ParseFloat(text, 64); math.Float64bits(parseNumber(text)) != math.Float64bits(want) {
			t.Errorf("%s = %v, want %v", text, parseNumber(text), want)
		}
	}
}

func TestOrdinaryNumbersAvoidBigRat(t *testing.T) {
	for _, text := range []string{"300", "1.5", "1e289", "0x1p300"} {
		if n := testing.AllocsPerRun(10, func() { parseNumber(text) }); n > 0 {
			t.Errorf("%s takes %v allocations", text, n)
		}
	}
}
