package command

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/resp"
)

// TestNoOpRepliesLikeWrite checks, in states of all kinds, that whenever ReplyIfNoOp answers, Write
// gives the same reply and changes nothing.
func TestNoOpRepliesLikeWrite(t *testing.T) {
	s := newFixture(t)
	r := rand.New(rand.NewPCG(7, 7))
	word := func(kind string, n int) string { return fmt.Sprint(kind, r.IntN(n)) }
	key := func() string { return word("k", 12) }
	member := func() string { return word("m", 4) }
	oneOf := func(words ...string) string { return words[r.IntN(len(words))] }
	source := func() string { return oneOf(key(), "none") }
	timeout := func() string { return oneOf(" 0", " 0.5", " 2", " -1", " x") }
	end := func() string { return oneOf(" LEFT", " right", " LEFT", " UP") }
	count := func() string { return oneOf("", " COUNT 2", " COUNT 0") }
	lines := []func() string{
		func() string { return "SADD " + key() + " " + member() + " " + member() },
		func() string { return "SADD " + key() + " " + member() },
		func() string { return "SREM " + key() + " " + member() },
		func() string { return "SPOP " + key() },
		func() string { return "SPOP " + key() + " 2" },
		func() string { return "LPOP " + key() },
		func() string { return "RPOP " + key() },
		func() string { return "RPOP " + key() + " 1" },
		func() string { return "LPOP " + key() + " x" },
		func() string {
			return oneOf("BLPOP ", "BRPOP ", "BZPOPMIN ", "BZPOPMAX ") + source() + " " + source() + timeout()
		},
		func() string { return "BRPOPLPUSH " + key() + " " + key() + timeout() },
		func() string { return "BLMOVE " + key() + " " + key() + end() + end() + timeout() },
		func() string {
			return "BLMOVEM " + key() + " " + key() + end() + end() + timeout() +
				oneOf("", " COUNT 2 OBO", " EXACTLY 2 BULK", " COUNT 0 OBO")
		},
		func() string {
			return "BLMPOP" + timeout() + oneOf(" 2 ", " 3 ") + source() + " " + source() + end() + count()
		},
		func() string { return "BZMPOP" + timeout() + " 1 " + key() + oneOf(" MIN", " MAX", " LEFT") + count() },
		func() string { return "LREM " + key() + " 1 " + member() },
		func() string { return "LREM " + key() + " x " + member() },
		func() string { return "RPUSH " + key() + " " + member() },
		func() string { return "ZADD " + key() + " 1 " + member() },
		func() string { return "ZADD " + key() + " CH XX " + word("", 2) + " " + member() + " 1 " + member() },
		func() string { return "ZADD " + key() + " GT -0 " + member() },
		func() string { return "ZADD " + key() + " NX GT 1 " + member() },
		func() string { return "ZADD " + key() + " INCR 0 " + member() },
		func() string { return "ZADD " + key() + " nan " + member() },
		func() string { return "ZREM " + key() + " " + member() },
		func() string { return "ZPOPMIN " + key() },
		func() string { return "ZPOPMAX " + key() },
		func() string { return "ZPOPMIN " + key() + " 3" },
		func() string { return "HSET " + key() + " " + member() + " v" },
		func() string { return "HSETNX " + key() + " " + member() + " v" },
		func() string { return "HEXPIRE " + key() + " 9 FIELDS 1 " + member() },
		func() string { return "HDEL " + key() + " " + member() + " " + member() },
		func() string { return "DEL " + key() },
		func() string { return "UNLINK " + key() + " " + key() },
		func() string { return "SETNX " + key() + " v" },
		func() string { return "SET " + key() + " v NX" },
		func() string { return "SET " + key() + " v nx PX 30000" },
		func() string { return "SET " + key() + " v EX 9 Nx" },
		func() string { return "SET " + key() + " v EX 0 NX" },
		func() string { return "SET " + key() + " v NX GET" },
		func() string { return "SET " + key() + " v NX XX" },
		func() string { return "SET " + key() + " v NX KEEPTTL" },
		func() string { return "SET " + key() + " v XX" },
		func() string { return "PEXPIRE " + key() + " 60000" },
		func() string { return "INCREX " + key() + " UBOUND " + word("", 4) + " EX 60 ENX" },
		func() string { return "INCREX " + key() + " BYINT -2 LBOUND 0 UBOUND " + word("", 4) },
		func() string { return "INCREX " + key() + " UBOUND 1 SATURATE" },
		func() string { return "INCREX " + key() + " UBOUND 0 ENX" },
		func() string { return "INCREX " + key() + " UBOUND 0 EX 0" },
		func() string { return "INCREX " + key() + " BYFLOAT 1 UBOUND 0" },
		func() string { return "XGROUP CREATE " + key() + " g $ MKSTREAM" },
		func() string { return "XADD " + key() + " * a b" },
		func() string { return "XREADGROUP GROUP g c COUNT 1 STREAMS " + key() + " >" },
		func() string { return "XREADGROUP GROUP g c CLAIM 100000000 STREAMS " + key() + " " + key() + " > >" },
		func() string { return "XREADGROUP GROUP g c CLAIM 0 STREAMS " + key() + " >" },
	}
	noOps := map[string]int{}
	for range 200_000 {
		line := lines[r.IntN(len(lines))]()
		name, _, _ := strings.Cut(line, " ")
		want, answered := s.noOp(line)
		before := s.store.Revision()
		got := s.do(line)
		if !answered {
			continue
		}
		noOps[name]++
		if got != want {
			t.Fatalf("%s: ReplyIfNoOp answers %s, Write %s", line, want, got)
		}
		if after := s.store.Revision(); after != before {
			t.Fatalf("%s: ReplyIfNoOp answers %s, and Write takes revision %d", line, want, after)
		}
	}
	for _, spec := range NewTable(Families()...).List() {
		if spec.ReplyIfNoOp != nil && noOps[spec.Name] < 50 {
			t.Errorf("%s: ReplyIfNoOp answered %d times; is it among the lines?", spec.Name, noOps[spec.Name])
		}
	}
}

// noOp returns the reply of ReplyIfNoOp, if there is one.
func (f *fixture) noOp(line string) (reply string, ok bool) {
	var args [][]byte
	for _, word := range strings.Fields(line) {
		args = append(args, []byte(word))
	}
	spec := f.table.Lookup(args[0])
	if spec == nil || spec.ReplyIfNoOp == nil {
		return "", false
	}
	view := f.space.View(0, f.now, f.now, false)
	var c ReadCall
	c.Reset(args, &view, resp.RESP3)
	v, ok := spec.ReplyIfNoOp(&c)
	if !ok || view.Need() != 0 {
		return "", false
	}
	return flat(v.Append(nil, resp.RESP3)), true
}
