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
