package sm

import (
	"fmt"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/keyspace"
)

// TestScriptsSeeRedis74FromItsVersion checks that entries before SemanticsOfRelease4 keep the
// results of Redis 7.0, also on an engine that has run scripts of both versions.
func TestScriptsSeeRedis74FromItsVersion(t *testing.T) {
	const refused = "-ERR This Redis command is not allowed from script|"
	r := newRig(t, vfs.NewMem())
	r.o.CommandTable = command.NewTable(command.Families()...)
	r.reopen()
	r.do(fmt.Sprint(" SEMANTICS ", keyspace.SemanticsOfRelease4-1))
	r.do("SADD set a b c d e f g h")
	r.do("RPUSH list a b c")
	r.do("XGROUP CREATE stream g $ MKSTREAM")
	r.says("FUNCTION|LOAD|#!lua name=v\nlocal v = redis.REDIS_VERSION redis.register_function('v', function() return v end)", "$1|v|")
	call := func(line string) string {
		return "EVAL|return redis.pcall('" + strings.ReplaceAll(line, " ", "','") + "')|0"
	}
	cases := []struct{ line, before, after string }{
		{"EVAL|return {redis.REDIS_VERSION, redis.REDIS_VERSION_NUM}|0", "*2|$6|7.0.15|:458767|", "*2|$5|7.4.0|:459776|"},
		{"FCALL|v|0", "$6|7.0.15|", "$5|7.4.0|"},
		{"EVAL|return #redis.call('SSCAN', 'set', 0, 'COUNT', 1)[2]|0", ":1|", ":8|"},
		{call("OBJECT ENCODING set"), "$9|hashtable|", "$8|listpack|"},
		{call("OBJECT ENCODING list"), "$9|quicklist|", "$8|listpack|"},
		{call("BLPOP none list 0"), refused, "*2|$4|list|$1|a|"},
		{call("BLPOP none 0"), refused, "$-1|"},
		{call("BRPOP none 0"), refused, "$-1|"},
		{call("BLMOVE none list LEFT LEFT 0"), refused, "$-1|"},
		{call("BRPOPLPUSH none list 0"), refused, "$-1|"},
		{call("BZPOPMIN none 0"), refused, "$-1|"},
		{call("BZPOPMAX none 0"), refused, "$-1|"},
		{call("XREAD BLOCK 0 STREAMS stream $"), "-ERR XREAD command is not allowed with BLOCK...", "$-1|"},
		{call("XREADGROUP GROUP g c BLOCK 0 STREAMS stream >"), "-ERR XREADGROUP command is not allowed with BLOCK...", "$-1|"},
		{call("WAIT 1 0"), "-ERR...", ":0|"},
		{call("WAIT 1 -1"), "-ERR...", "-ERR timeout is negative|"},
		{call("WAITAOF 0 1 0"), "-ERR...", "*2|:0|:0|"},
	}
	for _, c := range cases {
		r.says(c.line, c.before)
	}
	r.do(fmt.Sprint(" SEMANTICS ", keyspace.SemanticsOfRelease4))
	for _, c := range cases {
		r.says(c.line, c.after)
	}
}

// TestScriptsSeeRelease5FromItsVersion is the same for what followed in SemanticsOfRelease5.
func TestScriptsSeeRelease5FromItsVersion(t *testing.T) {
	r := newRig(t, vfs.NewMem())
	r.o.CommandTable = command.NewTable(command.Families()...)
	r.reopen()
	r.do(fmt.Sprint(" SEMANTICS ", keyspace.SemanticsOfRelease5-1))
	r.do("ZADD z 19.99 a")
	r.do("SADD set h g f e d c b a")
	r.do("XGROUP CREATE stream g $ MKSTREAM")
	call := func(line string) string {
		return "EVAL|return redis.pcall('" + strings.ReplaceAll(line, " ", "','") + "')|0"
	}
	cases := []struct{ line, before, after string }{
		{call("ZSCORE z a"), "$18|19.989999999999998|", "$5|19.99|"},
		{"EVAL|return redis.call('ECHO', 0.1)|0", "$19|0.10000000000000001|", "$3|0.1|"},
		{"EVAL|return redis.call('ECHO', 1e17)|0", "$5|1e+17|", "$18|100000000000000000|"},
		{"EVAL|return table.concat(redis.call('SMEMBERS', 'set')) == 'hgfedcba'|0", "$-1|", ":1|"},
		{call("ZSCAN z 0 NOSCORES"), "-ERR syntax error|", "*2|$1|0|*1|$1|a|"},
		{call("HSETEX h XX FIELDS 1 f v"), "-ERR...", ":0|"},
		{call("HSETEX h NX FIELDS 1 f v"), "-ERR...", ":1|"},
		{call("HSETEX h NX FIELDS 1 g v"), "-ERR...", ":0|"},
		{call("HSETEX h XX FNX FIELDS 1 g v"), "-ERR...", ":1|"},
		{call("HSETEX h XX NX FIELDS 1 g v"), "-ERR...", "-ERR syntax error|"},
		{call("SCRIPT SHOW x"), "-ERR Unknown Redis command...", "-ERR This Redis command is not allowed..."},
		{call("XREADGROUP GROUP g polls STREAMS stream >"), "$-1|", "$-1|"},
		{call("XREADGROUP GROUP g blocks BLOCK 0 STREAMS stream >"), "$-1|", "$-1|"},
		{call("XCLAIM stream g claims 0 1"), "*0|", "*0|"},
		{"EVAL|return #redis.call('XINFO', 'CONSUMERS', 'stream', 'g')|0", ":0|", ":3|"},
	}
	for _, c := range cases {
		r.says(c.line, c.before)
	}
	r.do(fmt.Sprint(" SEMANTICS ", keyspace.SemanticsOfRelease5))
	for _, c := range cases {
		r.says(c.line, c.after)
	}
}
