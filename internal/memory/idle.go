package memory

import (
	"runtime"
	"runtime/debug"
	"runtime/metrics"
)

// An idle server returns unused memory of the Go heap to the system. The runtime alone returns too
// little: it lets the heap grow to twice the size of the live objects, and returns free pages
// slowly, until the heap is a tenth larger than the next collection may need. This reserve helps a
// server that allocates, but an idle server would keep the reserve of its busiest second. After
// loading a million items that is 16 MiB, more than half of Go's memory. A lower GOGC would free
// less, and cost CPU time while the server is busy.
//
// An idle server also returns the memory of the memtables, which is another 16 MiB. Smaller
// memtables of 4 or 2 MiB would make a write cost a tenth more CPU time.
const (
	// idleAllocMax is how many bytes Go may allocate in a second that still counts as idle.
	idleAllocMax = 1 << 20
	// collectAfterSeconds is the idle time after which garbage is collected. Redis' tests wait up
	// to five seconds for used_memory to fall after a deletion.
	collectAfterSeconds = 3
	// releaseAfterSeconds is the idle time after which free pages are returned to the system. This
	// happens later, as with jemalloc in Redis, because a node that gets requests again after a few
	// seconds is a tenth slower without these pages.
	releaseAfterSeconds = 10
	// releaseBytesMin is how many bytes are worth a collection or a flush.
	releaseBytesMin = 4 << 20
	// releaseDivisor is the second condition for a collection: it must free at least
	// 1/releaseDivisor of the size of the live objects, because it has to scan them all.
	releaseDivisor = 4
)

// goHeapStats holds the runtime's metrics of its heap, in bytes except for gcCycles.
type goHeapStats struct {
	totalAllocatedBytes uint64 // in total since the start of the process
	objectBytes         uint64 // live objects, and dead objects that are not collected yet
	liveBytes           uint64 // objects that the last collection found alive
	freeBytes           uint64 // unused memory that is not returned to the system
	gcCycles            uint64 // number of collections since the start of the process
}

func readGoHeap() goHeapStats {
	samples := []metrics.Sample{{Name: "/gc/heap/allocs:bytes"}, {Name: "/memory/classes/heap/objects:bytes"},
		{Name: "/gc/heap/live:bytes"}, {Name: "/memory/classes/heap/free:bytes"}, {Name: "/gc/cycles/total:gc-cycles"}}
	metrics.Read(samples)
	return goHeapStats{samples[0].Value.Uint64(), samples[1].Value.Uint64(), samples[2].Value.Uint64(), samples[3].Value.Uint64(),
		samples[4].Value.Uint64()}
}

// garbage returns roughly how many bytes a collection would free.
func (h goHeapStats) garbage() uint64 { return h.objectBytes - min(h.objectBytes, h.liveBytes) }

// releasable returns roughly how many bytes could be returned to the system after a collection.
func (h goHeapStats) releasable() uint64 { return h.freeBytes + h.garbage() }

// ReleasePlan says which kinds of memory Run frees. The zero value means none.
type ReleasePlan struct {
	CollectGarbage  bool // dead objects on Go's heap. They are collected, but their pages stay with the process
	ReturnHeapPages bool // dead objects and free pages of Go's heap. The pages are returned to the system
	FreeMemtables   bool // memtables of the storage engine
}

// IdleDetector counts the seconds in which Go allocated little. One goroutine calls Tick once a
// second. The zero value is ready for use.
type IdleDetector struct {
	allocatedAtLastTick uint64 // goHeapStats.totalAllocatedBytes at the last Tick
	idleSeconds         int    // since the last busy second; tick lowers it when memory is returned
	busyAllocatedBytes  uint64 // bytes allocated in the last unbroken run of busy seconds
	gcCyclesAfterBusy   uint64 // goHeapStats.gcCycles at the end of that run
}

// Tick returns which memory to free now. Most calls return the zero value. engine is roughly how
// many bytes were written to memtables since their memory was last returned to the system.
func (d *IdleDetector) Tick(engine int64) ReleasePlan { return d.tick(readGoHeap(), engine) }

func (d *IdleDetector) tick(h goHeapStats, engine int64) (s ReleasePlan) {
	allocated := h.totalAllocatedBytes - d.allocatedAtLastTick
	d.allocatedAtLastTick = h.totalAllocatedBytes
	d.idleSeconds++
	if allocated > idleAllocMax {
		if d.idleSeconds > 1 {
			d.busyAllocatedBytes = 0
		}
		d.idleSeconds, d.gcCyclesAfterBusy = 0, h.gcCycles
		d.busyAllocatedBytes += allocated
	}
	threshold := max(releaseBytesMin, h.liveBytes/releaseDivisor)
	if d.idleSeconds < releaseAfterSeconds {
		// Some objects that the last collection found alive, such as the arguments of a command,
		// may be dead by now, so h.garbage may be too low. A collection is therefore also
		// worthwhile if none has run since the busy seconds, and those allocated enough.
		stale := h.gcCycles == d.gcCyclesAfterBusy && d.busyAllocatedBytes >= threshold
		return ReleasePlan{CollectGarbage: d.idleSeconds == collectAfterSeconds && (h.garbage() >= threshold || stale)}
	}
	s = ReleasePlan{ReturnHeapPages: h.releasable() >= threshold, FreeMemtables: engine >= releaseBytesMin}
	if s.ReturnHeapPages || s.FreeMemtables {
		d.idleSeconds = releaseAfterSeconds - collectAfterSeconds // memory that this frees is returned after another collectAfterSeconds
	}
	return s
}

// ReleaseAll selects all memory that is worth freeing, whether the process is idle or not. engine
// is the same as for Tick.
func ReleaseAll(engine int64) ReleasePlan {
	return ReleasePlan{ReturnHeapPages: true, FreeMemtables: engine >= releaseBytesMin}
}

// Run frees the memory that p selects. If p.CollectGarbage is set, it only runs a collection.
// Otherwise it returns memory to the system. It calls flush, which empties the memtables, before it
// frees the Go heap, because flush leaves garbage there. If flush fails, Run still frees the rest,
// and returns the error of flush.
func (p ReleasePlan) Run(flush func() error) (err error) {
	if p.CollectGarbage {
		runtime.GC()
		return nil
	}
	if p.FreeMemtables {
		err = flush()
	}
	if p.ReturnHeapPages {
		debug.FreeOSMemory()
	}
	return err
}
