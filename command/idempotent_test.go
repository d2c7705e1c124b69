package command

import (
	"bytes"
	"strings"
	"testing"
)

// TestIdempotentWrites repeats a sample of each such command on keys of all types, and on a missing
// key.
func TestIdempotentWrites(t *testing.T) {
	const fields = " FIELDS 1 m"
	idempotent := "SET @ v|SET @ GET NX|SETNX @ v|SETEX @ 9 v|PSETEX @ 900 v|GETEX @ EX 9|SETRANGE @ 1 v|SETBIT @ 3 1|MSET @ v|" +
		"MSETNX @ v|MSETEX 1 @ v EX 9|DELEX @ IFEQ 1|DELIFEQ @ 1|DEL @|UNLINK @|EXPIRE @ 9|PEXPIRE @ 900|EXPIREAT @ 9000|" +
		"PEXPIREAT @ 9000000|PERSIST @|RESTORE @ 0 x|HSET @ m 2|HSETNX @ n 2|HMSET @ m 2|HDEL @ m|HEXPIRE @ 9" + fields +
		"|HPEXPIRE @ 900" + fields + "|HEXPIREAT @ 9000" + fields + "|HPEXPIREAT @ 9000000" + fields + "|HPERSIST @" + fields +
		"|HGETEX @ EX 9" + fields + "|HSETEX @ EX 9" + fields + " 2|SADD @ n|SREM @ m|LSET @ 0 n|ZADD @ GT 2 INCR|ZREM @ m|" +
		"ZREMRANGEBYSCORE @ 0 1|ZREMRANGEBYLEX @ - [m|GEOADD @ 1 1 m|PFADD @ n|XDEL @ 1-1|XACK @ g 1-1|BF.ADD @ n|BF.MADD @ n|" +
		"JSON.SET @ $ [3]|JSON.MSET @ $ [3]|JSON.MERGE @ $ [3]|JSON.DEL @|JSON.FORGET @ $|VADD @ VALUES 1 2 n|VREM @ m|VSETATTR @ m {}"
	f := newFixture(t)
	isIdempotent := func(line string) (name string, ok bool) {
		argv := bytes.Fields([]byte(line))
		spec := f.table.Lookup(argv[0])
		return spec.Name, spec.IsIdempotent != nil && spec.IsIdempotent(argv)
	}
	tested := map[string]bool{}
	for line := range strings.SplitSeq(strings.ReplaceAll(idempotent, "@", "k"), "|") {
		name, ok := isIdempotent(line)
		if tested[name] = true; !ok {
			t.Errorf("%s is not declared idempotent", line)
		}
		for create := range strings.SplitSeq("PING|SET k 1|HSET k m 1 o 1|SADD k m o|RPUSH k m o|ZADD k 1 m 2 o|XADD k 1-1 f v|"+
			"BF.ADD k m|JSON.SET k $ [1,2]|VADD k VALUES 1 1 m", "|") {
			f.do("DEL k")
			if create != "PING" {
				f.do(create)
			}
			f.do(line)
			once := f.do("DUMP k") + f.do("PTTL k")
			if f.do(line); f.do("DUMP k")+f.do("PTTL k") != once {
				t.Errorf("after %s, a second %s changes the key", create, line)
			}
		}
	}
	for _, spec := range f.table.List() {
		if spec.IsIdempotent != nil && !tested[spec.Name] {
			t.Errorf("%s needs a sample", spec.Name)
		}
	}
	for _, line := range []string{"SET k v EX 9 get", "ZADD k XX incr 1 m", "JSON.DEL k $[0]", "ZREMRANGEBYRANK k 0 0", "GETDEL k"} {
		if _, ok := isIdempotent(line); ok {
			t.Errorf("%s is declared idempotent", line)
		}
	}
}
