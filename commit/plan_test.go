package commit

import (
	"bytes"
	"fmt"
	"math"
	"testing"

	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/mvcc"
	"github.com/redoubt-db/redoubt/sm"
	"github.com/redoubt-db/redoubt/test/lib/simulate"
)

// These tests plan evictions without proposing them, so the data keeps its size to the byte.

// startPlanner returns a cache of 1 MB. Only the given number of small keys can be evicted.
func startPlanner(t *testing.T, evictable int) testWriter {
	w := startWriter(t, "--maxmemory 1gb --maxmemory-policy volatile-ttl")
	for i := range evictable {
		w.Submit(0, simulate.Args("SET", fmt.Sprintf("k%05d", i), "v", "EX", "1000"), nil)
	}
	w.set("lasting", 1<<20)
	return w
}

// setExcess moves the limit to that many bytes below the size of the data.
func (w testWriter) setExcess(bytes int64) occupancy {
	w.change("maxmemory", fmt.Sprint(w.measure(w.admission.limits.Load()).usedBytes-bytes))
	return w.measure(w.admission.limits.Load())
}

// plan returns the reservation for a write, with its victims.
func (w testWriter) plan(growth int64) *MemoryReservation {
	c := w.Reserve(nil, growth)
	w.PlanEvictions(c, 1)
	return c
}

func TestHeadroomIsTheFreeSpace(t *testing.T) {
	w := startPlanner(t, 0)
	w.setExcess(-1000)
	if got := w.CheckAdmission(100); got != Admitted || w.admission.headroomBytes.Load() != 900 {
		t.Errorf("decision %d leaves %d bytes, want 900", got, w.admission.headroomBytes.Load())
	}
	w.plan(300)
	if got := w.CheckAdmission(700); got != Admitted || w.admission.headroomBytes.Load() != 0 {
		t.Errorf("decision %d leaves %d bytes, want 0", got, w.admission.headroomBytes.Load())
	}
}

func TestEvictionsInFlight(t *testing.T) {
	w := startPlanner(t, 1)
	w.ask("SET", "lasting2", string(make([]byte, 1<<20))) // so that no key is too large for the cache
	w.setExcess(-10)
	if c := w.plan(10); len(c.evictedKeys) != 0 {
		t.Fatal("a key is evicted for a write that fits exactly")
	}
	first := w.plan(1)
	if len(first.evictedKeys) != 1 || !w.canEvict() {
		t.Fatalf("%d keys are evicted for one more byte", len(first.evictedKeys))
	}
	w.admission.release(first, false) // as if its batch had failed
	for _, missing := range []int64{0, 1} {
		c := w.plan(first.evictedBytes + missing)
		if len(c.evictedKeys) != 1 || w.canEvict() != (missing == 0) {
			t.Errorf("with %d bytes missing: %d victims, and canEvict = %v", missing, len(c.evictedKeys), w.canEvict())
		}
		if w.admission.release(c, false); !w.canEvict() {
			t.Error("the victim of a failed batch cannot be evicted")
		}
	}
}

func TestLargeExcessTakesSeveralPlans(t *testing.T) {
	w := startPlanner(t, evictPerIteration+1)
	w.setExcess(1 << 20)
	if c := w.plan(1); len(c.evictedKeys) != evictPerIteration || !w.canEvict() {
		t.Errorf("%d victims, and canEvict = %v", len(c.evictedKeys), w.canEvict())
	}
}

func TestEvictionIsDueAboveOneWindow(t *testing.T) {
	w := startPlanner(t, 1)
	about := w.setExcess(0).usedBytes / (windowShare + 1)
	for excess := about - 2; excess <= about+2; excess++ {
		if o := w.setExcess(excess); w.EvictionDue() != (excess > o.window()) {
			t.Errorf("EvictionDue = %v at an excess of %d and a window of %d", w.EvictionDue(), excess, o.window())
		}
	}
}

func TestOnlyWritesFreeHistoryOnDisk(t *testing.T) {
	w := startWriter(t, "--maxmemory 1gb --maxmemory-policy allkeys-lru")
	for range 10 {
		w.set("k", 1000)
	}
	size := w.machine.Space().Store.HistoryDiskBytes()
	for _, c := range []struct {
		limit, written int64
		requests       int
		frees          bool
	}{{size, 1, 0, false}, {size - 1, 0, 1, false}, {size - 1, 1, 2, true}} {
		w.admission.historyDiskBytesMax = c.limit
		got := w.PlanEvictions(&MemoryReservation{reservedBytes: c.written}, 1)
		if got.requestCount != c.requests || bytes.Contains(got.encodedRequests, []byte(command.CompactStep)) != c.frees {
			t.Errorf("%+v: the cache proposes %q", c, got.encodedRequests)
		}
	}
	w.change("history-max-bytes", "5gb")
	if got := w.admission.historyDiskBytesMax; got != math.MaxInt64 {
		t.Errorf("the cache overrides history-max-bytes with %d", got)
	}
}

func TestHowMuchHistoryIsCompacted(t *testing.T) {
	m := simulate.NewStandalone(t)
	for range 129 { // 128 old versions
		m.Do("INCR", "n")
	}
	const limit = 2 * retainedHistoryShare // so 2 bytes are always retained, and 32 may be pinned
	for _, c := range []struct {
		history, over int64
		pinned, want  uint64
	}{
		{128, 0, NothingPinned, 0}, {128, 1, NothingPinned, 4}, {128, 500, NothingPinned, 127},
		{2, 500, NothingPinned, 0}, {4, 500, NothingPinned, 65},
		{128, 500, 110, 110}, {128, 500, 10, 97}, {32, 500, 0, 0},
	} {
		var w Writer
		var got, want EvictionRequests
		if c.want > 0 {
			want.addCompaction(c.want)
		}
		w.SetPinned(c.pinned)
		w.compactHistory(&got, m.Space().Store, c.history, c.over, limit)
		if !bytes.Equal(got.encodedRequests, want.encodedRequests) {
			t.Errorf("%+v: the cache proposes %q", c, got.encodedRequests)
		}
	}
}

func TestWritesFreeInProportionToTheirSize(t *testing.T) {
	for written, want := range map[int64]int{0: extraFreeWithoutWrites, 10: 10, 1 << 30: extraFreeMax} {
		if got := extraVersionsToFree(1<<30, 1<<30, written); got != want {
			t.Errorf("a write of %d bytes frees %d versions, want %d", written, got, want)
		}
	}
}

func TestWritesDoNotPayOffAFlush(t *testing.T) {
	const written = 1000 * smallVersionBytes
	for _, c := range []struct {
		dataMax, resident, cold int64
		want                    int
	}{
		{1 << 30, 1 << 29, 0, 1000},
		{1 << 30, 1 << 30, 0, 8000},
		{1 << 30, 1<<30 + written, 0, 16_000},
		{8 << 30, 1 << 29, 7 << 30, 1000},
		{8 << 30, 1<<30 + written, 1 << 30, 16_000},
		{8 << 30, 1 << 30, 8 << 30, written},
	} {
		excess := DataLimits{c.dataMax, 1 << 30}.excessWithHistory(mvcc.DataMemory{UsedBytes: c.resident, ColdBytes: c.cold})
		if got := extraVersionsToFree(1_500_000, excess+written, written); got != c.want {
			t.Errorf("%+v: the writes free %d versions", c, got)
		}
	}
}

func TestOnlyAStorePaysOffALargeDeletion(t *testing.T) {
	for _, limits := range []*DataLimits{nil, {}} {
		var w Writer
		w.admission.limits.Store(limits)
		w.garbageVersions.Store(1)
		w.changesPublished.Store(1_000_000)
		w.freeGarbage(&Batch{LocalState: new(sm.LocalBatch)})
		next := &Batch{LocalState: new(sm.LocalBatch)}
		if w.freeGarbage(next); next.RequestCount > 0 == w.Evicts() {
			t.Errorf("Evicts = %v, and the next batch has %d requests", w.Evicts(), next.RequestCount)
		}
	}
}

func TestClosestLimitCounts(t *testing.T) {
	for _, c := range []struct {
		dataMax, names, cold int64
		want                 occupancy
	}{
		{100, 90, 0, occupancy{90, 100, false}}, // without max-data-size, names may fill the memory
		{1000, 75, 925, occupancy{1000, 1000, false}},
		{1000, 76, 924, occupancy{76, 75, true}},
	} {
		if got := (DataLimits{c.dataMax, 100}).occupancy(mvcc.DataMemory{UsedBytes: c.names, ColdBytes: c.cold}); got != c.want {
			t.Errorf("got %+v for %+v", got, c)
		}
	}
}

func TestIntegersAreSharedWithoutALimit(t *testing.T) {
	w := startWriter(t, "--maxmemory-policy allkeys-lru")
	for _, limit := range []string{"0", "1gb"} {
		w.change("maxmemory", limit)
		w.machine.RLock()
		v := w.machine.Space().View(0, 0, 0, true)
		w.machine.RUnlock()
		if got := v.AccessSettings(); got.NoSharedIntegers != (limit != "0") || !got.SampleReads {
			t.Errorf("maxmemory %s gives %+v", limit, got)
		}
	}
}
