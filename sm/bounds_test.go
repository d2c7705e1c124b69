package sm

import (
	"fmt"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/redoubt-db/redoubt/command"
)

const tooMuch = "-ERR the request would write more than max-result-size allows; where that is 0, a quarter of the memory of the member " +
	"that has least: raise it, or do the work in parts|"

// newTypedRig is a rig with the real commands, at a semantics version.
func newTypedRig(t *testing.T, version uint64) *rig {
	r := newRig(t, vfs.NewMem())
	r.o.CommandTable = command.NewTable(command.Families()...)
	r.reopen()
	r.do(fmt.Sprint(" SEMANTICS ", version))
	return r
}

// TestResultBound: commands whose result is larger than their arguments are refused beyond
// max-result-size, and leave nothing.
func TestResultBound(t *testing.T) {
	r := newTypedRig(t, NewestSemantics)
	for i := range 10 {
		var numbers []string
		for j := range 100 {
			numbers = append(numbers, fmt.Sprint(i*100+j))
		}
		args := strings.Join(numbers, " ")
		r.expect(r.do("SADD s "+args), ":100|")
		r.do("RPUSH l " + args)
		r.do("ZADD z 1 " + strings.Join(numbers, " 1 "))
		r.do("HSET h " + args)
	}
	r.do("SETRANGE long 99999 x")
	r.do("GEOADD g 13 38 a 13 38 b")
	payload := strings.SplitN(r.do("DUMP long"), "|", 2)[0]
	if payload == "$-1" {
		t.Fatal("no dump")
	}
	r.expect(r.do(" CONFIG max-result-size 100000"), "+OK|")
	before := r.do("DBSIZE")
	for _, line := range []string{
		"COPY s d", "COPY l d", "COPY z d", "COPY h d", "COPY long d", "SUNIONSTORE d s", "SINTERSTORE d s s", "SDIFFSTORE d s x",
		"ZUNIONSTORE d 1 z",
		"ZINTERSTORE d 2 z z", "ZDIFFSTORE d 1 z", "ZRANGESTORE d z 0 -1", "SORT l BY nosort STORE d", "SORT l BY nosort GET long STORE d",
		"BITOP NOT d long",
		"BITOP ONE d long long", "SPOP s 500", "LTRIM l 100 -101",
	} {
		if got := r.do(line); got != tooMuch {
			t.Errorf("%s = %.200s, want %s", line, got, tooMuch)
		}
	}
	r.expect(r.do("DBSIZE"), before)
	r.expect(r.do("SCARD s"), ":1000|")
	r.expect(r.do("LLEN l"), ":1000|")
	// The commands of a MULTI block share the allowance.
	r.expect(r.multi(nil, "SADD a 1", "COPY s d", "SADD a 2", "SCARD a"), aborted(tooMuch))
	r.expect(r.do("EXISTS a"), ":0|")
	// Large keys may still be changed, moved and deleted.
	for _, c := range [][2]string{{"LTRIM l 400 500", "+OK|"}, {"LLEN l", ":101|"}, {"RENAME s t", "+OK|"}, {"SETBIT long 1 1", ":0|"},
		{"APPEND long y", ":100001|"}, {"DEL l h", ":2|"}, {"FLUSHALL", "+OK|"}} {
		if got := r.do(c[0]); got != c[1] {
			t.Errorf("%s = %s, want %s", c[0], got, c[1])
		}
	}
}

// TestResultBoundOfMemory checks that without max-result-size the member with the least memory sets
// the bound, as long as it is a member.
func TestResultBoundOfMemory(t *testing.T) {
	r := newTypedRig(t, NewestSemantics)
	r.do("SETRANGE s 99999 x")
	for _, step := range []struct{ config, want string }{
		{" CONFIG member-memory/1 1000000000 member-memory/2 2000000000", ":100000|"},
		{" CONFIG member-memory/2 400000", tooMuch},
		{" CONFIG max-result-size 1000000", ":100000|"},
		{" CONFIG max-result-size 0", tooMuch},
		{" CONFIG member-memory/2 0", ":100000|"},
	} {
		r.expect(r.do(step.config), "+OK|")
		if got := r.do("BITOP NOT d s"); got != step.want {
			t.Errorf("behind%s BITOP NOT = %s, want %s", step.config, got, step.want)
		}
		r.reopen()
		if got := r.do("BITOP NOT d s"); got != step.want {
			t.Errorf("behind%s and a restart BITOP NOT = %s, want %s", step.config, got, step.want)
		}
	}
}

// TestStringBound: proto-max-bulk-len bounds strings that grow in place, from its semantics version
// on.
func TestStringBound(t *testing.T) {
	const tooLong = "-ERR string exceeds maximum allowed size (proto-max-bulk-len)|"
	for _, c := range []struct {
		version uint64
		line    string
		want    string
	}{
		{NewestSemantics, "SETBIT a 8388608 1", tooLong},
		{NewestSemantics, "SETBIT a 8388607 1", ":0|"},
		{NewestSemantics, "SETRANGE b 1048576 x", tooLong},
		{NewestSemantics, "SETRANGE b 1048575 x", ":1048576|"},
		{NewestSemantics, "BITFIELD c SET u8 8388601 1", tooLong},
		{NewestSemantics, "BITFIELD c SET u8 8388600 1", "*1|:0|"},
		{9, "SETBIT a 8388608 1", ":0|"},
	} {
		r := newTypedRig(t, c.version)
		r.do(" CONFIG proto-max-bulk-len 1048576")
		if got := r.do(c.line); got != c.want {
			t.Errorf("at version %d %s = %s, want %s", c.version, c.line, got, c.want)
		}
		if c.version > 9 && c.want != tooLong {
			r.expect(r.do("APPEND "+strings.Fields(c.line)[1]+" x"), tooLong)
		}
	}
}
