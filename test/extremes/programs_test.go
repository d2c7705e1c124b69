package extremes

import (
	"math/rand/v2"
	"regexp"
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/script"
)

// A random program makes a few extreme values, and applies one operation to them: for ever, or once
// for its reply, or keeping every result. In programGrammar, <name> stands for one of the lines of
// that name. The values are the strings s and z, which are equal, the table t, the list of
// arguments a and the number n. A program makes only those that its operation uses.
var programGrammar = map[string][]string{
	"bytes": {"300", "6e3", "1e5", "1e6", "4e6", "2e7", "5e7"},
	"count": {"2^12", "2^17", "2^19"},
	"piece": {"'x'", "'1'", "'.'", "' '", "'a()'", "'%a'", "'%0'", "'[1],'", "'\\1'", "'x?'"},
	"s":     {"rep(<piece>,<bytes>)"},
	"n":     {"1e308", "5e-324", "0.1", "2^31", "-2^31", "2^53", "0/0"},
	"t": {
		"for i=1,<count> do t[i]=i+0.5 end",
		"local c=<count> for i=1,c do t[i]=i end for i=1,c do t[i]=nil end",
		"for i=1,<count> do t[-i]=i end for k in pairs(t) do t[k]=nil end",
		"local c=<count> for i=1,c do t[i]=i end for i=1,17 do t['k'..i]=1 end c=c+1 while c<2^32 do t[c]=1 c=c*2 end",
		"for i=1,98 do t=setmetatable({},{__index=t,__newindex=t}) end",
		"for i=1,27 do t={t,t} end",
		"for i=1,1000 do t[i]=s end",
	},
	"element": {"s", "n", "'big'", "1"},
	"value":   {"s", "t", "n", "z", "1", "unpack(a)"},
	"function": strings.Fields(`assert error next pcall rawequal rawget rawset select tonumber tostring unpack loadstring
		string.byte string.char string.find string.format string.gsub string.lower string.match string.rep string.reverse string.sub
		table.concat table.getn table.insert table.maxn table.remove table.sort math.fmod math.max math.pow math.sin bit.bor
		cjson.encode cjson.decode cmsgpack.pack cmsgpack.unpack struct.pack struct.unpack struct.size
		redis.sha1hex redis.error_reply redis.acl_check_cmd redis.pcall`),
	"command": {
		"'set','k',s", "'append','k',s", "'rpush','l',s", "'hset','h',s,z", "'sadd','e',s", "'publish','c',s", "'xadd','x','*','f',s",
		"'get','big'", "'copy','big','k','replace'", "'bitcount','big'", "'dump','big'", "'incrbyfloat','big',1",
		"'mget',unpack(a)", "'mget',unpack(a)", "'exists',unpack(a)",
	},
	"operation": {
		"<function>(<value>)", "<function>(<value>,<value>)", "<function>(<value>,<value>,<value>)",
		"redis.pcall(<command>)", "redis.pcall(<command>)", "redis.pcall(<command>)",
		"#t", "t.missing", "table.foreach(t,rawequal)", "cjson.encode(t)", "table.maxn(t)",
		"tonumber(s)", "({[s]=1})[z]", "s<z", "s..n", "string.find('x',s)", "string.gsub(s,'',z)",
		"string.format('%99.99f',n)", "pcall(" + strings.Repeat("pcall,", 80) + "assert,unpack(a))", "loadstring(rep(<code>,4e6))",
	},
	"code": {"'a()'", "'a=a.a '", "'a=function()end '"},
	"use": {
		"local function f() return <operation> end while true do pcall(f) end",
		"while true do local v = <operation> end",
		"while true do local v = <operation> end",
		"local all={} for i=1,1e9 do all[i] = <operation> end",
		"local function f() local v = <operation> f() end while true do pcall(coroutine.wrap(f)) end",
		"local function f(d) if d>0 then f(d-1) else local _,_,_,_,v = 1,1,1,1,<operation> end end for d=5000,1,-9 do f(d) end",
		"return <reply>",
	},
	"reply": {"t", "t", "a", "{map={[s]=t}}", "<operation>"},
}

// programValues define the values, each listed before those that it needs.
var programValues = []struct {
	use  *regexp.Regexp
	code string
}{
	{regexp.MustCompile(`\(a\)|return a$`), "local a={} for i=1,7000 do a[i]=<element> end"},
	{regexp.MustCompile(`\bt\b`), "local t={} <t>"},
	{regexp.MustCompile(`'big'`), "redis.call('set','big',s)"},
	{regexp.MustCompile(`\bz\b`), "local z=s:sub(1)"},
	{regexp.MustCompile(`\bs\b`), "local s=<s>"},
	{regexp.MustCompile(`\bn\b`), "local n=<n>"},
	{regexp.MustCompile(`[=(]rep\(`), "local function rep(piece,bytes) return piece:rep(bytes/#piece) end"},
}

var programSymbol = regexp.MustCompile(`<[a-z]+>`)

// randomProgram returns a script for EVAL without keys that tries to take much time or memory. Most
// end only by a limit.
func randomProgram(r *rand.Rand) string {
	text := expandProgram(r, "<use>")
	for _, v := range programValues {
		if v.use.MatchString(text) {
			text = expandProgram(r, v.code) + " " + text
		}
	}
	return text
}

func expandProgram(r *rand.Rand, text string) string {
	return programSymbol.ReplaceAllStringFunc(text, func(symbol string) string {
		lines := programGrammar[strings.Trim(symbol, "<>")]
		return expandProgram(r, lines[r.IntN(len(lines))])
	})
}

// TestProgramsCompile: a program with a mistake in its syntax would test nothing.
func TestProgramsCompile(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 1))
	for range 300 {
		text := randomProgram(r)
		if _, err := script.Compile("", text, script.Limits{}); err != nil {
			t.Fatalf("%s: %v", text, err)
		}
	}
}
