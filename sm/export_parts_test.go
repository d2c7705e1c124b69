package sm

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"math"
	"math/rand/v2"
	"runtime"
	"strconv"
	"strings"
	"testing"
)

// largeCollections has, for each type, a command that adds an element and commands that change the
// collection. # stands for the number of an element, and $ for a long text that begins with it.
var largeCollections = []struct{ add, changes string }{
	{"RPUSH k $", "LPOP k 3|RPOP k|LPUSH k $|RPUSH k #|LSET k # x|LINSERT k BEFORE $ x|LREM k 1 $|LTRIM k 70 -70|LMOVE k k LEFT RIGHT"},
	{"SADD k $", "SREM k $|SADD k $|SADD k #|SPOP k 3"},
	{"HSET k # $", "HDEL k #|HSET k # x|HSET k new# $"},
	{"HSET k # $", "HDEL k #|HPEXPIRE k 9# FIELDS 1 #|HPERSIST k FIELDS 1 #|HPEXPIRE k # FIELDS 2 1 2|HPERSIST k FIELDS 1 1"},
	{"ZADD k # $", "ZREM k $|ZINCRBY k 1.5 $|ZADD k -# #|ZPOPMIN k 3|ZREMRANGEBYRANK k 10 50"},
	{"XADD k 1-# f $ g #", "XADD k * h $|XDEL k 1-#|XTRIM k MINID 1-#|XTRIM k MAXLEN 2500|XGROUP CREATE k g 0|" +
		"XREADGROUP GROUP g c# COUNT 40 STREAMS k >|XACK k g 1-#"},
}

func numberedRequest(pattern string, n, textBytes int) request {
	number := strconv.Itoa(n)
	args := strings.Fields(strings.ReplaceAll(pattern, "#", number))
	for i := range args {
		if args[i] == "$" {
			args[i] = number + strings.Repeat("x", textBytes)
		}
	}
	return request{now: 1, ops: []op{{args: args}}}
}

// exportAfter begins an export, applies more entries, and then writes the file.
func (r *replicaRig) exportAfter(later []entry, w io.Writer) {
	x := runningExport{machine: r.m}
	err := x.begin(w, everything, func(uint64) {})
	r.apply(later)
	for done := false; !done && err == nil; {
		done, err = x.step()
	}
	if err := errors.Join(err, x.export.Close()); err != nil {
		r.t.Fatal(err)
	}
}

func (r *replicaRig) offloadAll() {
	store := r.m.Space().Store
	store.Lock()
	defer store.Unlock()
	for range 100 {
		store.Offload(math.MaxInt64, 1000)
	}
}

func TestLargeCollectionIsExportedAsItWas(t *testing.T) {
	t.Parallel()
	const elements, changesPerRound, rounds, textBytes = 4000, 40, 3, 150
	for seed, kind := range largeCollections {
		rng, changes := rand.New(rand.NewPCG(uint64(seed), 0)), strings.Split(kind.changes, "|")
		requests := []request{{now: 1, ops: []op{{args: []string{" SEMANTICS", fmt.Sprint(NewestSemantics)}}}}}
		for n := range elements - 1 {
			requests = append(requests, numberedRequest(kind.add, n+1, textBytes))
		}
		for range rounds * changesPerRound {
			requests = append(requests, numberedRequest(changes[rng.IntN(len(changes))], 1+rng.IntN(elements/4), textBytes))
		}
		requests = append(requests, numberedRequest("DEL k", 0, 0))
		log, r := batches(requests, func() int { return changesPerRound }), newReplica(t)
		filled := len(log) - rounds - 1
		r.apply(log[:filled])
		var previous string
		for round, next := range log[filled:] {
			want := r.dumps(t)
			if len(want) < elements*textBytes/4 || want == previous {
				t.Fatalf("%s: the collection is too small, or has not changed: %.200s", kind.add, want)
			}
			previous = want
			for _, later := range [][]entry{nil, {next}} {
				var file bytes.Buffer
				r.exportAfter(later, &file)
				if keysOf(t, &file) != want {
					t.Errorf("%s: the export of round %d, with %d later entries, differs from DUMP", kind.add, round, len(later))
				}
			}
		}
	}
}

// heapAtFirstWrite measures the memory that an export has taken when it begins to write.
type heapAtFirstWrite struct{ bytes int64 }

func (h *heapAtFirstWrite) Write(b []byte) (int, error) {
	if h.bytes == 0 {
		h.bytes = liveHeapBytes()
	}
	return len(b), nil
}

func liveHeapBytes() int64 {
	var stats runtime.MemStats
	runtime.GC()
	runtime.GC() // empties the pools
	runtime.ReadMemStats(&stats)
	return int64(stats.HeapAlloc)
}

func TestExportCopiesNoLargeCollection(t *testing.T) {
	const elements, textBytes = 1000, 16 << 10
	for _, kind := range largeCollections {
		for _, isCold := range []bool{false, true} {
			t.Run(fmt.Sprint(kind.add, " cold=", isCold), func(t *testing.T) {
				var requests []request
				for n := range elements + 1 {
					requests = append(requests, numberedRequest(kind.add, n+1, textBytes))
				}
				log, r := batches(requests, func() int { return elements }), newReplica(t)
				r.apply(log[:len(log)-1])
				if err := r.m.Sync(); err != nil {
					t.Fatal(err)
				}
				if isCold {
					r.offloadAll()
				}
				var during heapAtFirstWrite
				r.exportAfter(log[len(log)-1:], &during)
				if used := during.bytes - liveHeapBytes(); used > elements*textBytes/2 {
					t.Errorf("the export of %d bytes takes %d bytes of memory", elements*textBytes, used)
				}
			})
		}
	}
}
