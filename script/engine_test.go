package script

import (
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/resp"
	"github.com/redoubt-db/redoubt/script/lua"
)

// echo replies with its arguments: as a status, or as an error if the first word says so.
type echo struct{}

func (echo) Call(argv [][]byte, p resp.Protocol) resp.Value {
	if string(argv[0]) == "fail" {
		return resp.Error("ERR as asked")
	}
	return resp.Map(resp.Bulk(argv[0]), resp.Double(1.5))
}
func (echo) Work() int             { return 0 }
func (echo) Known([][]byte) bool   { return true }
func (echo) Allowed([][]byte) bool { return true }

// TestReplies compares with the replies of redis-server 7.0.15 in RESP2.
func TestReplies(t *testing.T) {
	e := NewEngine()
	for _, c := range []struct{ text, want string }{
		{"return 1.9", ":1|"},
		{"return {1, 'a', {2}, false, true, nil, 5}", "*5|:1|$1|a|*1|:2|$-1|:1|"},
		{"return {ok='a\\nb'}", "+a b|"},
		{"return {ok='a\\0b'}", "+a|"},
		{"error('a\\0b', 0)", "-ERR a script: h, on @user_script:1.|"},
		{"return {err='MY x', 1}", "-MY x|"},
		{"return {err=5}", "*0|"},
		{"return {double=3.7}", "$18|3.7000000000000002|"},
		{"return {map={a=1}}", "*2|$1|a|:1|"},
		{"return {verbatim_string={format='txt',string='x'}}", "$1|x|"},
		{"redis.setresp(3) return {false}", "*1|:0|"},
		{"return redis.call('x', 1)", "*2|$1|x|$3|1.5|"},
		{"redis.setresp(3) return tostring(redis.call('x').map.x.double)", "$3|1.5|"},
		{"return redis.pcall('fail')", "-ERR as asked|"},
		{"return redis.call('fail')", "-ERR as asked script: h, on @user_script:1.|"},
		{"local ok, e = pcall(redis.call, 'fail') return e", "$12|ERR as asked|"},
		{"\nerror('x')", "-ERR user_script:2: x script: h, on @user_script:2.|"},
		{"return x", "-ERR user_script:1: Script attempted to access nonexistent global variable 'x' script: h, on @user_script:1.|"},
		{"x = 1", "-ERR user_script:1: Attempt to modify a readonly table script: h, on @user_script:1.|"},
		{"return {KEYS[1], ARGV[1], #KEYS, #ARGV}", "*4|$1|k|$1|a|:1|:2|"},
		{"return redis.sha1hex('a')", "$40|86f7e437faa5a7fce15d1ddcb9eaeaea377667b8|"},
	} {
		s, err := Compile("h", c.text, lua.DefaultLimits)
		if err != nil {
			t.Fatal(err)
		}
		v, err := e.Run(RunRequest{Script: s, Keys: [][]byte{[]byte("k")}, Args: [][]byte{[]byte("a"), nil}, Commands: echo{},
			Limits: lua.DefaultLimits})
		if err != nil {
			t.Fatal(err)
		}
		if got := strings.ReplaceAll(string(v.Append(nil, resp.RESP2)), "\r\n", "|"); got != c.want {
			t.Errorf("%s = %q, want %q", c.text, got, c.want)
		}
	}
}

// TestLimits: a script cannot pass its limits by returning a value that grows when it is converted.
func TestLimits(t *testing.T) {
	e := NewEngine()
	for _, text := range []string{
		"while true do end",
		"while true do pcall(function() while true do end end) end",
		"local t = {1} for i = 1, 60 do t = {t, t} end return t",
		"local s = 'x' while true do s = s .. s end",
	} {
		s, err := Compile("h", text, lua.DefaultLimits)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := e.Run(RunRequest{Script: s, Commands: echo{}, Limits: lua.Limits{StepsMax: 1e6, BytesMax: 1 << 20,
			StrictAccounting: true}}); err == nil {
			t.Errorf("%s came to an end", text)
		}
	}
}

func TestShebang(t *testing.T) {
	for _, c := range []struct{ text, want string }{
		{"#!lua", "ERR Invalid script shebang"},
		{"#!luax\n", "ERR Unexpected engine in script shebang: #!luax"},
		{"#!lua name=x\n", "ERR Unknown lua shebang option: name=x"},
		{"#!lua flags=no-writes,x\n", "ERR Unexpected flag in script shebang: x"},
		{"#!lua\nreturn 1 +", "ERR Error compiling script (new function): user_script:2: unexpected symbol near '<eof>'"},
		{"#!lua flags=,no-writes\n", "ERR Unexpected flag in script shebang: "},
		{"#!lua \"flags=no-writes\n", "ERR Invalid engine in script shebang"},
		{"#!lua  flags=no-writes  flags= flags='allow-oom' \nreturn 1", ""},
	} {
		s, err := Compile("h", c.text, lua.DefaultLimits)
		if c.want == "" {
			if err != nil || s.Flags != Shebang|NoWrites|AllowOOM {
				t.Errorf("%q: %v", c.text, err)
			}
		} else if err == nil || err.Error() != c.want {
			t.Errorf("%q: %v, want %s", c.text, err, c.want)
		}
	}
}

// TestSeed: runs with equal seeds get equal random numbers, as replicas need, and the next call
// gets new ones.
func TestSeed(t *testing.T) {
	s, err := Compile("h", "return tostring(math.random())", lua.DefaultLimits)
	if err != nil {
		t.Fatal(err)
	}
	draw := func(seed uint32) string {
		v, err := NewEngine().Run(RunRequest{Script: s, Commands: echo{}, Limits: lua.DefaultLimits, RandomSeed: seed})
		if err != nil {
			t.Fatal(err)
		}
		return string(v.Text())
	}
	if first, again, other := draw(1), draw(1), draw(2); first != again || first == other {
		t.Errorf("seeds 1, 1 and 2 give %s, %s and %s", first, again, other)
	}
}
