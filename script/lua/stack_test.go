package lua

import (
	"math/rand/v2"
	"strings"
	"testing"
)

// TestSweepsAreInvisible triggers a memory count at each allocation in turn. Values in transit must
// survive its sweep.
func TestSweepsAreInvisible(t *testing.T) {
	s := NewState()
	s.AddBase()
	s.AddString()
	s.AddTable()
	var first int64 // bytes before the count
	s.OnRun(func() { s.bytesUntilRecount, s.initialAllocBudget = first, first })
	for _, text := range []string{
		"local function f() return {}, 'a' .. 1, {2} end return {0, f()}, {x = {}, [{1} and 2] = f(), f()}",
		"local function f(a, ...) return a, arg end local function g(...) return f(...) end return g({1}, {2}, 'a' .. 3)",
		"local function f(...) local t = {} return t, ... end return pcall(f, f(('x'):rep(300):byte(1, 300)))",
		"return ('ab cd'):gsub('(%a)(%a)', function(...) local t = {} return table.concat({...}, '-') end), ('abc'):find('(a)(b)(c)')",
		"local t = {{3}, {1}, {2}, {0}} return t, table.sort(t, function(a, b) return a[1] .. '' < b[1] .. '' end)",
		"local function f(n, t) if n == 0 then return coroutine.yield(t, {}) end local v = f(n - 1, t) return v, n end " +
			"local co = coroutine.wrap(f) local a = co(120, {1}) return a, {}, co({2})",
		"local function f(n, t) if n == 0 then return {t} end return (f(n - 1, t)) end return f(3000, {1}), f(3000, {2})",
		"local t = setmetatable({}, {__call = function(_, ...) return {...}, ... end, __concat = function(a) return {} end}) return t " +
			".. 1 .. 2, t({1}, t(2))",
	} {
		first = allocBudgetMin
		want := runText(s, text)
		if strings.HasPrefix(want, "error") {
			t.Fatal(want)
		}
		_, made := s.Used()
		for first = 0; first < made; first += max(8, made/300) {
			if got := runText(s, text); got != want {
				t.Fatalf("%s\ngives %s with a count after %d bytes, want %s", text, got, first, want)
			}
		}
	}
}

func TestSearchAsIndex(t *testing.T) {
	s, r := NewState(), rand.New(rand.NewPCG(1, 1))
	s.limits.StrictAccounting = true
	word := func(pieces int) (text string) {
		for range pieces {
			text += strings.Repeat("a", 30+r.IntN(3)) + "b"
		}
		return text
	}
	for range 2000 {
		text, part := word(r.IntN(9)), word(r.IntN(4))
		if got, want := s.rootCall.search(text, part), strings.Index(text, part); got != want {
			t.Fatalf("%q is at %d of %q, want %d", part, got, text, want)
		}
	}
}
