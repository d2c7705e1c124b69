package server

import (
	"fmt"
	"log/slog"
	"math/rand/v2"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redoubt-db/redoubt/commit"
	"github.com/redoubt-db/redoubt/conf"
	"github.com/redoubt-db/redoubt/internal/memory"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/members"
	"github.com/redoubt-db/redoubt/mvcc"
	"github.com/redoubt-db/redoubt/sm"
)

// This file keeps the node's memory within maxmemory: it offloads values, defragments, and sizes
// the engine. Package commit evicts keys.

const (
	// baseMemory approximates the memory of a process without data. No key fits into a lower
	// maxmemory.
	baseMemory = 1 << 20

	offloadBytesMax       = 64 << 20  // bytes of values that one maintenance step offloads
	offloadStepsPerLock   = 1000      // keys visited per acquisition of the store's lock: well under a millisecond
	offloadLocksMax       = 20        // acquisitions of that lock in one maintenance step
	offloadRepeatBytesMin = 128 << 10 // bytes that a step must have freed for the next step to follow at once

	warmUpSliceTime = 500 * time.Microsecond // of work between two pauses
)

// memoryGovernor offloads values and defragments for one state machine.
type memoryGovernor struct {
	conf    *conf.Set
	log     *slog.Logger
	clock   *members.LogClock
	machine *sm.Machine
	writer  *commit.Writer

	processBytes int64 // see memory.SoftLimit; 0 if unknown

	enforceMu     sync.Mutex  // so that enforce with old limits cannot finish after a call with new ones
	defragRunning atomic.Bool // a pass of defragment is under way
	defrag        memoryDefragState
	isWarm        atomic.Bool // warmUp has been started for the current store
}

// offloads reports whether values leave memory when it is full.
func offloads(view *conf.View) bool {
	return view.Bytes("maxmemory") > 0 && !view.IsInMemory() &&
		(view.String("maxmemory-policy") == "noeviction" || commit.LimitsOf(view).ExceedsMemory())
}

// enforce offloads values while memory exceeds maxmemory, if the data may be larger than
// that. Apply and reads do most of this work as they add values; this does what they leave. It
// reports whether another call should follow at once.
//
// Under the policy noeviction it also decides whether writes that need more space are refused.
// History does not count for that: retention keeps it small, and no write should be refused because
// of old versions.
func (g *memoryGovernor) enforce() (again bool) {
	g.enforceMu.Lock()
	defer g.enforceMu.Unlock()
	limit := g.conf.Bytes("maxmemory")
	sizeMax := g.conf.Bytes("max-data-size")
	offloads := offloads(g.conf.View())
	blockCacheBytes := cacheBytes(g.conf.View(), g.processBytes)
	g.machine.SetCacheBytes(blockCacheBytes)
	if g.writer.Evicts() && g.machine.Semantics() >= uint64(keyspace.SemanticsOfCacheStorage) { // no older program will open the store
		if err := g.machine.SeparateValues(); err != nil {
			g.log.Debug("could not enable blob files; the next step tries again", "err", err)
		}
	}
	refuses := !g.writer.Evicts() && (limit > 0 || sizeMax > 0)
	if !offloads {
		g.machine.SetResidentLimit(sm.ResidentLimit{BytesMax: limit})
	}
	if !offloads && !refuses {
		g.writer.GrowthGuard.OverMaxMemory.Store(false)
		return false
	}
	memory, data := g.used()
	if offloads {
		overhead := memory.TotalBytes - data.UsedBytes // the engine and fragmentation
		resident := limit - min(overhead, limit/2)
		withFullCache := limit - min(overhead+blockCacheBytes, limit/2)
		warmUpBytes := withFullCache - withFullCache/8 // a margin, since the warm-up estimates from samples
		g.machine.SetResidentLimit(sm.ResidentLimit{BytesMax: max(1, resident), OffloadsValues: true, WarmUpBytes: max(1, warmUpBytes)})
		if target := min(data.UsedBytes-resident, offloadBytesMax); target > 0 && data.OffloadableBytes > 0 {
			freed := g.offload(target)
			again = freed < target && freed >= offloadRepeatBytesMin
			memory, data = g.used()
		}
	}
	g.writer.GrowthGuard.OverMaxMemory.Store(refuses && g.shareOf(memory, data) > 1)
	return again
}

// requiredShare returns how much of its limit the data takes under the policy noeviction. Above 1,
// writes that need more space are refused.
func (g *memoryGovernor) requiredShare() float64 { return g.shareOf(g.used()) }

func (g *memoryGovernor) shareOf(memory mvcc.MemoryStats, data mvcc.DataMemory) (share float64) {
	if limit := g.conf.Bytes("maxmemory"); limit > 0 {
		required := memory.KeyRecordBytes + memory.ElementBytes - memory.OffloadableBytes + memory.OrderedIndexBytes +
			memory.HashIndexBytes + data.SearchBytes + baseMemory
		if g.machine.IsInMemory() { // no value can leave
			required = data.Size() - data.HistoryBytes + baseMemory
		}
		share = float64(required) / float64(limit)
	}
	if sizeMax := g.conf.Bytes("max-data-size"); sizeMax > 0 {
		share = max(share, float64(data.Size()-data.HistoryBytes)/float64(sizeMax))
	}
	return share
}

// warmUp loads the values that were in use before the store was opened. It works half of the time,
// until it is done or stop is closed. If maxmemory is unset or too high, it loads no more than
// suits the process: the data may come from a larger machine.
func (g *memoryGovernor) warmUp(stop <-chan struct{}) {
	var bytesMax int64
	if limit := g.conf.Bytes("maxmemory"); g.processBytes > 0 && (limit == 0 || limit > memory.StableSizes.Maxmemory(g.processBytes)) {
		bytesMax = max(1, memory.ChangingSizesInBulkLoad.Maxmemory(g.processBytes))
	}
	resumed := time.Now()
	g.machine.WarmUp(bytesMax, g.clock.Estimate, func() bool {
		var pause time.Duration
		if worked := time.Since(resumed); worked > warmUpSliceTime {
			pause, resumed = worked, time.Now().Add(worked)
		}
		select {
		case <-time.After(pause):
			return true
		case <-stop:
			return false
		}
	})
}

// evictIfDue is called after entries were applied. Fast writers could add much data before the next
// regular step of maintenance.
func (srv *Server) evictIfDue() {
	if !srv.state.IsStarting() && srv.writer.EvictionDue() && !srv.machine.IsReplica() {
		srv.maintenance.wake()
	}
}

// memoryWarning says why this node may run out of memory, or returns "". It warns if even the
// lowest formula does not fit, and advises by the highest, since it cannot know the future data.
func (srv *Server) memoryWarning() string {
	view := srv.conf.View()
	limit, fits := view.Bytes("maxmemory"), memory.StableSizes.Maxmemory(srv.softMemoryLimitBytes)
	remedy := fmt.Sprintf("Give this node more than %d bytes of memory", srv.softMemoryLimitBytes)
	if advised := memory.ChangingSizesInBulkLoad.Maxmemory(srv.softMemoryLimitBytes); advised > baseMemory {
		remedy += fmt.Sprintf(", or set maxmemory to at most %d. Many connections, overload and large values need further memory", advised)
	}
	switch {
	case limit == 0 && !view.IsDefault("maxmemory"):
		return "maxmemory is a percentage, but the size of this machine's memory is not known. Set it in bytes"
	case srv.softMemoryLimitBytes == 0:
	case limit > fits:
		return "maxmemory leaves too little memory for the rest of the process, which may be killed when it is full. " + remedy
	case limit == 0 && srv.memory != nil:
		if _, data := srv.memory.used(); data.UsedBytes > fits {
			return "This node cannot hold the data in its memory, and may be killed. " + remedy
		}
	}
	return ""
}

// limitStartup is mvcc.Options.StartupLoadLimit, also for the store of a snapshot. The node adopts
// the group's maxmemory only after it has applied its log, so until then that is taken from the
// store.
func (srv *Server) limitStartup(store *mvcc.Store) int64 {
	stored, _ := strconv.ParseInt(keyspace.StoredDirective(store, "maxmemory"), 10, 64)
	keepsLarger := stored > srv.conf.Bytes("maxmemory") && srv.state.IsStarting() &&
		srv.group.Settings.KeepsGroupValue("maxmemory")
	if own := srv.conf.Bytes("maxmemory"); own > 0 && !keepsLarger {
		return own
	}
	if stored > 0 {
		srv.machine.SetResidentLimit(sm.ResidentLimit{BytesMax: stored, OffloadsValues: true, WarmUpBytes: stored - stored/5})
	}
	return stored
}

// used returns the memory that the store takes.
func (g *memoryGovernor) used() (mvcc.MemoryStats, mvcc.DataMemory) {
	defer g.machine.RUnlock()
	if !g.machine.RLock() {
		return mvcc.MemoryStats{}, mvcc.DataMemory{}
	}
	store := g.machine.Space().Store
	return store.MemoryUsed(), store.DataMemory()
}

// offload drops values from memory that were not used recently, and returns how many bytes that
// freed.
func (g *memoryGovernor) offload(bytes int64) (freed int64) {
	for n := 0; n < offloadLocksMax && freed < bytes; n++ {
		freed += g.machine.Offload(bytes-freed, offloadStepsPerLock)
	}
	return freed
}

// The size of a memtable in bytes is memTableMin plus a random part below memTableJitter, which
// each node chooses at startup. All members apply the same entries, and flush a memtable when it is
// full. With equal sizes they would all flush at the same moment. With different sizes, the members
// that are not flushing can form a quorum.
const (
	memTableMin    = 6 << 20
	memTableJitter = 4 << 20

	// Below this maxmemory, memtables are half as large. Writes then cost more CPU time and disk
	// traffic.
	smallMemory = 128 << 20
)

func (srv *Server) memTableBytes() uint64 {
	size := memTableMin + rand.Uint64N(memTableJitter)
	if limit := srv.conf.Bytes("maxmemory"); limit > 0 && limit < smallMemory {
		size /= 2
	}
	return size
}

// cacheBytes returns the memory for the engine's cache of disk blocks; 0 is the store's default. A
// node with values on disk needs the indexes of its files there. Other nodes rarely read the disk.
// A maxmemory above processBytes, which is 0 if unknown, counts as that.
func cacheBytes(view *conf.View, processBytes int64) int64 {
	limit := view.Bytes("maxmemory")
	if processBytes > 0 {
		limit = min(limit, processBytes)
	}
	switch {
	case limit == 0:
		return 0
	case offloads(view):
		return min(max(limit/16, 4<<20), 256<<20)
	default:
		return min(max(limit/64, 2<<20), 16<<20)
	}
}

const (
	// Defragmentation begins when the unused memory among the data exceeds both
	// 1/fragmentationDivisor of maxmemory and fragmentationMin bytes.
	fragmentationDivisor = 24
	fragmentationMin     = 6 << 20

	defragStepsPerLock = 500                    // keys per acquisition of the store's lock: well under a millisecond
	defragSliceTime    = 15 * time.Millisecond  // of work in one maintenance step
	defragSlicePause   = 75 * time.Millisecond  // between two slices
	defragPassPause    = 500 * time.Millisecond // between two passes

	// Within a slice, defragYieldPause follows each defragYieldAfter of work. A node under a light
	// load has one processor, which polls the sockets only when it is idle.
	defragYieldAfter = 500 * time.Microsecond
	defragYieldPause = 50 * time.Microsecond

	// defragFutileFactor: a pass that has freed little is followed by a pause this many times as
	// long as the pass.
	defragFutileFactor = 20
)

// memoryDefragState is the state of defragment.
type memoryDefragState struct {
	nextPassNanos  int64 // monotonic nanoseconds
	passStartNanos int64
}

// defragment does a slice of mvcc.Store.Defragment if that is due. Only one goroutine calls it.
func (g *memoryGovernor) defragment() {
	d := &g.defrag
	limit, now := g.conf.Bytes("maxmemory"), g.clock.Mono()
	if now < d.nextPassNanos || limit == 0 && !g.defragRunning.Load() {
		return
	}
	threshold := max(limit/fragmentationDivisor, fragmentationMin)
	if !g.defragRunning.Load() {
		d.passStartNanos = now
		d.nextPassNanos = now + int64(defragPassPause)
		if g.fragmentation() < threshold || !g.machine.BeginDefragment(threshold/2) {
			return
		}
		g.defragRunning.Store(true)
	}
	freed, done := g.machine.Defragment(defragStepsPerLock)
	for worked, resumed := int64(0), now; !done; {
		if took := g.clock.Mono() - resumed; took > int64(defragYieldAfter) {
			time.Sleep(defragYieldPause)
			worked, resumed = worked+took, g.clock.Mono()
		}
		if worked > int64(defragSliceTime) {
			d.nextPassNanos = now + worked + int64(defragSlicePause)
			return
		}
		freed, done = g.machine.Defragment(defragStepsPerLock)
	}
	g.defragRunning.Store(false)
	now = g.clock.Mono()
	d.nextPassNanos = now + int64(defragPassPause)
	// The change in fragmentation does not show what a pass has achieved: eviction may leave new
	// gaps faster than the pass closes the old ones.
	if freed < threshold/4 {
		d.nextPassNanos += defragFutileFactor * (now - d.passStartNanos)
	}
}

func (g *memoryGovernor) fragmentation() int64 {
	defer g.machine.RUnlock()
	if !g.machine.RLock() {
		return 0
	}
	return g.machine.Space().Store.Fragmentation()
}

// limitsData reports whether enforce depends on a directive.
func limitsData(directive string) bool {
	return directive == "maxmemory" || directive == "maxmemory-policy" || directive == "max-data-size"
}
