package server

import (
	"fmt"
	"log/slog"
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/commit"
	"github.com/redoubt-db/redoubt/conf"
	"github.com/redoubt-db/redoubt/internal/memory"
	"github.com/redoubt-db/redoubt/members"
	"github.com/redoubt-db/redoubt/test/lib/simulate"
)

// testGovernor governs 4 MB of values, and runs only when a test calls it.
type testGovernor struct {
	*memoryGovernor
	t *testing.T
}

func newTestGovernor(t *testing.T) testGovernor {
	m, set := simulate.NewStandalone(t), conf.Default()
	for i := range 400 {
		m.Do("SET", fmt.Sprint(i), strings.Repeat("x", 10<<10))
	}
	return testGovernor{&memoryGovernor{conf: set, log: slog.New(slog.DiscardHandler), clock: members.NewClock(nil), machine: m.Machine,
		writer: commit.New(commit.Options{Conf: set})}, t}
}

func (g testGovernor) limit(policy string, memory, size int64) {
	g.t.Helper()
	err := g.conf.Change([][2]string{{"maxmemory-policy", policy}, {"maxmemory", fmt.Sprint(memory)}, {"max-data-size", fmt.Sprint(size)}})
	if err != nil {
		g.t.Fatal(err)
	}
}

func TestGovernorOffloadsAndRefuses(t *testing.T) {
	t.Parallel()
	_, full := newTestGovernor(t).used()
	live := full.Size() - full.HistoryBytes
	for _, c := range []struct {
		policy            string
		memory, size      int64
		offloads, refuses bool
	}{
		{"noeviction", 0, 0, false, false},
		{"noeviction", 1 << 30, 0, false, false},
		{"noeviction", 3 << 20, 0, true, false},
		{"noeviction", baseMemory, 0, true, true},
		{"noeviction", 0, live, false, false},
		{"noeviction", 0, live - 1, false, true},
		{"allkeys-lru", baseMemory, 0, false, false},
		{"allkeys-lru", baseMemory, 2 << 20, true, false},
	} {
		g := newTestGovernor(t)
		refuses := &g.writer.GrowthGuard.OverMaxMemory
		refuses.Store(!c.refuses)
		g.limit(c.policy, c.memory, c.size)
		again := g.enforce()
		_, data := g.used()
		if again || refuses.Load() != c.refuses || data.ColdBytes > 0 != c.offloads ||
			c.offloads && (data.UsedBytes > c.memory || data.UsedBytes < c.memory/3) {
			t.Errorf("%+v: again %v, refuses %v, and the data is %+v", c, again, refuses.Load(), data)
		}
	}
}

func TestGovernorWarmsUpWithinTheLimit(t *testing.T) {
	t.Parallel()
	g := newTestGovernor(t)
	g.offload(1 << 30)
	g.limit("allkeys-lru", 2<<20, 0)
	g.enforce()
	g.warmUp(nil)
	if _, data := g.used(); data.UsedBytes < 1<<20 || data.UsedBytes > 2<<20 {
		t.Errorf("the data is %+v", data)
	}
}

func TestGovernorWarmsUpAStoreAsFarAsItFits(t *testing.T) {
	t.Parallel()
	const half = 2 << 20
	for _, c := range []struct {
		maxmemory, processBytes int64
		loadsAll                bool
	}{
		{0, 0, true},
		{0, 1 << 30, true},
		{1 << 30, 0, true},
		{half + baseMemory, 0, false},
		{1 << 30, memory.ChangingSizesInBulkLoad.ProcessBytes(half), false},
		{0, memory.ChangingSizesInBulkLoad.ProcessBytes(half), false},
	} {
		g := newTestGovernor(t)
		g.offload(1 << 30)
		g.limit("noeviction", c.maxmemory, 0)
		g.enforce()
		g.processBytes = c.processBytes
		g.warmUp(nil)
		_, data := g.used()
		if data.ColdBytes == 0 != c.loadsAll || !c.loadsAll && (data.UsedBytes > half*5/4 || data.UsedBytes < half/2) {
			t.Errorf("%+v: the data is %+v", c, data)
		}
	}
}

func TestEngineCacheSuitsTheProcess(t *testing.T) {
	g := testGovernor{&memoryGovernor{conf: conf.Default()}, t}
	g.limit("noeviction", 4<<30, 0)
	if got := [2]int64{cacheBytes(g.conf.View(), 0), cacheBytes(g.conf.View(), 256<<20)}; got != [2]int64{256 << 20, 16 << 20} {
		t.Errorf("the cache has %d bytes without a known limit, and %d in a process of 256 MiB", got[0], got[1])
	}
}

func TestGovernorDefragmentsOnlyUnderALimit(t *testing.T) {
	t.Parallel()
	g := newTestGovernor(t)
	fragment(t, g.machine.Space().Store, 16<<10)
	before := g.fragmentation()
	for _, memory := range []int64{0, (before + 1) * fragmentationDivisor, before * fragmentationDivisor} {
		g.limit("allkeys-lru", memory, 0)
		g.defrag.nextPassNanos = 0
		for g.defragment(); g.defragRunning.Load(); {
			g.defragment()
		}
		if after := g.fragmentation(); after < before/2 != (memory == before*fragmentationDivisor) {
			t.Errorf("with maxmemory %d, fragmentation goes from %d to %d bytes", memory, before, after)
		}
	}
}

func TestGovernorSizesMemtables(t *testing.T) {
	t.Parallel()
	g := testGovernor{&memoryGovernor{conf: conf.Default()}, t}
	for memory, isHalved := range map[int64]bool{0: false, smallMemory - 1: true, smallMemory: false} {
		g.limit("noeviction", memory, 0)
		if got := (&Server{conf: g.conf}).memTableBytes(); got < memTableMin != isHalved {
			t.Errorf("with maxmemory %d a memtable has %d bytes", memory, got)
		}
	}
}

func TestGovernorWarnsOfASmallMachine(t *testing.T) {
	t.Parallel()
	g := newTestGovernor(t)
	for _, c := range []struct {
		memory, fits int64
		want         string
	}{{0, 1e6, "This node cannot hold"}, {0, 1e7, ""}, {1e7, 1e7, ""}, {1e7 + 1, 1e7, "maxmemory leaves too little"}} {
		g.limit("noeviction", c.memory, 0)
		srv := &Server{conf: g.conf, memory: g.memoryGovernor, softMemoryLimitBytes: memory.StableSizes.ProcessBytes(c.fits)}
		if got := srv.memoryWarning(); !strings.HasPrefix(got, c.want) || c.want == "" && got != "" {
			t.Errorf("%+v: the warning is %q", c, got)
		}
	}
}
