package lua

import (
	"errors"
	"testing"

	"github.com/redoubt-db/redoubt/test/lib/race"
)

// TestLibrariesKeepLimits: scripts that ask library functions for too much end at their limit,
// without delay.
func TestLibrariesKeepLimits(t *testing.T) {
	race.SkipSlow(t)
	for _, c := range []struct {
		script string
		want   LimitedResource
	}{
		{`return string.rep("x", 2^31 - 1)`, Bytes},
		{`return string.rep(("x"):rep(1e6), 2^31 - 1)`, Bytes},
		{`local t = {} for i = 1, 100 do t[i] = ("x"):rep(1e5) end return table.concat(t)`, Bytes},
		{`return table.concat({1, 2, 3}, ("x"):rep(8e6))`, Bytes},
		{`return (("x"):rep(1e4):gsub("x", ("y"):rep(1e4)))`, Bytes},
		{`return string.format("%s%s", ("x"):rep(8e6), ("x"):rep(8e6))`, Bytes},
		{`while true do local s = ("x"):rep(8e6) end`, Steps},
		{`return string.find(("a"):rep(1e5), (".-"):rep(20) .. "b")`, Steps},
		{`return string.find(("a"):rep(1e6), ".-b")`, Steps},
		{`return string.gsub(("a"):rep(1e6), "a*b", "")`, Steps},
		{`return string.find(("("):rep(1e6), "%b()")`, Steps},
		{`while true do local s = ("x"):rep(1e5):reverse():upper() end`, Steps},
		{`local t = {} for i = 1, 1e5 do t[i] = i end while true do table.insert(t, 1, 0) table.remove(t, 1) end`, Steps},
		{`local t = {} for i = 1, 2e5 do t[i] = i % 7 end while true do table.sort(t, function(a, b) return a < b end) end`, Steps},
	} {
		s := NewState()
		s.AddBase()
		s.AddString()
		s.AddTable()
		s.AddMath()
		chunk, err := Compile("@user_script", c.script)
		if err != nil {
			t.Fatal(err)
		}
		const steps = 30_000_000
		_, err = s.Run(s.Load(chunk), Limits{StepsMax: steps, BytesMax: 16 << 20, StrictAccounting: true})
		var limit *LimitError
		if !errors.As(err, &limit) || limit.Resource != c.want {
			t.Errorf("%s ends with %v", c.script, err)
		}
	}
}

// TestSeed: runs with equal seeds get equal random numbers, and runs with different seeds get
// different ones.
func TestSeed(t *testing.T) {
	s := NewState()
	s.AddMath()
	random := s.Globals().GetText("math").Table().GetText("random")
	draw := func(seed uint32) float64 {
		s.Seed(seed)
		results, err := s.Run(random, DefaultLimits)
		if err != nil {
			t.Fatal(err)
		}
		f, _ := results[0].Number()
		return f
	}
	if first, other, again := draw(1), draw(2), draw(1); first != again || first == other {
		t.Errorf("seeds 1, 2 and 1 give %v, %v and %v", first, other, again)
	}
}
