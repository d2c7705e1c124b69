package sm

import (
	"fmt"
	"math/rand/v2"
	"regexp"
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/keyspace"
)

// fillPending delivers ARGV[1] new entries of the stream s to two groups, one at a time.
const fillPending = `
for _, g in ipairs{'g0', 'g1'} do redis.pcall('XGROUP', 'CREATE', 's', g, 0, 'MKSTREAM') end
for i = 1, ARGV[1] do
	redis.call('XADD', 's', '0-*', 'f', 'v')
	for _, g in ipairs{'g0', 'g1'} do redis.call('XREADGROUP', 'GROUP', g, 'c' .. i % 3, 'COUNT', 1, 'STREAMS', 's', '>') end
end`

// checkPending compares the summaries with the list of all pending entries.
const checkPending = `
for _, group in ipairs(redis.call('XINFO', 'GROUPS', 's')) do
	local g, counts = group[2], {}
	local all, sum = redis.call('XPENDING', 's', g, '-', '+', 1e6), redis.call('XPENDING', 's', g)
	for _, p in ipairs(all) do counts[p[2]] = (counts[p[2]] or 0) + 1 end
	assert(sum[1] == #all and group[6] == #all, 'the total')
	assert(#all == 0 or sum[2] == all[1][1] and sum[3] == all[#all][1], 'the first and last ID')
	for _, c in ipairs(redis.call('XINFO', 'CONSUMERS', 's', g)) do
		assert(c[4] == (counts[c[2]] or 0), 'the count of a consumer')
		assert(c[4] == #redis.call('XPENDING', 's', g, '-', '+', 1e6, c[2]), 'the list of a consumer')
	end
end
return 1`

func evalRequest(text, rest string) []byte {
	return AppendCommand(nil, 0, append([][]byte{[]byte("EVAL"), []byte(text)}, words(rest)...))
}

func TestPendingSummariesAgreeWithTheList(t *testing.T) {
	r, rng := newScratchRig(newReplica(t)), rand.New(rand.NewPCG(8, 8))
	lines := []string{
		"XACK s g%2 0-%90 0-%90 0-%90", "XCLAIM s g%2 c%5 0 0-%90 0-%90 FORCE", "XAUTOCLAIM s g%2 c%5 0 0-%90 COUNT 9", "XDEL s 0-%90",
		"XREADGROUP GROUP g%2 c%5 COUNT 9 STREAMS s 0", "XREADGROUP GROUP g%2 c%5 COUNT 5 STREAMS s >", "XGROUP SETID s g%2 0-%90",
		"XNACK s g%2 FAIL IDS 1 0-%90", "XACKDEL s g%2 DELREF IDS 1 0-%90", "XGROUP DELCONSUMER s g%2 c%9", "XGROUP DESTROY s g%9",
		"COPY s t REPLACE", "RENAME t s",
	}
	number := regexp.MustCompile(`%\d+`)
	for i := range 600 {
		if i%30 == 0 {
			r.do("DEL s t", fmt.Sprint("COMPACT ", r.m.Space().Store.Revision()))
			r.propose(evalRequest(fillPending, "0 90"), nil)
		}
		line := number.ReplaceAllStringFunc(lines[rng.IntN(len(lines))], func(mark string) string {
			var limit int
			fmt.Sscan(mark[1:], &limit)
			return fmt.Sprint(rng.IntN(limit))
		})
		switch request := AppendCommand(nil, 0, words(line)); i % 3 {
		case 0:
			r.propose(request, nil)
		case 1:
			r.runInBackground(request, false)
		default:
			endless := evalRequest("redis.pcall(unpack(ARGV)) redis.call('XINFO', 'GROUPS', 's') while true do end", "0 "+line)
			if _, undone := r.propose(append(AppendAttempt(nil, 1000, 100_000), endless...), nil); !undone {
				t.Fatalf("%s was not rolled back", line)
			}
		}
		if got, _ := r.propose(evalRequest(checkPending, "0"), nil); !strings.HasPrefix(got, ":1") {
			t.Fatalf("step %d, after %s: %s", i, line, got)
		}
	}
}

// Until all members run a program with counts, the charge must stay that of a visit: an older
// member would roll back a request that a newer one commits.
func TestMonitoringVisitsNoPendingEntries(t *testing.T) {
	for _, semantics := range []keyspace.SemanticsVersion{keyspace.SemanticsOfPendingCounts - 1, keyspace.SemanticsOfPendingCounts} {
		r := newScratchRig(newReplicaOf(t, program{knows: uint64(semantics)}))
		r.propose(evalRequest(fillPending, "0 2000"), nil)
		r.do("XGROUP CREATECONSUMER s g0 idle")
		for _, line := range []string{
			"XPENDING s g0", "XINFO GROUPS s", "XINFO CONSUMERS s g1", "XINFO STREAM s", "XREADGROUP GROUP g0 idle STREAMS s 0",
			"XPENDING s g0 - + 10 idle", "XGROUP DELCONSUMER s g0 idle",
		} {
			request := append(AppendAttempt(nil, 100, 20_000), evalRequest("return redis.call(unpack(ARGV))", "0 "+line)...)
			reply, undone := r.propose(request, nil)
			if undone != (semantics < keyspace.SemanticsOfPendingCounts) || strings.HasPrefix(reply, "-") {
				t.Errorf("version %d, %s: more than 10 steps for each pending entry: %t; reply %q", semantics, line, undone, reply)
			}
		}
	}
}

// The worker's entries lie at both ends, and between those of the others.
func TestWorkerVisitsOnlyItsOwnPendingEntries(t *testing.T) {
	for _, semantics := range []keyspace.SemanticsVersion{keyspace.SemanticsOfPendingIndex - 1, keyspace.SemanticsOfPendingIndex} {
		r := newScratchRig(newReplicaOf(t, program{knows: uint64(semantics)}))
		r.propose(evalRequest(fillPending, "0 2000"), nil)
		r.do("XCLAIM s g0 worker 0 0-1 0-1000 0-2000")
		for _, c := range [][2]string{
			{"#redis.call('XPENDING', 's', 'g0', '-', '+', 10, 'worker')", ":3"},
			{"#redis.call('XPENDING', 's', 'g0', '0-2', '0-1999', 10, 'worker')", ":1"},
			{"#redis.call('XREADGROUP', 'GROUP', 'g0', 'worker', 'STREAMS', 's', '0-1')[1][2]", ":2"},
			{"redis.call('XGROUP', 'DELCONSUMER', 's', 'g0', 'worker')", ":3"},
		} {
			reply, undone := r.propose(append(AppendAttempt(nil, 100, 20_000), evalRequest("return "+c[0], "0")...), nil)
			if undone != (semantics < keyspace.SemanticsOfPendingIndex) || !undone && !strings.HasPrefix(reply, c[1]) {
				t.Errorf("version %d, %s: more than 10 steps for each pending entry: %t; reply %q, want %s",
					semantics, c[0], undone, reply, c[1])
			}
		}
	}
}
