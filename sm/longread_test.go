package sm

import (
	"errors"
	"fmt"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/resp"
)

// longReads are commands that walk over a whole collection.
var longReads = []string{"LRANGE l 0 -1", "SMEMBERS s", "HGETALL h", "ZRANGE z 0 -1 WITHSCORES", "SUNION s s", "SORT_RO s ALPHA",
	"SORT_RO l BY w_* ALPHA LIMIT 0 10", "ZUNION 2 z s", "DUMP h", "LPOS l nothing",
	"SRANDMEMBER s -100000", "HRANDFIELD h -100000 WITHVALUES", "ZRANDMEMBER z -100000 WITHSCORES", "GEORADIUS_RO z 0 0 30000 km ASC"}

// longReader returns a replica with a collection of each type, and the revision before one element
// of each was removed.
func longReader(t testing.TB, elements int) (r *replicaRig, before uint64) {
	r = newReplica(t)
	index, number := uint64(1), uint64(0)
	r.apply([]entry{{index, AppendIncarnate(nil, testNode, 1)}})
	add := func(args ...string) {
		index, number = index+1, number+1
		h := BatchHeader{Node: testNode, Incarnation: 1, Number: number, Now: 1, Count: 1}
		r.apply([]entry{{index, SealBatch(nil, h, AppendCommand(nil, 0, op{args: args}.bytes()))}})
	}
	for from := 0; from < elements; from += 1000 {
		list, set, hash, zset := []string{"RPUSH", "l"}, []string{"SADD", "s"}, []string{"HSET", "h"}, []string{"ZADD", "z"}
		for i := from; i < from+1000; i++ {
			name := fmt.Sprint("name:", i)
			list, set = append(list, name), append(set, name)
			hash, zset = append(hash, name, "value"), append(zset, fmt.Sprint(i%1000), name)
		}
		for _, args := range [][]string{list, set, hash, zset} {
			add(args...)
		}
	}
	before = r.m.Space().Store.Revision()
	for _, line := range []string{"LPOP l", "SREM s name:3", "HDEL h name:3", "ZREM z name:3"} {
		add(strings.Fields(line)...)
	}
	return r, before
}

// TestLongReadsPause: a goroutine that waits for the lock gets it while a long read goes on.
func TestLongReadsPause(t *testing.T) {
	const elements, lo, readsMax = 20_000, 5, 2000
	r, before := longReader(t, elements)
	for _, line := range longReads {
		for _, mode := range []string{"pauses", "past"} {
			var done atomic.Bool
			var ended sync.WaitGroup
			acquisitions := 0
			ended.Go(func() {
				store := r.m.Space().Store
				for !done.Load() {
					store.Lock()
					acquisitions++
					store.Unlock()
				}
			})
			during := 0
			for reads := 0; during < lo && reads < readsMax; reads++ { // the writer may not be running just then
				during += r.longRead(t, mode, before, strings.Fields(line), &acquisitions)
			}
			done.Store(true)
			ended.Wait()
			if during < lo {
				t.Errorf("%s, %s: the applier had %d turns meanwhile, want %d", line, mode, during, lo)
			}
		}
	}
}

// TestCompactionDuringRead checks that a read whose revision is compacted meanwhile returns an
// error, and not an empty result.
func TestCompactionDuringRead(t *testing.T) {
	for _, line := range []string{
		"LRANGE l 0 -1", "KEYS *", "SCAN 0 MATCH z*", "DUMP h", "SORT_RO l BY w_* ALPHA", "SORT_RO l BY nosort GET w_*",
	} {
		r, before := longReader(t, 3000)
		store := r.m.Space().Store
		var ended sync.WaitGroup
		r.m.RLock()
		view, err := r.m.At(0, before)
		if err != nil {
			t.Fatal(err)
		}
		view.MayReleaseLock = true
		ended.Go(func() { // in the first pause
			store.Lock()
			b := store.Begin()
			tx := b.Tx()
			err := tx.Compact(store.Revision())
			tx.Commit()
			store.Unlock()
			if err := errors.Join(err, b.Commit(store.Applied())); err != nil {
				t.Error(err)
			}
		})
		for store.TryRLock() { // until it waits for the lock
			store.RUnlock()
			runtime.Gosched()
		}
		var call command.ReadCall
		call.Reset(op{args: strings.Fields(line)}.bytes(), &view, resp.RESP2)
		spec, err := r.m.executor.lookup(call.From(0))
		if err != nil {
			t.Fatal(err)
		}
		if v := r.m.RunRead(&call, spec); !strings.HasPrefix(string(v.Text()), "COMPACTED") {
			t.Errorf("%s: %.100q, want COMPACTED", line, v.Encode(resp.RESP2))
		}
		view.Release()
		r.m.RUnlock()
		ended.Wait()
	}
}

// BenchmarkLongRead reads collections of a million elements, and reports the longest time that
// apply waited for the lock meanwhile: with pauses, as the server's pool reads, and without.
func BenchmarkLongRead(b *testing.B) {
	r, before := longReader(b, 1_000_000)
	for _, line := range longReads {
		for _, mode := range []string{"whole", "pauses", "past"} {
			b.Run(fmt.Sprintf("%s/%s", strings.ReplaceAll(line, " ", "_"), mode), func(b *testing.B) {
				var done atomic.Bool
				var worst time.Duration
				ended := make(chan struct{})
				go func() { // as the applier does
					defer close(ended)
					store := r.m.Space().Store
					tick := time.NewTicker(200 * time.Microsecond)
					defer tick.Stop()
					for !done.Load() {
						<-tick.C
						began := time.Now()
						store.Lock()
						worst = max(worst, time.Since(began))
						store.Unlock()
					}
				}()
				for b.Loop() {
					r.longRead(b, mode, before, strings.Fields(line), new(int))
				}
				done.Store(true)
				<-ended
				b.ReportMetric(float64(worst.Microseconds())/1000, "ms-worst-wait")
			})
		}
	}
}

// longRead runs a command, and returns by how much acquisitions, which the lock guards, has grown
// during it.
func (r *replicaRig) longRead(b testing.TB, mode string, before uint64, args []string, acquisitions *int) int {
	r.m.RLock()
	defer r.m.RUnlock()
	began := *acquisitions
	view := r.m.View(0, 1, true)
	if mode == "past" {
		var err error
		if view, err = r.m.At(0, before); err != nil {
			b.Fatal(err)
		}
	}
	view.MayReleaseLock = mode != "whole"
	defer view.Release()
	var call command.ReadCall
	call.Reset(op{args: args}.bytes(), &view, resp.RESP2)
	spec, err := r.m.executor.lookup(call.From(0))
	if err != nil {
		b.Fatal(err)
	}
	v := r.m.RunRead(&call, spec)
	if v.IsError() {
		b.Fatal(string(v.Text()))
	}
	during := *acquisitions - began // encoding happens outside the lock anyway
	view.UnlockedIfPinned(func() { v.Append(nil, resp.RESP2) })
	return during
}

// TestInlineReadsYieldLock checks that readers need not wait for all the inline reads after one
// write.
func TestInlineReadsYieldLock(t *testing.T) {
	const triesMax = 50
	r, seen := newRigWithReader(t)
	tries := 0
	for during := int64(0); during == 0 && tries < triesMax; tries++ { // the reader may not be running just then
		*seen = nil
		var b batch
		b.command("PUT a 1")
		for range 100 * lockRequestsMax {
			r.addInlineRead(&b, "TURNS")
		}
		r.run(&b)
		during = (*seen)[len(*seen)-1] - (*seen)[0]
	}
	if tries == triesMax {
		t.Error("nobody could read beside the reads of a batch")
	}
}
