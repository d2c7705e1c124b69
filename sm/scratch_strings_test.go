package sm

import (
	"math"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/mvcc"
	"github.com/redoubt-db/redoubt/resp"
)

// Long strings built on a scratch store equal those built in apply: in memory, in the change feed,
// and on disk.
func TestLongStringsOnScratch(t *testing.T) {
	fill := []string{"SET a " + strings.Repeat("abcdefg", 90_000), "SETRANGE b 700001 x", "SETRANGE b 4090 0123456789", "SET c xyz"}
	got, want := newScratchRig(newReplica(t), fill...), newScratchRig(newReplica(t), fill...)
	for _, line := range []string{
		"BITOP NOT out b", "BITOP AND out a b", "BITOP AND out a none c", "BITOP XOR out out c none a", "BITOP ONE out a b c",
		"BITOP DIFF1 out c a b",
		"COPY b out REPLACE", "COPY a out REPLACE",
	} {
		store, stagedKeys := got.m.Space().Store, got.stagedKeys
		before := store.Revision()
		if reply := got.runInBackground(AppendCommand(nil, 0, words(line)), true); reply != want.do(line) ||
			got.stagedKeys != stagedKeys+1 || got.stagedKeysLeft() > 0 {
			t.Fatalf("%s = %q, with %d drafts, of which %d are left", line, reply, got.stagedKeys-stagedKeys, got.stagedKeysLeft())
		}
		var logged []byte
		reader := mvcc.ChangeReader{Store: store}
		_, err := reader.Read(mvcc.Revision{Main: before, Sub: math.MaxUint32}, 1000, 1<<30, func(l *mvcc.FeedChange) error {
			logged = resp.AppendBulk(logged, l.Value) // it is read from disk
			return nil
		})
		if value := want.do("GET out"); got.do("GET out") != value || string(logged) != value || err != nil {
			t.Errorf("%s: another value, or %d bytes in the log of changes for %d: %v", line, len(logged), len(value), err)
		}
	}
	for line, copies := range map[string]bool{"SETBIT out 9 0": true, "RENAME a moved": true, "EXPIRE b 100": false} {
		j := &BackgroundJob{EncodedRequest: AppendCommand(nil, 0, words(line)), SmallChangesMax: 3}
		got.m.Plan(j)
		f, err := got.m.RunOnScratch(j, ScratchRunOptions{Monitor: got})
		if (err == mvcc.ErrCopyTooLarge) != copies {
			t.Errorf("%s on a fork that may not copy: %v", line, err)
		}
		if f != nil {
			f.Close()
		}
	}
}

// GETEX without an option counts no steps for its reply, so a block of them must not copy the value
// again and again.
func TestRepeatedGetExCopiesNothing(t *testing.T) {
	r := newScratchRig(newReplica(t), "SET k "+strings.Repeat("x", 1<<20))
	r.m.o.ReplyBytesMax = func() int64 { return 2 << 20 }
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	r.propose(AppendMulti(nil, nil, slices.Repeat([]MultiCommand{{Args: words("GETEX k")}}, 2000)), nil)
	if runtime.ReadMemStats(&after); after.TotalAlloc-before.TotalAlloc > 1<<30 {
		t.Errorf("%d MB were allocated", (after.TotalAlloc-before.TotalAlloc)>>20)
	}
}
