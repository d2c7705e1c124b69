package differential

import (
	"fmt"
	"strconv"
	"strings"
)

// familyScripts has a run of its own: see TestDifferentialScripts.
const familyScripts = "scripts"

// A script is a few statements over what the libraries give and what commands reply. It has no loop
// without an end, and no table that lists its keys by address.
var scriptCommands = []command{
	{line: "EVAL script 0", weight: 30, neverMutated: true},
	{line: "EVAL script #key", weight: 8, neverMutated: true},
	{line: "EVAL script #key value+", weight: 12, neverMutated: true},
	{line: "EVAL luaerror 0", weight: 4, neverMutated: true},
	{line: "EVALSHA sha 0", weight: 1, neverMutated: true},
	{line: "SCRIPT EXISTS sha+", weight: 1, neverMutated: true},
	{line: "SET string value", weight: 4},
	{line: "HSET hash ( field value )+", weight: 4},
	{line: "RPUSH list value+", weight: 4},
	{line: "ZADD zset ( weight member )+", weight: 4, neverMutated: true},
}

// calledLines are commands whose replies are the same in both, in this order.
var calledLines = []string{
	"SET string value", "GET string", "APPEND string value", "INCRBY string int", "INCRBYFLOAT string float", "STRLEN string",
	"GETRANGE string index index",
	"SETNX string value", "MGET string+", "DEL key+", "EXISTS key+", "TYPE key", "EXPIRE key seconds", "PERSIST key",
	"HSET hash ( field value )+", "HGET hash field", "HMGET hash field+", "HLEN hash", "HINCRBY hash field int", "HDEL hash field+",
	"RPUSH list value+", "LPUSH list value+", "LRANGE list index index", "LPOP list", "LLEN list", "LINDEX list index",
	"LREM list index value",
	"SADD set member+", "SREM set member+", "SCARD set", "SISMEMBER set member",
	"ZADD zset ( weight member )+", "ZSCORE zset member", "ZRANGE zset index index [ WITHSCORES ]", "ZINCRBY zset weight member",
	"ZRANK zset member", "ZCARD zset",
	"PING", "ECHO value", "GET", "NOPE", "SUBSCRIBE channel",
}

// luaString is a literal.
func luaString(s string) string {
	var b strings.Builder
	b.WriteByte('"')
	for _, c := range []byte(s) {
		if c < ' ' || c >= 0x7f || c == '"' || c == '\\' {
			fmt.Fprintf(&b, "\\%03d", c)
		} else {
			b.WriteByte(c)
		}
	}
	b.WriteByte('"')
	return b.String()
}

// scriptText is a script that gathers what it finds in r.
func scriptText(g *generator) string {
	var b strings.Builder
	b.WriteString("local r, s, n, t = {}, 'abc 12,x=3', 7, {1, 2.5, 'x', a = 1}\n")
	for range 1 + g.IntN(6) {
		switch g.IntN(8) {
		case 0, 1, 2:
			b.WriteString("r[#r + 1] = " + g.redisCall() + "\n")
		case 3:
			b.WriteString("s = " + g.luaText() + "\n")
		case 4:
			b.WriteString("n = " + g.luaNumber() + "\n")
		case 5:
			fmt.Fprintf(&b, "for i = 1, %d do t[%s] = %s end\n", g.IntN(6), g.one("i", "#t + 1", "'k' .. i", "i * 2"),
				g.one("i", "s", "nil", "{i}"))
		case 6:
			fmt.Fprintf(&b, "if %s then r[#r + 1] = %s end\n",
				g.one("n > 3", "s < 'b'", "t.a", "KEYS[1]", "#ARGV == 1", "type(r[1]) == 'table'"), g.one("n", "s", "t"))
		case 7:
			b.WriteString("r[#r + 1] = " + g.one("s", "n", "t", "true", "false", "tostring(n)", "redis.status_reply(s)",
				"redis.error_reply('no ' .. n)", "KEYS", "ARGV") + "\n")
		}
	}
	b.WriteString("return " + g.one("r", "r", "r", "s", "n", "t", "r[1]", "cjson.encode(t)", "cjson.encode(r)", "cmsgpack.pack(r)",
		"cmsgpack.unpack(cmsgpack.pack(t))", "#r", "nil"))
	return b.String()
}

// redisCall is a call of a command.
func (g *generator) redisCall() string {
	args := g.called()
	for i := range args {
		if _, err := strconv.Atoi(args[i]); err != nil || g.oneIn(3) {
			args[i] = luaString(args[i])
		}
	}
	return g.one("redis.call", "redis.pcall", "redis.pcall") + "(" + strings.Join(args, ", ") + ")"
}

func (g *generator) luaText() string {
	pattern := luaString(g.one("%a+", "(%w)(%d*)", "[^,]*", "x=(%d)", "^a", ".$", "%s*", "%f[%d]%d+", "", "%b()", "(", "%"))
	switch g.IntN(8) {
	case 0:
		return fmt.Sprintf("(s:gsub(%s, %s))", pattern, g.one("'<%0>'", "'%1'", "string.upper", "{a = 'b'}", "''"))
	case 1:
		return fmt.Sprintf("tostring(s:match(%s))", pattern)
	case 2:
		return fmt.Sprintf("string.format(%s, n)", luaString(g.one("%d", "%5.2f", "%g", "%x", "%e", "%-8s|", "%q", "%c", "%05d")))
	case 3:
		return g.one("cjson.encode(t)", "cjson.encode({n, s})", "cjson.encode(cjson.decode('{\"a\":[1,null,\"x\"],\"b\":1e3}'))")
	case 4:
		return fmt.Sprintf("s:sub(%d, %d)", g.IntN(9)-4, g.IntN(9)-4)
	case 5:
		return "s .. " + g.one("n", "s", "#t", "'-'", luaString(value(g)))
	case 6:
		return g.one("table.concat({n, s, 1}, ',')", "s:rep(2)", "s:reverse()", "s:upper()", "redis.sha1hex(s)", "struct.pack('>I4', 7)",
			"bit.tohex(n)")
	}
	return luaString(value(g))
}

func (g *generator) luaNumber() string {
	return g.one("n + 1", "n * 1.5", "n / 3", "n % 4", "-n", "#s", "#t", "n ^ 2", "math.floor(n)", "math.max(n, 3)", "tonumber('0x1f')",
		"bit.band(n, 12)", "select('#', unpack(t))",
		"s:byte()", "s:find(',', 1, true)", "1e15", "1 / 0", "string.len(s)", "tonumber(ARGV[1]) or 0")
}

// luaError is a script that fails.
func luaError(g *generator) string {
	return g.one("return = 1", "x = 1", "return x", "local t = nil return t.x", "error('no')", "error({err = 'ERR mine'})",
		"return redis.call('NOPE')", "return redis.call()",
		"return redis.call('GET', {})", "redis.call('LPUSH', 'string', 1) error('late')", "return 'a' .. {}",
		"return {1, 2, {err = 'in'}, 3}", "return {ok = 'fine'}", "return {err = 'gone'}",
		"return {1, nil, 3}", "return 3.99", "return -0.5", "return true", "return false", "for i = 1, 'x' do end", "\nreturn #5")
}
