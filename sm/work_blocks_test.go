package sm

import (
	"slices"
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/rdb"
	"github.com/redoubt-db/redoubt/resp"
)

func blockOf(lines ...string) []byte {
	var ops []MultiCommand
	for _, line := range lines {
		ops = append(ops, MultiCommand{Args: words(line)})
	}
	return AppendMulti(nil, nil, ops)
}

// release3 is the semantics version of release 0.3.0, whose logs must end where they did.
const release3 = uint64(keyspace.SemanticsOfLongPops)

// aborted returns the reply to a block that has exceeded the limit of an error reply.
func aborted(reply string) string {
	return "-EXECABORT Transaction discarded because of: " + reply[len("-ERR "):]
}

func scriptOf(text string) []byte {
	return AppendCommand(nil, 0, [][]byte{[]byte("EVAL"), []byte(text), []byte("0")})
}

// TestStoringAgainIsRefused: one command may store all that the allowance permits, and small writes
// may follow. Storing it again may not, in a log of release 0.3.0.
func TestStoringAgainIsRefused(t *testing.T) {
	r := newWorkRig(t, release3)
	r.do("SADD wide " + strings.Repeat("x", 3000))
	for _, line := range []string{"SUNIONSTORE wide wide", "COPY wide d REPLACE", "COPY l d REPLACE"} {
		r.expect(r.multi(nil, line, "SET k v"), "*2|:1|+OK|")
		r.expect(r.multi(nil, line, line), "*2|:1|"+tooSlow)
	}
}

// TestErrorsOfScriptsCountSteps: a block pays for the long errors with which its scripts end, and
// not for those that they catch.
func TestErrorsOfScriptsCountSteps(t *testing.T) {
	r := newWorkRig(t, NewestSemantics)
	r.do(" CONFIG request-steps-max 1000000")
	for script, refused := range map[string]bool{"pcall(error,('x'):rep(1e5))": false, "error(('x'):rep(1e5))": true} {
		if got := r.multi(nil, slices.Repeat([]string{"EVAL " + script + " 0"}, 9)...); (got == aborted(tooSlow)) != refused {
			t.Errorf("%s ends with %q", script, got[max(len(got)-40, 0):])
		}
	}
}

// TestPendingEntriesCountSteps: a block that delivers the same entries again and again pays for the
// runs that it reads and writes.
func TestPendingEntriesCountSteps(t *testing.T) {
	r := newWorkRig(t, NewestSemantics)
	r.do(" CONFIG request-steps-max 100000")
	for _, line := range []string{"XADD x 1 f v", "XADD x 2 f v", "XGROUP CREATE x g 0", "XREADGROUP GROUP g c STREAMS x >"} {
		r.do(line)
	}
	for n, refused := range map[int]bool{50: false, 150: true} {
		if got := r.multi(nil, slices.Repeat([]string{"XREADGROUP GROUP g c STREAMS x 1"}, n)...); (got == aborted(tooSlow)) != refused {
			t.Errorf("%d deliveries end with %q", n, got[len(got)-40:])
		}
	}
}

// TestLongReadsOfBlockAreDeferred: when the reads of a block have taken long in apply, the others
// run later, also short ones.
func TestLongReadsOfBlockAreDeferred(t *testing.T) {
	r := newTypedRig(t, NewestSemantics)
	r.do("SADD s" + numbered(4000, "m%d"))
	b := &batch{}
	b.add(blockOf(slices.Repeat([]string{"SINTERCARD 1 s"}, 100)...), LocalOp{DeferLongReads: true})
	r.run(b)
	long := b.local.Ops[0].LongReply
	if long == nil || len(long.DeferredReadsByPiece) < 50 || len(long.DeferredReadsByPiece) == 100 {
		t.Fatalf("want most of 100 reads deferred, and not the first: %+v", long)
	}
	r.m.RLock()
	defer r.m.RUnlock()
	for _, read := range long.DeferredReadsByPiece {
		view, _ := r.m.Space().Resume(read.DeferredRead.PinnedKeys)
		var call command.ReadCall
		call.Reset(read.Args, &view, resp.RESP2)
		if n, _ := r.m.RunRead(&call, read.Spec).Integer(); n != 4000 {
			t.Errorf("SINTERCARD = %d, want 4000", n)
		}
		view.Release()
	}
}

// TestLimitRollsBackBlock checks every limit, in apply and on a scratch store.
func TestLimitRollsBackBlock(t *testing.T) {
	for _, c := range [][]string{
		{"script-steps-max 10000", "EVAL redis.call('set','k','2');for/i=1,1e9/do/end 0"},
		{"script-memory-max 1048576", "EVAL redis.call('set','k','2');return/('x'):rep(2e6) 0"},
		{"max-result-size 10000", "COPY s d", "COPY s e"},
		{"request-steps-max 4000", "SETRANGE d 9999 x", "GETDEL d"},
	} {
		var ops []MultiCommand
		for _, line := range slices.Concat([]string{"SET a 1", "INCR s"}, c[1:], []string{"GET k", "SET b 1"}) {
			args := words(line)
			args[1] = []byte(strings.ReplaceAll(string(args[1]), "/", " "))
			ops = append(ops, MultiCommand{Args: args})
		}
		request := AppendMulti(nil, nil, ops)
		for way, run := range map[string]func(r *scratchRig) string{
			"in the log": func(r *scratchRig) string { reply, _ := r.propose(request, nil); return reply },
			"on a fork":  func(r *scratchRig) string { return r.runInBackground(request, true) },
		} {
			r := newScratchRig(newReplica(t), "SET k 1", "SADD s a b c d e", " CONFIG "+c[0])
			before := r.m.Space().Store.Revision()
			got, limit := run(r), strings.Fields(c[0])[0]
			if !strings.HasPrefix(got, "-EXECABORT") || !strings.Contains(got, limit) || strings.Count(got, "\n") != 1 {
				t.Errorf("%s, %s: EXEC = %q, want one error that names the limit", limit, way, got)
			}
			if r.m.Space().Store.Revision() != before || r.do("EXISTS a b d e") != ":0\r\n" || r.do("GET k") != "$1\r\n1\r\n" {
				t.Errorf("%s, %s: the block has left changes", limit, way)
			}
		}
	}
}

// TestLongElementsKeepTheChain: the rows of a request with megabytes of elements are those that all
// versions write.
func TestLongElementsKeepTheChain(t *testing.T) {
	r := newScratchRig(newReplica(t), "RPUSH l"+numbered(300, "%010000d"), "SADD s"+numbered(300, "%010000d"))
	r.propose(blockOf("COPY s d", "SET k v", "LSET l 1 short", "SREM s "+strings.Repeat("0", 10_000)), nil)
	if got, want := r.summary(), "revision 3, log time 1000, chain 4e3bfb272e9f3dd4, content at 3 a9eb05fc879a13ef"; got != want {
		t.Errorf("%s, want %s", got, want)
	}
}

// TestRestoredFunctionsAreCounted: a short payload that expands to a long text cannot be repeated
// at will.
func TestRestoredFunctionsAreCounted(t *testing.T) {
	r := newWorkRig(t, NewestSemantics)
	payload := rdb.AppendFunctions(nil, []string{"#!none", strings.Repeat("x", 20_000)})
	restore := MultiCommand{Args: [][]byte{[]byte("FUNCTION"), []byte("RESTORE"), payload}}
	b := &batch{}
	b.add(AppendMulti(nil, nil, []MultiCommand{restore, restore}), LocalOp{})
	if got := r.run(b)[0]; got != aborted(tooSlow) {
		t.Errorf("got %s, want the block refused", got)
	}
}
