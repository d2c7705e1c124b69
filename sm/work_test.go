package sm

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"sort"
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/resp"
)

const tooSlow = "-ERR the request takes more steps than request-steps-max allows: raise it, or do the work in parts|"

// numbered returns n words: the pattern for 0, 1 and so on.
func numbered(n int, pattern string) string {
	var b strings.Builder
	for i := range n {
		fmt.Fprintf(&b, " "+pattern, i)
	}
	return b.String()
}

// newWorkRig has keys of 500 elements, and a budget that is smaller than one walk over them.
func newWorkRig(t *testing.T, version uint64) *rig {
	r := newTypedRig(t, version)
	r.do("SADD s" + numbered(500, "m%d"))
	r.do("RPUSH l" + numbered(500, "%d"))
	r.do("HSET h f " + strings.Repeat("x", 1000))
	r.do("SETRANGE long 9999 x")
	for i := range 100 {
		r.do(fmt.Sprint("SADD s", i, " m", i))
	}
	r.expect(r.do(" CONFIG request-steps-max 4000"), "+OK|")
	return r
}

// TestLinearWorkPasses: work that follows the sizes of the keys is never refused, however often
// they are named.
func TestLinearWorkPasses(t *testing.T) {
	r := newWorkRig(t, NewestSemantics)
	again := strings.Repeat(" s", 1000)
	for _, c := range [][2]string{
		{"SINTERSTORE d" + again, ":500|"},
		{"SUNIONSTORE d" + again, ":500|"},
		{"SINTERCARD 1000" + again, ":500|"},
		{"SDIFFSTORE d s" + numbered(100, "s%d"), ":400|"},
		{"ZDIFFSTORE d 101 s" + numbered(100, "s%d"), ":400|"},
		{"ZUNIONSTORE d 2 s s1", ":500|"},
		{"SORT l BY w* GET v* GET # STORE d", ":1000|"},
		{"LREM l 0 none", ":0|"},
		{"KEYS *none", "*0|"},
	} {
		if got := r.do(c[0]); got != c[1] {
			t.Errorf("%.40s = %.200s, want %s", c[0], got, c[1])
		}
	}
}

// TestRepeatedWorkIsRefused: from its semantics version on, and without a trace.
func TestRepeatedWorkIsRefused(t *testing.T) {
	r, old := newWorkRig(t, NewestSemantics), newWorkRig(t, uint64(keyspace.SemanticsOfWork-1))
	before := r.revision()
	for _, line := range []string{
		"ZINTERSTORE d 100" + strings.Repeat(" s", 100),
		"BITOP OR d" + strings.Repeat(" long", 100),
		"PFMERGE p" + strings.Repeat(" none", 100),
		"HGETEX h EX 100 FIELDS 100" + strings.Repeat(" f", 100),
		"SORT l BY " + strings.Repeat("x", 10_000) + "* STORE d",
		"SUNIONSTORE d" + numbered(100, "none%d"),
		"ZUNIONSTORE d 100" + numbered(100, "none%d"),
		"GETDEL long",
	} {
		if got := r.do(line); got != tooSlow {
			t.Errorf("%.40s = %.200s, want %s", line, got, tooSlow)
		}
		if got := old.do(line); got[0] == '-' {
			t.Errorf("at the version before, %.40s = %s", line, got)
		}
	}
	if r.revision() != before {
		t.Error("refused commands have changed something")
	}
}

// TestWorkOfTransactions: the writes of a block share a budget. Its reads run on one member only,
// so they must not use that one up.
func TestWorkOfTransactions(t *testing.T) {
	r := newWorkRig(t, release3)
	block := func(line string) string { return r.multi(nil, append(slices.Repeat([]string{line}, 60), "SET k v")...) }
	r.expect(block("LREM l 0 none"), "*61|"+strings.Repeat(":0|", 25)+strings.Repeat(tooSlow, 36))
	r.expect(block("LPOS l none"), "*61|"+strings.Repeat("$-1|", 25)+strings.Repeat(tooSlow, 35)+"+OK|")
	r.expect(r.do("LREM l 0 none"), ":0|")

	r = newWorkRig(t, NewestSemantics)
	r.expect(block("LREM l 0 none"), aborted(tooSlow))
	r.expect(r.multi(nil, slices.Repeat([]string{"LPOS l none"}, 60)...), aborted(tooSlow))
	r.expect(r.do("EXISTS k"), ":0|")
}

func TestStepsAtTheLimit(t *testing.T) {
	r := newWorkRig(t, NewestSemantics)
	for steps, refused := range map[int]bool{4999: true, 5000: false, 5001: false} {
		r.do(fmt.Sprint(" CONFIG request-steps-max ", steps))
		if got := r.do("GETEX long PERSIST"); (got == tooSlow) != refused {
			t.Errorf("with %d steps, a copy of 10,000 bytes = %.40q", steps, got)
		}
	}
}

// TestScriptsUnderInternalNames: max-result-size holds for a script that a node proposes under
// another name.
func TestScriptsUnderInternalNames(t *testing.T) {
	r := newWorkRig(t, NewestSemantics)
	r.do(" CONFIG max-result-size 100000")
	r.expect(r.do(" EVAL redis.call('del','h');redis.call('copy','s','d') 0"), tooMuch)
}

// TestCombinationsStay compares combinations of many random sets with those of the version before.
// SemanticsOfRelease5 changes the order of small sets.
func TestCombinationsStay(t *testing.T) {
	r, old := newTypedRig(t, uint64(keyspace.SemanticsOfRelease4)), newTypedRig(t, uint64(keyspace.SemanticsOfWork-1))
	chance := rand.New(rand.NewPCG(1, 2))
	for range 60 {
		n, keys := 1+chance.IntN(12), ""
		for range n {
			keys += fmt.Sprint(" s", chance.IntN(12))
		}
		add := fmt.Sprint("SADD s", chance.IntN(10), " m", chance.IntN(40), " m", chance.IntN(40))
		for _, line := range []string{add, "SDIFF" + keys, "SINTER" + keys, "SUNION" + keys, fmt.Sprint("ZDIFF ", n, keys)} {
			if got, want := r.do(line), old.do(line); got != want {
				t.Fatalf("%s = %s, want %s", line, got, want)
			}
		}
	}
}

// TestHistoryWithinOneRevision: a few changes of a key cost a few steps, even if one request has
// made all of its changes.
func TestHistoryWithinOneRevision(t *testing.T) {
	r := newTypedRig(t, NewestSemantics)
	r.o.ReplyBytesMax = func() int64 { return 1 << 30 }
	r.reopen()
	r.do("RPUSH l" + numbered(2000, "i%d"))
	r.multi(nil, slices.Repeat([]string{"LPOP again", "RPUSH again i1999"}, 500)...)
	r.do(" CONFIG request-steps-max 30000") // 150 changes
	for _, key := range []string{"l", "again"} {
		if got := r.do("HISTORY " + key + " REV COUNT 1"); !strings.HasPrefix(got, "*1|") || !strings.Contains(got, "i1999") {
			t.Errorf("HISTORY %s REV COUNT 1 = %s", key, got)
		}
	}
	r.expect(r.do("HISTORY l"), tooSlow)
}

// TestGapsAreZeros checks that a write beyond the end of a string does not expose what its memory
// held before.
func TestGapsAreZeros(t *testing.T) {
	for _, n := range []int{100, 5000, 20_000, 100_000} {
		r := newTypedRig(t, NewestSemantics)
		for size := n; size < 2*n; size += n / 16 { // leaves ones in the scratch buffer, and in a free slot of each size
			r.do(fmt.Sprint("SET stays", size, " ", strings.Repeat("x", size)))
			r.do("SETRANGE old 0 " + strings.Repeat("x", size))
			r.do("DEL old")
		}
		r.do("SET k " + strings.Repeat("y", n))
		end := n
		for _, gap := range []int{10, n / 4, 10} { // within the slot, in a new one, and within that
			r.do(fmt.Sprint("SETRANGE k ", end+gap, " y"))
			if got := r.do(fmt.Sprint("BITCOUNT k ", end, " ", end+gap-1)); got != ":0|" {
				t.Errorf("the gap of %d bytes behind %d has %s ones", gap, end, got)
			}
			end += gap + 1
		}
	}
}

// TestStepsWithoutReply: a member that makes no reply counts as many steps for a block.
func TestStepsWithoutReply(t *testing.T) {
	lines := append([]string{
		"XREADGROUP GROUP g a STREAMS x >", "XCLAIM x g b 0 1 2 2", "XAUTOCLAIM x g a 0 -", "XREADGROUP GROUP g a STREAMS x 0",
		"XREADGROUP GROUP g b CLAIM 0 STREAMS x >", "HGETDEL h FIELDS 1 f", "LPOP l 3", "BITCOUNT long",
	}, slices.Repeat([]string{"INCRBYFLOAT n 1"}, 100)...)
	var ops []MultiCommand
	for _, line := range lines {
		ops = append(ops, MultiCommand{Args: words(line)})
	}
	for _, version := range []uint64{release3, NewestSemantics} {
		passes := func(steps int, withReply bool) bool {
			r := newWorkRig(t, version)
			for _, line := range []string{"XADD x 1 f v", "XADD x 2 f " + strings.Repeat("v", 1000), "XGROUP CREATE x g 0"} {
				r.do(line)
			}
			if r.do(fmt.Sprint(" CONFIG request-steps-max ", steps)); withReply {
				r.multi(nil, lines...)
			} else {
				r.apply(SealBatch(nil, r.header(1), AppendMulti(nil, nil, ops)))
			}
			return r.do("GET n") == "$3|100|"
		}
		needs := 1 + sort.Search(1<<18, func(steps int) bool { return passes(steps+1, true) })
		if !passes(needs, false) || passes(needs-1, false) {
			t.Errorf("version %d: with a reply the block takes %d steps, and without one more or fewer", version, needs)
		}
	}
}

func TestPatternsCountSteps(t *testing.T) {
	r := newWorkRig(t, NewestSemantics)
	long, pattern := strings.Repeat("x", 2000), "*"+strings.Repeat("?", 1000)+"y"
	r.do("SADD " + long + " " + long)
	r.expect(r.do("KEYS *y"), "*0|")
	r.expect(r.do("KEYS "+pattern), tooSlow)
	r.expect(r.do("SSCAN "+long+" 0 MATCH "+pattern), tooSlow)
}

// TestRepliesToWrites: those of a block are bounded, and those of a batch. Short ones are always
// made.
func TestRepliesToWrites(t *testing.T) {
	r := newTypedRig(t, NewestSemantics)
	r.o.ReplyBytesMax, r.o.BatchReplyBytesMax = func() int64 { return 3000 }, 1000
	r.reopen()
	value := strings.Repeat("x", 2000)
	r.do("SET k " + value)
	want := "$2000|" + value + "|-" + string(command.ErrorReply(errReplyTooLong).Text()) + "|+OK|"
	r.expect(r.multi(nil, "GETEX k PERSIST", "GETEX k PERSIST", "SET a 1"), "*3|"+want)
	r.expect(strings.Join(r.run(new(batch).command("GETEX k PERSIST").command("GETEX k PERSIST").command("SET a 1")), ""), want)
}

func TestLongElementsCountTwice(t *testing.T) {
	r := newTypedRig(t, NewestSemantics)
	long := strings.Repeat("x", 60_000)
	r.do("SADD s " + long)
	r.do(" CONFIG max-result-size 100000")
	for _, line := range []string{"SUNIONSTORE d s", "COPY s d", "RPUSH d " + long} {
		r.expect(r.do(line), tooMuch)
	}
}

// By default a long read is limited only in the steps that it takes with the store's lock.
func TestReadsWithoutTheLockHaveMoreSteps(t *testing.T) {
	r := newTypedRig(t, NewestSemantics)
	r.do("ZADD z" + numbered(3000, "1 m%d"))
	r.do(" CONFIG " + keyspace.MemberMemoryDirective(1) + " 1000000") // 100 million steps
	r.m.RLock()
	defer r.m.RUnlock()
	// The walk keeps the lock for its first thousand members.
	for sources, refused := range map[int]bool{600: false, 1400: true} {
		view, args := r.m.View(0, 0, true), words(fmt.Sprint("ZINTERCARD ", sources, strings.Repeat(" z", sources)))
		view.MayReleaseLock = true
		var call command.ReadCall
		call.Reset(args, &view, resp.RESP2)
		got := r.m.RunRead(&call, r.m.o.CommandTable.Lookup(args[0]))
		if view.Release(); got.IsError() != refused || call.StepBudget.Spent() < 100_000_000 {
			t.Errorf("%d sources: %q after %d steps", sources, got.Text(), call.StepBudget.Spent())
		}
	}
}
