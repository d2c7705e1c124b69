package server

import (
	"fmt"
	"math/rand/v2"
	"strconv"
	"time"

	"github.com/redoubt-db/redoubt/commit"
	"github.com/redoubt-db/redoubt/keyspace"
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
)

// offloads reports whether values leave memory when it is full.
func (srv *Server) offloads() bool {
	view := srv.conf.View()
	return view.Bytes("maxmemory") > 0 && (view.String("maxmemory-policy") == "noeviction" || commit.LimitsOf(view).ExceedsMemory())
}

// enforceMaxMemory offloads values while memory exceeds maxmemory, if the data may be larger than
// that. Apply and reads do most of this work as they add values; this does what they leave.
//
// Under the policy noeviction it also decides whether writes that need more space are refused.
// History does not count for that: retention keeps it small, and no write should be refused because
// of old versions.
func (srv *Server) enforceMaxMemory() {
	srv.maxMemoryMu.Lock()
	defer srv.maxMemoryMu.Unlock()
	limit := srv.conf.Bytes("maxmemory")
	sizeMax := srv.conf.Bytes("max-data-size")
	offloads := srv.offloads()
	srv.machine.SetCacheBytes(srv.cacheBytes())
	if srv.writer.Evicts() && srv.machine.Semantics() >= uint64(keyspace.SemanticsOfCacheStorage) { // no older program will open the store
		if err := srv.machine.SeparateValues(); err != nil {
			srv.log.Debug("could not enable blob files; the next step tries again", "err", err)
		}
	}
	refuses := !srv.writer.Evicts() && (limit > 0 || sizeMax > 0)
	if !offloads {
		srv.machine.SetResidentLimit(sm.ResidentLimit{BytesMax: limit})
	}
	if !offloads && !refuses {
		srv.writer.GrowthGuard.OverMaxMemory.Store(false)
		return
	}
	memory, data := srv.memoryUsed()
	if offloads {
		resident := limit - min(memory.TotalBytes-data.UsedBytes, limit/2) // the rest is the engine and fragmentation
		srv.machine.SetResidentLimit(sm.ResidentLimit{BytesMax: max(1, resident), OffloadsValues: true})
		if target := min(data.UsedBytes-resident, offloadBytesMax); target > 0 && data.OffloadableBytes > 0 {
			if freed := srv.offload(target); freed < target && freed >= offloadRepeatBytesMin && srv.maintenance != nil {
				srv.maintenance.wake()
			}
			memory, data = srv.memoryUsed()
		}
	}
	required := memory.KeyRecordBytes + memory.ElementBytes - memory.OffloadableBytes + memory.OrderedIndexBytes + memory.HashIndexBytes +
		data.SearchBytes + baseMemory
	srv.writer.GrowthGuard.OverMaxMemory.Store(refuses && (limit > 0 && required > limit ||
		sizeMax > 0 && data.Size()-data.HistoryBytes > sizeMax))
}

// evictIfDue is called after entries were applied. Fast writers could add much data before the next
// regular step of maintenance.
func (srv *Server) evictIfDue() {
	if !srv.startingUp.Load() && srv.writer.EvictionDue() && !srv.machine.IsReplica() {
		srv.maintenance.wake()
	}
}

// Even under a light load, a full node needs about processPercent of maxmemory plus processBytes.
const (
	processPercent = 110
	processBytes   = 50 << 20
)

// memoryWarning says why this node may run out of memory, or returns "".
func (srv *Server) memoryWarning() string {
	view := srv.conf.View()
	limit, fits := view.Bytes("maxmemory"), max(0, srv.memoryLimitBytes-processBytes)/processPercent*100
	remedy := fmt.Sprintf("Give this node more than %d bytes of memory, or set maxmemory to at most %d", srv.memoryLimitBytes, fits)
	switch {
	case limit == 0 && !view.IsDefault("maxmemory"):
		return "maxmemory is a percentage, but the size of this machine's memory is not known. Set it in bytes"
	case srv.memoryLimitBytes == 0:
	case limit > fits:
		return "maxmemory leaves too little memory for the rest of the process, which may be killed when it is full. " + remedy
	case limit == 0 && srv.machine != nil:
		if _, data := srv.memoryUsed(); data.UsedBytes > fits {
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
	keepsLarger := stored > srv.conf.Bytes("maxmemory") && srv.startingUp.Load() && srv.group.KeepsGroupValue("maxmemory")
	if own := srv.conf.Bytes("maxmemory"); own > 0 && !keepsLarger {
		return own
	}
	if stored > 0 {
		srv.machine.SetResidentLimit(sm.ResidentLimit{BytesMax: stored, OffloadsValues: true})
	}
	return stored
}

// memoryUsed returns the memory that the store takes.
func (srv *Server) memoryUsed() (mvcc.MemoryStats, mvcc.DataMemory) {
	defer srv.machine.RUnlock()
	if !srv.machine.RLock() {
		return mvcc.MemoryStats{}, mvcc.DataMemory{}
	}
	store := srv.machine.Space().Store
	return store.MemoryUsed(), store.DataMemory()
}

// offload drops values from memory that were not used recently, and returns how many bytes that
// freed.
func (srv *Server) offload(bytes int64) (freed int64) {
	for n := 0; n < offloadLocksMax && freed < bytes; n++ {
		freed += srv.machine.Offload(bytes-freed, offloadStepsPerLock)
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
func (srv *Server) cacheBytes() int64 {
	switch limit := srv.conf.Bytes("maxmemory"); {
	case limit == 0:
		return 0
	case srv.offloads():
		return min(max(limit/16, 4<<20), 256<<20)
	default:
		return min(max(limit/64, 2<<20), 16<<20)
	}
}

const (
	// Defragmentation begins when the unused memory among values exceeds both
	// 1/fragmentationDivisor of maxmemory and fragmentationMin bytes.
	fragmentationDivisor = 24
	fragmentationMin     = 6 << 20

	defragStepsPerLock = 2000                   // keys per acquisition of the store's lock: well under a millisecond
	defragSliceTime    = 15 * time.Millisecond  // of work in one maintenance step
	defragSlicePause   = 75 * time.Millisecond  // between two slices
	defragPassPause    = 500 * time.Millisecond // between two passes

	// defragFutileFactor: a pass that has freed little is followed by a pause this many times as
	// long as the pass.
	defragFutileFactor = 20
)

// memoryDefragState is the state of defragmentMemory.
type memoryDefragState struct {
	nextPassNanos  int64 // monotonic nanoseconds
	passStartNanos int64
}

// defragmentMemory does a slice of mvcc.Store.Defragment if that is due. Only step calls it.
func (ma *maintenance) defragmentMemory() {
	srv, d := ma.srv, &ma.memoryDefrag
	limit, now := srv.conf.Bytes("maxmemory"), srv.mono()
	if now < d.nextPassNanos || limit == 0 && !srv.defragRunning.Load() {
		return
	}
	threshold := max(limit/fragmentationDivisor, fragmentationMin)
	if !srv.defragRunning.Load() {
		d.passStartNanos = now
		d.nextPassNanos = now + int64(defragPassPause)
		if srv.fragmentation() < threshold || !srv.machine.BeginDefragment(threshold/2) {
			return
		}
		srv.defragRunning.Store(true)
	}
	freed, done := srv.machine.Defragment(defragStepsPerLock)
	for !done {
		if srv.mono()-now > int64(defragSliceTime) {
			d.nextPassNanos = srv.mono() + int64(defragSlicePause)
			return
		}
		freed, done = srv.machine.Defragment(defragStepsPerLock)
	}
	srv.defragRunning.Store(false)
	now = srv.mono()
	d.nextPassNanos = now + int64(defragPassPause)
	// The change in fragmentation does not show what a pass has achieved: eviction may leave new
	// gaps faster than the pass closes the old ones.
	if freed < threshold/4 {
		d.nextPassNanos += defragFutileFactor * (now - d.passStartNanos)
	}
}

func (srv *Server) fragmentation() int64 {
	defer srv.machine.RUnlock()
	if !srv.machine.RLock() {
		return 0
	}
	return srv.machine.Space().Store.Fragmentation()
}

// limitsData reports whether enforceMaxMemory depends on a directive.
func limitsData(directive string) bool {
	return directive == "maxmemory" || directive == "maxmemory-policy" || directive == "max-data-size"
}
