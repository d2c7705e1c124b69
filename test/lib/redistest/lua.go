package redistest

import (
	"fmt"
	"math/rand/v2"
	"net"
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/script/lua"
	"github.com/redoubt-db/redoubt/test/lib/wire"
)

// Scripts makes random scripts, and compares what they return or raise in a new state and in
// redis-server.
func Scripts(t *testing.T, cases int, seed uint64, newState func() *lua.State, random func(r *rand.Rand) string) {
	conn := Start(t).Dial(t)
	r := rand.New(rand.NewPCG(seed, 0))
	const atOnce, tooMany = 200, 20
	for done, different := 0, 0; done < cases && different < tooMany; done += atOnce {
		texts := make([]string, atOnce)
		for i := range texts {
			texts[i] = random(r)
		}
		got, want := Run(t, newState(), texts...), Eval(t, conn, showScript, texts...)
		for i := range texts {
			if normalizeNaN(got[i]) != normalizeNaN(want[i]) {
				different++
				t.Errorf("%s\n gives %s\n redis %s", texts[i], got[i], want[i])
			}
		}
	}
}

// normalizeNaN removes the sign of NaN, which our Lua does not keep.
func normalizeNaN(s string) string { return strings.ReplaceAll(s, "-nan", "nan") }

// Run runs scripts in a state, and returns a line for each: its results, or the error.
func Run(t testing.TB, s *lua.State, texts ...string) []string {
	t.Helper()
	chunk, err := lua.Compile("@user_script", showScript)
	if err != nil {
		t.Fatal(err)
	}
	argv := s.NewTable(0, 0)
	for i, text := range texts {
		argv.SetInt(i+1, lua.String(text))
	}
	s.Globals().SetText("ARGV", argv.Value())
	results, err := s.Run(s.Load(chunk), lua.DefaultLimits)
	if err != nil {
		t.Fatal(err)
	}
	lines := make([]string, len(texts))
	for i := range lines {
		lines[i], _ = results[0].Table().GetInt(i + 1).Text()
	}
	return lines
}

// Pick returns a random one of its arguments.
func Pick[T any](r *rand.Rand, all ...T) T { return all[r.IntN(len(all))] }

// Quote returns a text as a Lua string literal.
func Quote(s string) string {
	var b strings.Builder
	b.WriteByte('"')
	for i := range len(s) {
		if c := s[i]; c < ' ' || c >= 0x7f || c == '"' || c == '\\' {
			fmt.Fprintf(&b, "\\%03d", c)
		} else {
			b.WriteByte(c)
		}
	}
	b.WriteByte('"')
	return b.String()
}

// showScript runs each text of ARGV as a script of its own, and returns a line for each. Both
// engines run it.
const showScript = `
local show
function show(v, depth)
	if type(v) == 'string' then
		return '"' .. v:gsub('[%c"\\\128-\255]', function(c) return '\\' .. c:byte() .. ';' end) .. '"'
	elseif type(v) == 'number' then
		return string.format('%.17g', v)
	elseif type(v) == 'table' then
		if depth > 20 then return '...' end
		local all = {}
		for key, value in pairs(v) do all[#all + 1] = show(key, depth + 1) .. '=' .. show(value, depth + 1) end
		return '{' .. table.concat(all, ' ') .. '}'
	elseif type(v) == 'userdata' then
		return tostring(v)
	elseif type(v) == 'function' then
		return 'function'
	end
	return tostring(v)
end
local function line(ok, ...)
	if not ok then return 'error: ' .. tostring((...)) end
	local all = {...}
	for i = 1, select('#', ...) do all[i] = show(all[i], 0) end
	return table.concat(all, ', ')
end
local lines = {}
for i, text in ipairs(ARGV) do
	local f, wrong = loadstring(text, '=it')
	lines[i] = f and line(pcall(f)) or 'error: ' .. wrong
end
return lines`

// Eval runs a script with arguments, which returns strings.
func Eval(t testing.TB, conn net.Conn, script string, args ...string) []string {
	t.Helper()
	r := wire.New(conn).MustDo(t, append([]string{"EVAL", script, "0"}, args...)...)
	if r.Kind != '*' {
		t.Fatalf("redis-server answered %s, want an array", r)
	}
	return r.Texts()
}
