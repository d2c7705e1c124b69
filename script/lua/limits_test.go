package lua

import (
	"errors"
	"math/rand"
	"strings"
	"testing"
)

func newTestState() *State {
	s := NewState()
	s.AddBase()
	s.Freeze()
	return s
}

// load compiles a text without mistakes.
func load(t testing.TB, s *State, text string) Value {
	t.Helper()
	chunk, err := Compile("@user_script", text)
	if err != nil {
		t.Fatal(err)
	}
	return s.Load(chunk)
}

// TestLimits: scripts that run or allocate without end are ended, and no pcall prevents that.
func TestLimits(t *testing.T) {
	s := newTestState()
	limits := Limits{StepsMax: 6_000_000, BytesMax: 1 << 20, StrictAccounting: true}
	for _, c := range []struct {
		text string
		want LimitedResource
	}{
		{"while true do end", Steps},
		{"repeat until false", Steps},
		{"for i = 2, 1, 0 do end", Steps},
		{"for i = 1, 0 / 0 do end while 1 do pcall(error) end", Steps},
		{"local function f() return f() end f()", Steps},
		{"while true do pcall(function() while true do end end) end", Steps},
		{"local s = 'x' while true do s = s .. s end", Bytes},
		{"local s = 'x' pcall(function() while true do s = s .. s end end)", Bytes},
		{"local t = {} for i = 1, 1e9 do t[i] = i end", Bytes},
		{"local t = {} for i = 1, 1e9 do t[-i] = i end", Bytes},
		{"local t = {} while true do t = {t} end", Bytes},
		{"local f = function() end while true do local g = f f = function() return g end end", Bytes},
		{"local t = {} while true do t[#t + 1] = coroutine.create(function() end) end", Bytes},
		{"local t = {} while true do coroutine.wrap(function() coroutine.yield() end)() end", Bytes},
		{"local co = coroutine.wrap(function() local t = {} while true do t = {t} end end) co()", Bytes},
		{"local co = coroutine.wrap(function() while true do end end) pcall(co)", Steps},
		{"local function f(n) return ('x' .. n) .. f(n + 1) end pcall(f, 1) local t = {} while true do t = {t} end", Bytes},
		{"local function f(...) return f(1, ...) end f()", Steps},
		{"local function f(s) local t = s .. s return f(t) .. t end f('0123456789')", Bytes},
	} {
		_, err := s.Run(load(t, s, c.text), limits)
		var limit *LimitError
		if !errors.As(err, &limit) || limit.Resource != c.want {
			t.Errorf("%s: %v", c.text, err)
		}
		if len(s.liveCoroutines) > 0 {
			t.Errorf("%s: %d threads are left", c.text, len(s.liveCoroutines))
		}
	}
}

// TestStepsAreExact finds the number of steps that a script takes, and gives it one less, that many
// and one more.
func TestStepsAreExact(t *testing.T) {
	s := newTestState()
	f := load(t, s, "local t = {} for i = 1, 100 do t[i] = {i .. ''} end return #t")
	if _, err := s.Run(f, DefaultLimits); err != nil {
		t.Fatal(err)
	}
	steps, _ := s.Used()
	for _, more := range []int64{-1, 0, 1} {
		_, err := s.Run(f, Limits{StepsMax: steps + more, BytesMax: DefaultLimits.BytesMax, StrictAccounting: true})
		if (err != nil) != (more < 0) {
			t.Errorf("%d steps of %d: %v", steps+more, steps, err)
		}
	}
}

// TestGoPanicsPropagate: a Go panic in a library function is not reported as an error of the
// script, and the script cannot catch it.
func TestGoPanicsPropagate(t *testing.T) {
	s := NewState()
	s.AddBase()
	s.Register(s.Globals(), NamedFunction{"fault", func(*Call) { panic("a fault") }})
	for _, text := range []string{"fault()", "pcall(fault)", "coroutine.wrap(function() pcall(fault) end)()",
		"setmetatable({}, {__index = fault}).x = nil local t = setmetatable({}, {__index = fault}) return t.x"} {
		func() {
			defer func() {
				if p := recover(); p != "a fault" {
					t.Errorf("%s: %v", text, p)
				}
			}()
			results, err := s.Run(load(t, s, text), DefaultLimits)
			t.Errorf("%s: %v, %v", text, results, err)
		}()
	}
	if got := runText(s, "return 1"); got != "1" {
		t.Errorf("afterwards: %s", got)
	}
}

// TestTableModel compares a table with a map of Go.
func TestTableModel(t *testing.T) {
	r := rand.New(rand.NewSource(1))
	for range 200 {
		table, model := NewState().NewTable(r.Intn(9), r.Intn(9)), map[string]Value{}
		for range r.Intn(300) {
			var key Value
			switch r.Intn(4) {
			case 0:
				key = String(strings.Repeat("k", r.Intn(20)))
			case 1:
				key = Number(float64(r.Intn(100))/4 - 5)
			case 2:
				key = Bool(r.Intn(2) == 0)
			default:
				key = Int(1 + r.Intn(60))
			}
			value := Int(r.Intn(100))
			if r.Intn(3) == 0 {
				value = Nil
			}
			table.Set(key, value)
			if model[show(key)] = value; value.IsNil() {
				delete(model, show(key))
			}
			if got := table.Get(key); !RawEqual(got, value) {
				t.Fatalf("Get(%s) = %s, want %s", show(key), show(got), show(value))
			}
		}
		seen := map[string]bool{}
		for key, value, _ := table.Next(Nil); !key.IsNil(); key, value, _ = table.Next(key) {
			if name := show(key); seen[name] || !RawEqual(model[name], value) {
				t.Fatalf("Next gives %s = %s, want %s; seen before: %v", name, show(value), show(model[name]), seen[name])
			}
			seen[show(key)] = true
		}
		if len(seen) != len(model) {
			t.Fatalf("Next gives %d keys, want %d", len(seen), len(model))
		}
		if n := table.Len(); n > 0 && table.GetInt(n).IsNil() || !table.GetInt(n+1).IsNil() {
			t.Fatalf("%d is no border", n)
		}
	}
}

// TestOnPause: a script with pauses takes the same steps as one without, and ends when the function
// returns false.
func TestOnPause(t *testing.T) {
	s := newTestState()
	f := load(t, s, "local n = 0 for i = 1, ... do n = n + 1 end return n")
	run := func(pause func() bool) (steps int64, err error) {
		s.OnPause(pause)
		_, err = s.Run(f, Limits{StepsMax: 3_000_000, BytesMax: 1 << 20, StrictAccounting: true}, Int(1_000_000))
		steps, _ = s.Used()
		return steps, err
	}
	plain, err := run(nil)
	if err != nil {
		t.Fatal(err)
	}
	pauses := 0
	if steps, err := run(func() bool { pauses++; return true }); err != nil || steps != plain || pauses != 5 {
		t.Errorf("%d steps with %d pauses, and %v; want %d steps", steps, pauses, err, plain)
	}
	if steps, err := run(func() bool { return false }); err == nil || steps != 3_000_000 {
		t.Errorf("%d steps, %v; want that it is ended", steps, err)
	}
	s.OnPause(func() bool { return true })
	if _, err := s.Run(load(t, s, "while true do end"), Limits{StepsMax: 3_000_000, BytesMax: 1 << 20, StrictAccounting: true}); err ==
		nil {
		t.Error("an endless loop with pauses came to its end")
	}
}
