package command

import (
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// TestHistoryInParts: a key's history is the same whether it is read at once or in parts, by any
// options.
func TestHistoryInParts(t *testing.T) {
	change := regexp.MustCompile(`\[(\d+)-\d+ (?:[^\[\]]|\[[^\]]*\])*\]`)
	kinds := strings.Split("FLUSHDB;SWAPDB 0 1;DEL k;RENAME j k;RENAME k j;SET k %d;SET j %d;HSET k f %d;HSET j f %d g %d;HDEL k f;HSET "+
		"k g %d;RPUSH k %d;COPY j k REPLACE;MOVE k 1", ";")
	for seed := range uint64(100) {
		rng, s := rand.New(rand.NewPCG(seed, 2)), newFixture(t)
		compacted := 0
		for i := range 50 {
			var ops []string
			for range 1 + rng.IntN(4) {
				ops = append(ops, strings.ReplaceAll(kinds[rng.IntN(len(kinds))], "%d", strconv.Itoa(i)))
			}
			s.db = uint32(rng.IntN(2))
			s.multi(ops...)
			s.db = 0
			now := int(s.store.Revision())
			if rng.IntN(10) == 0 && now > compacted {
				compacted += 1 + rng.IntN(now-compacted)
				s.do(fmt.Sprintf("COMPACT %d", compacted))
				s.do(fmt.Sprintf("_COMPACT-STEP %d", 1+rng.IntN(30)))
			}
			from := compacted + 1 + rng.IntN(now-compacted+1)
			to := from + rng.IntN(now-from+2)
			n := 1 + rng.IntN(5)
			read := func(what string) []string { return change.FindAllString(s.do("HISTORY k "+what), -1) }
			whole := read(fmt.Sprintf("FROM %d", compacted+1))
			var want []string
			for _, c := range whole {
				main, _ := strconv.Atoi(change.FindStringSubmatch(c)[1])
				if main >= from && main <= to {
					want = append(want, c)
				}
			}
			check := func(what string, want []string) {
				if got := read(what); !slices.Equal(got, want) {
					t.Fatalf("seed %d, compacted %d, %s: HISTORY k %s = %s, want %s of %s", seed, compacted, ops, what, got, want, whole)
				}
			}
			span := fmt.Sprintf("FROM %d TO %d", from, to)
			check(span, want)
			check(fmt.Sprintf("%s COUNT %d", span, n), want[:min(n, len(want))])
			slices.Reverse(want)
			check(span+" REV", want)
			check(fmt.Sprintf("%s REV COUNT %d", span, n), want[:min(n, len(want))])
		}
	}
}
