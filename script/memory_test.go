package script

import (
	"errors"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/resp"
	"github.com/redoubt-db/redoubt/script/lua"
)

var smallMemory = Limits{StepsMax: 1e8, BytesMax: 1 << 20, StrictAccounting: true}

// gauge has two commands: "heap" measures Go's memory in use, and any other replies with its name a
// thousand times.
type gauge struct {
	echo
	heap int64
}

func (g *gauge) Call(argv [][]byte, _ resp.Protocol) resp.Value {
	if string(argv[0]) != "heap" {
		return resp.Array(slices.Repeat([]resp.Value{resp.Bulk(argv[0])}, 1000)...)
	}
	g.heap = int64(memoryNow().HeapAlloc)
	return resp.OK()
}

func memoryNow() (m runtime.MemStats) {
	runtime.GC()
	runtime.ReadMemStats(&m)
	return m
}

func runSmall(t *testing.T, e *Engine, text string, c CommandRunner, args ...[]byte) (resp.Value, error) {
	t.Helper()
	s, err := Compile("h", "local s, t = ('x'):rep(1e5), {} "+text, smallMemory)
	if err != nil {
		t.Fatal(err)
	}
	return e.Run(RunRequest{Script: s, Args: args, Commands: c, Limits: smallMemory})
}

// TestMemoryIsChargedFirst: these scripts need more than they may have, and end before they have
// allocated much more.
func TestMemoryIsChargedFirst(t *testing.T) {
	for _, text := range []string{
		"redis.call(s)",
		"for i = 1, 1000 do t[i] = s end redis.call('heap', unpack(t))",
		"for i = 1, 1000 do t[i] = s end redis.acl_check_cmd(unpack(t))",
		"for i = 1, 1000 do t[i] = s end return t",
		"for i = 1, 1000 do t[i] = {err = s} end return t",
		"for i = 1, 1000 do t[i] = {verbatim_string = {format = 'txt', string = s}} end return t",
		"for i = 1, 20 do t = {t, t} end return t",
		"for i = 1, 8 do t[i] = s .. i end for i = 1, 3 do local v = s .. i end for i = 9, 13 do t[i] = s .. i end",
		"s:match(s)",
		"s:match(('('):rep(32) .. '.*' .. (')'):rep(32))",
		"s:gsub(('('):rep(32) .. '.*' .. (')'):rep(32), type)",
		"local p = ('x'):rep(3000) local function f() p:gsub(p, f) end f()",
		"local function f() local n = 0 string.gsub('ab', '.', function() n = n + 1 return n == 1 and s or f() end) end f()",
		"loadstring(('a()'):rep(1e4))",
		"for i = 1, 100 do t[i] = loadstring('return function() ' .. ('a()'):rep(100) .. ' end')() end",
		"for i = 1, 100 do t[i] = loadstring('return [[' .. s .. ']]')() end",
		"for i = 1, 100 do t[i] = loadstring('', s .. i) end",
		"local function f(n, a, ...) a = nil if n > 0 then f(n - 1, s .. n) end end f(100)",
		"local function f() local u = {[s .. 1] = 1} table.foreach(u, function() u[next(u)] = nil u.a, u.b = 1, 1 f() end) end f()",
	} {
		before := memoryNow().TotalAlloc
		_, err := runSmall(t, NewEngine(), text, &gauge{})
		var limit *LimitError
		if made := memoryNow().TotalAlloc - before; !errors.As(err, &limit) || limit.Resource != lua.Bytes || made > 8<<20 {
			t.Errorf("%s ends with %v after it allocated %d bytes", text, err, made)
		}
	}
}

// TestGarbageIsFreed: what a script cannot reach does not count, so Go must not keep it.
func TestGarbageIsFreed(t *testing.T) {
	for _, text := range []string{
		"local function f(d) if d > 0 then f(d - 1) else local a, b, c, v = 1, 1, 1, s .. d end end for d = 1000, 1, -5 do f(d) end",
		"local function f(d) if d > 0 then unpack(t, 1, 7000) f(d - 1) end end f(150)",
		"local function f(d) if d > 0 then unpack(t, 1, 7000) f(d - 1) else redis.call('heap') end end f(150) do return end",
		"for i = 1, 20 do t[i] = coroutine.create(function() local v = s:rep(4) end) coroutine.resume(t[i]) end",
		"local f = loadstring('local n = 1 return n' .. ('..n'):rep(100)) for i = 1, 3000 do t[i] = f() end",
	} {
		g, before := &gauge{}, int64(memoryNow().HeapAlloc)
		v, err := runSmall(t, NewEngine(), text+" redis.call('heap')", g)
		if err != nil || v.IsError() || g.heap-before > 4<<20 {
			t.Errorf("%s holds %d bytes, and ends with %s %v", text, g.heap-before, v.Text(), err)
		}
	}
}

// TestLastArgumentsDoNotCount: another node has not run the same script before.
func TestLastArgumentsDoNotCount(t *testing.T) {
	e := NewEngine()
	if _, err := runSmall(t, e, "ARGV[1] = s:rep(8)", echo{}); err != nil {
		t.Fatal(err)
	}
	half := make([]byte, 600<<10)
	_, used := runSmall(t, e, "", echo{}, half, half)
	_, fresh := runSmall(t, NewEngine(), "", echo{}, half, half)
	if (used == nil) != (fresh == nil) {
		t.Errorf("a used engine ends with %v, a new one with %v", used, fresh)
	}
}

func TestRegisteredFunctionsCount(t *testing.T) {
	for _, call := range []string{
		"('f' .. i, function() return s end)", "{function_name = 'f' .. i, description = s, callback = function() end}",
	} {
		l, err := CompileLibrary("#!lua name=l\nfor i = 1, 100 do local s = ('x'):rep(1e5) redis.register_function"+call+" end",
			smallMemory)
		if err != nil {
			t.Fatal(err)
		}
		var limit *LimitError
		if _, _, err := NewFunctionEngine().Functions(l, smallMemory); !errors.As(err, &limit) {
			t.Errorf("%s: %v", call, err)
		}
	}
}

// TestCostOfCode: compiled code takes no more memory than it counts for.
func TestCostOfCode(t *testing.T) {
	for _, piece := range []string{
		"a()", "a=a.a ", "a=function()end ", "a" + strings.Repeat("''", 10) + ";", "a=a..a..a ", "a={a,a,a}", "a,a=a ", "x=x+a.a.a.a ",
	} {
		before := memoryNow().HeapAlloc
		s, err := Compile("h", "local x "+strings.Repeat(piece, 2000), smallMemory)
		if err != nil {
			t.Fatal(err)
		}
		if retained := int64(memoryNow().HeapAlloc - before); retained > s.CompileCost.Bytes {
			t.Errorf("%s takes %d bytes, and counts for %d", piece, retained, s.CompileCost.Bytes)
		}
	}
}

// TestNestedSumsCompile: the compiler looks at the right side of x = x + ... twice. That must not
// double the work with each level.
func TestNestedSumsCompile(t *testing.T) {
	if _, err := Compile("h", strings.Repeat("local x x = x + function() ", 50)+strings.Repeat("end ", 50), smallMemory); err != nil {
		t.Fatal(err)
	}
}

func TestCostWithin(t *testing.T) {
	high := Limits{StepsMax: 1 << 40, BytesMax: 1 << 40, StrictAccounting: true}
	for _, c := range []struct{ set, effective Limits }{{smallMemory, lua.DefaultLimits}, {high, high}} {
		for more := int64(-1); more <= 1; more++ {
			for _, cost := range []CompileCost{{Steps: c.effective.StepsMax + more}, {Bytes: c.effective.BytesMax + more}} {
				if cost.Within(c.set) != (more <= 0) || !cost.Within(Limits{}) {
					t.Errorf("%v within %v: %v", cost, c.set, cost.Within(c.set))
				}
			}
		}
	}
}

// TestRunsLeaveNothing: neither the settings of cjson nor registered functions reach the next run.
func TestRunsLeaveNothing(t *testing.T) {
	l, err := CompileLibrary(`#!lua name=l
		for i = 1, 20 do local garbage = ('x'):rep(1e5) end
		redis.register_function{function_name = 'f', description = ('x'):rep(3e5), callback = function()
			return cjson.encode(1.125), cjson.encode_number_precision(1)
		end}`, smallMemory)
	if err != nil {
		t.Fatal(err)
	}
	e := NewFunctionEngine()
	for i := range 6 {
		if v, err := e.Run(RunRequest{Library: l, FunctionName: "f", Limits: smallMemory}); string(v.Text()) != "1.125" {
			t.Fatalf("run %d gives %s, %v", i, v.Text(), err)
		}
	}
}
