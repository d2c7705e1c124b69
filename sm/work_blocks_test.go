package sm

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/rdb"
	"github.com/redoubt-db/redoubt/resp"
)

func blockOf(lines ...string) []byte {
	var ops []Op
	for _, line := range lines {
		ops = append(ops, Op{Args: words(line)})
	}
	return AppendMulti(nil, nil, ops)
}

func scriptOf(text string) []byte {
	return AppendCommand(nil, 0, [][]byte{[]byte("EVAL"), []byte(text), []byte("0")})
}

// TestStoringAgainIsRefused: one command may store all that the allowance permits, and small writes may follow. Storing it again may not.
func TestStoringAgainIsRefused(t *testing.T) {
	r := newWorkRig(t, NewestSemantics)
	r.do("SADD wide " + strings.Repeat("x", 3000))
	for _, line := range []string{"SUNIONSTORE wide wide", "COPY wide d REPLACE", "COPY l d REPLACE"} {
		r.expect(r.multi(nil, line, "SET k v"), "*2|:1|+OK|")
		r.expect(r.multi(nil, line, line), "*2|:1|"+tooSlow)
	}
}

// TestErrorsOfScriptsCountSteps: a block pays for the long errors with which its scripts end, and not for those that they catch.
func TestErrorsOfScriptsCountSteps(t *testing.T) {
	r := newWorkRig(t, NewestSemantics)
	r.do(" CONFIG request-steps-max 1000000")
	for script, refused := range map[string]bool{"pcall(error,('x'):rep(1e5))": false, "error(('x'):rep(1e5))": true} {
		if got := r.multi(nil, slices.Repeat([]string{"EVAL " + script + " 0"}, 9)...); strings.HasSuffix(got, tooSlow) != refused {
			t.Errorf("%s ends with %q", script, got[max(len(got)-40, 0):])
		}
	}
}

// TestPendingEntriesCountSteps: a block that delivers the same entries again and again pays for the runs that it reads and writes.
func TestPendingEntriesCountSteps(t *testing.T) {
	r := newWorkRig(t, NewestSemantics)
	r.do(" CONFIG request-steps-max 100000")
	for _, line := range []string{"XADD x 1 f v", "XADD x 2 f v", "XGROUP CREATE x g 0", "XREADGROUP GROUP g c STREAMS x >"} {
		r.do(line)
	}
	for n, refused := range map[int]bool{50: false, 150: true} {
		if got := r.multi(nil, slices.Repeat([]string{"XREADGROUP GROUP g c STREAMS x 1"}, n)...); strings.HasSuffix(got, tooSlow) != refused {
			t.Errorf("%d deliveries end with %q", n, got[len(got)-40:])
		}
	}
}

// TestListedPendingEntriesCountSteps: one XINFO may list all the pending entries that it can walk over. The next of its block pays for them.
func TestListedPendingEntriesCountSteps(t *testing.T) {
	r := newTypedRig(t, NewestSemantics)
	for i := range 200 {
		r.do(fmt.Sprint("XADD x ", i+1, " f v"))
	}
	for _, line := range []string{"XGROUP CREATE x g 0", "XREADGROUP GROUP g c STREAMS x >", "XTRIM x MAXLEN 0", " CONFIG request-steps-max 10000"} {
		r.do(line)
	}
	const all, few = "XINFO STREAM x FULL COUNT 0", "XINFO STREAM x FULL COUNT 1"
	for _, c := range []struct {
		block   []string
		refused bool
	}{
		{[]string{all, "XLEN x"}, false},
		{[]string{few, few}, false},
		{[]string{all, all}, true},
	} {
		if got := r.multi(nil, c.block...); strings.Contains(got, tooSlow) != c.refused {
			t.Errorf("%q ends with %q", c.block, got[len(got)-40:])
		}
	}
}

// TestReadsBehindRefusedWrites: a block whose writes have used up their steps has few left for its reads.
func TestReadsBehindRefusedWrites(t *testing.T) {
	r := newWorkRig(t, NewestSemantics)
	reads := slices.Repeat([]string{"BITCOUNT long"}, 3)
	r.expect(r.multi(nil, reads...), "*3|:4|:4|:4|")
	r.expect(r.multi(nil, slices.Concat([]string{"GETDEL long", "STRLEN long"}, reads)...), "*5|"+tooSlow+":10000|"+strings.Repeat(tooSlow, 3))
}

// TestPutOffReadsShareSteps: the long reads of a block run later, and have one budget there too.
func TestPutOffReadsShareSteps(t *testing.T) {
	r := newWorkRig(t, NewestSemantics)
	r.do("SADD large" + numbered(5000, "m%d"))
	r.do(" CONFIG request-steps-max 2000000")
	b := &batch{}
	b.add(blockOf(slices.Repeat([]string{"SINTERCARD 1 large"}, 50)...), LocalOp{Patient: true})
	r.run(b)
	long, refused := b.local.Ops[0].Long, 0
	r.m.RLock()
	defer r.m.RUnlock()
	for i := range len(long.Pieces) {
		if read := long.Reads[i]; read != nil {
			view, _ := r.m.Space().Resume(read.Late.Kept)
			var call command.ReadCall
			call.Reset(read.Args, &view, resp.RESP2)
			if r.m.RunRead(&call, read.Spec).IsError() {
				refused++
			}
			view.Release()
		}
	}
	if len(long.Reads) != 50 || refused == 0 || refused > 10 {
		t.Errorf("%d of %d reads were refused, want the last few of 50", refused, len(long.Reads))
	}
}

// TestScriptSavesWithinBudget: on a fork the commands of a script count less only as far as the request has steps, and counters always do.
func TestScriptSavesWithinBudget(t *testing.T) {
	for _, c := range []struct {
		budget, calls int
		call          string
		passes        bool
	}{
		{200_000, 1000, "'incr', 'n'", true}, // as a million do at the default
		{200_000, 1500, "'incr', 'n'", false},
		{200_000, 1500, "'exists', 'n'", false},
		{2_000_000, 1500, "'exists', 'n'", true},
	} {
		r := newForkRig(newReplica(t), " CONFIG script-steps-max 200000", fmt.Sprint(" CONFIG request-steps-max ", c.budget))
		got := r.beside(scriptOf(fmt.Sprintf("for i = 1, %d do redis.call(%s) end return 1", c.calls, c.call)), false)
		if passes := got == ":1\r\n"; passes != c.passes || r.forks != 1 {
			t.Errorf("%+v = %q on %d forks", c, got, r.forks)
		}
	}
}

// TestBlockStaysOnFork: a write that passes a limit does not send its block to the log, and the replies are those of apply.
func TestBlockStaysOnFork(t *testing.T) {
	const endless = "EVAL redis.call('set','k','2');for/i=1,1e9/do/end 0"
	for _, c := range [][]string{
		{" CONFIG script-steps-max 10000", "SET a 1", endless, "GET k", endless, "SET b 1"},
		{" CONFIG max-result-size 10000", "SET a 1", "COPY s d", "COPY s e", "EXISTS d e", "SET b 1"},
	} {
		var ops []Op
		for _, line := range c[1:] {
			args := words(line)
			args[1] = []byte(strings.ReplaceAll(string(args[1]), "/", " "))
			ops = append(ops, Op{Args: args})
		}
		request, before := AppendMulti(nil, nil, ops), []string{"SET k 1", "SADD s a b c d e", c[0]}
		r, plain := newForkRig(newReplica(t), before...), newForkRig(newReplica(t), before...)
		want, _ := plain.propose(request, nil)
		if got := r.beside(request, false); got != want || r.forks != 1 {
			t.Errorf("%q = %q on %d forks, want %q on one", c, got, r.forks, want)
		}
		if look := "EXISTS a b d e k"; r.do(look) != plain.do(look) || r.do("GET k") != "$1\r\n1\r\n" {
			t.Errorf("%q leaves other keys than in apply", c)
		}
	}
}

// TestLongElementsKeepTheChain: the rows of a request with megabytes of elements are those that all versions write.
func TestLongElementsKeepTheChain(t *testing.T) {
	r := newForkRig(newReplica(t), "RPUSH l"+numbered(300, "%010000d"), "SADD s"+numbered(300, "%010000d"))
	r.propose(blockOf("COPY s d", "SET k v", "LSET l 1 short", "SREM s "+strings.Repeat("0", 10_000)), nil)
	if got, want := r.summary(), "revision 3, log time 1000, chain 4e3bfb272e9f3dd4, content at 3 a9eb05fc879a13ef"; got != want {
		t.Errorf("%s, want %s", got, want)
	}
}

// TestRestoredFunctionsAreCounted: a short payload that expands to a long text cannot be repeated at will.
func TestRestoredFunctionsAreCounted(t *testing.T) {
	r := newWorkRig(t, NewestSemantics)
	payload := rdb.AppendFunctions(nil, []string{"#!none", strings.Repeat("x", 20_000)})
	restore := Op{Args: [][]byte{[]byte("FUNCTION"), []byte("RESTORE"), payload}}
	b := &batch{}
	b.add(AppendMulti(nil, nil, []Op{restore, restore}), LocalOp{})
	if got := r.run(b)[0]; !strings.HasSuffix(got, tooSlow) {
		t.Errorf("got %s, want the second one refused", got)
	}
}
