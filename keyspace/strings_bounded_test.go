package keyspace

import (
	"math"
	"math/big"
	"math/rand/v2"
	"testing"
)

// TestIntStep compares steps with integers without limits.
func TestIntStep(t *testing.T) {
	r := rand.New(rand.NewPCG(11, 12))
	some := func() int64 {
		near := []int64{math.MinInt64, -1, 0, 1, math.MaxInt64, int64(r.Uint64())}[r.IntN(6)]
		return near + r.Int64N(7) - 3
	}
	for range 200_000 {
		n, s := some(), IntIncrement{Delta: some(), Min: some(), Max: some(), Saturate: r.IntN(2) == 0}
		s.Min, s.Max = min(s.Min, s.Max), max(s.Min, s.Max)
		want, wantOK, wantErr := slowStep(s, n)
		sum, added, ok, err := s.Apply(n)
		if sum != want || ok != wantOK || err != wantErr || err == nil && added != sum-n {
			t.Fatalf("%+v from %d = %d %d %t %v, want %d %t %v", s, n, sum, added, ok, err, want, wantOK, wantErr)
		}
	}
}

func slowStep(s IntIncrement, n int64) (sum int64, ok bool, err error) {
	x := new(big.Int).Add(big.NewInt(n), big.NewInt(s.Delta))
	lowest, highest := big.NewInt(s.Min), big.NewInt(s.Max)
	inside := x.Cmp(lowest) >= 0 && x.Cmp(highest) <= 0
	if !inside && !s.Saturate {
		return n, false, nil
	}
	if x.Cmp(lowest) < 0 {
		x = lowest
	} else if x.Cmp(highest) > 0 {
		x = highest
	}
	if !new(big.Int).Sub(x, big.NewInt(n)).IsInt64() {
		return n, false, ErrAddedOverflow
	}
	return x.Int64(), true, nil
}

// TestFloatStepAtTheEnd: numbers reach as far as C's long double, and no bound is beyond that.
func TestFloatStepAtTheEnd(t *testing.T) {
	float := func(text string) *big.Float {
		x, ok := ParseFloat([]byte(text))
		if !ok {
			t.Fatalf("%s is no number", text)
		}
		return x
	}
	const highest = "0x1.fffffffffffffffep+16383"
	for _, c := range []struct {
		from, by, lowest, highest string
		saturate                  bool
		want                      string // empty means out of bounds
		err                       error
	}{
		{from: "1e4932", by: "1e4932"},
		{from: "1e4932", by: "1e4932", saturate: true, want: highest},
		{from: "-1e4932", by: "-1e4932", lowest: "-inf", saturate: true, err: ErrAddedInfinite},
		{from: "0", by: highest, want: highest},
		{from: highest, by: "0", want: highest},
		{from: "0", by: "1", lowest: "inf", highest: "inf"},
		{from: "1e4932", by: "1e4932", highest: "inf", saturate: true, err: ErrAddedInfinite},
		{from: "1e4932", by: "1e4932", highest: "inf"},
		{from: "0", by: "1", lowest: "inf", highest: "inf", saturate: true, err: ErrAddedInfinite},
		{from: "0", by: "1", lowest: "-inf", highest: "-inf", saturate: true, err: ErrAddedInfinite},
		{from: "0", by: "1", lowest: "-inf", highest: "inf", saturate: true, want: "1"},
		{from: "-" + highest, by: "1", lowest: "0", saturate: true, want: "0"},
		{from: "-" + highest, by: "1", lowest: "1e4932", saturate: true, err: ErrAddedInfinite},
	} {
		s := FloatIncrement{Delta: float(c.by), Saturate: c.saturate}
		if c.lowest != "" {
			s.Min = float(c.lowest)
		}
		if c.highest != "" {
			s.Max = float(c.highest)
		}
		sum, _, ok, err := s.Apply(float(c.from))
		if err != c.err || ok != (c.want != "") || ok && sum.Cmp(float(c.want)) != 0 {
			t.Errorf("%+v = %s %t %v", c, sum.Text('p', 20), ok, err)
		}
	}
}
