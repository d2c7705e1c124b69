// Package memory finds out how much memory this process may use and how much it uses, and returns
// unneeded memory to the system.
package memory

import (
	"math"
	"runtime"
	"runtime/debug"
	"sync"

	"github.com/KimMachineGun/automemlimit/memlimit"
)

// Limit returns how many bytes of memory this process may use. This is the lowest of the machine's
// memory, the limit of the container or service, and GOMEMLIMIT. Limit returns 0 if none of them is
// known.
func Limit() int64 {
	lowest := int64(math.MaxInt64)
	for _, limit := range []int64{OfMachine(), limitFrom(memlimit.FromCgroup), debug.SetMemoryLimit(-1)} {
		if limit > 0 {
			lowest = min(lowest, limit)
		}
	}
	if lowest == math.MaxInt64 {
		return 0
	}
	return lowest
}

// SoftLimit is Limit, or the cgroup's memory.high if that is lower. The kernel does not kill a
// process above it, but slows it down. So it sizes the data, and is no reason to refuse a request.
func SoftLimit() int64 {
	limit := Limit()
	if high := cgroupHigh(); high > 0 && (limit == 0 || high < limit) {
		return high
	}
	return limit
}

// OfMachine returns how many bytes of memory the machine has, or 0 if the kernel does not say.
func OfMachine() int64 { return limitFrom(memlimit.FromSystem) }

// limitFrom returns 0 if there is no limit, or it cannot be read.
func limitFrom(provider memlimit.Provider) int64 {
	bytes, err := provider()
	if err != nil {
		return 0
	}
	return int64(min(bytes, math.MaxInt64))
}

// BoundHeap makes the garbage collector run before the Go heap reaches five eighths of Limit.
// Otherwise the garbage from long replies may fill the memory needed by the data, which is outside
// the heap. Limit returns the lower value afterwards, so call BoundHeap after the node is open.
func BoundHeap() {
	if limit := Limit(); limit > 0 {
		heap.Lock()
		defer heap.Unlock()
		heap.bound = limit / 8 * 5
		debug.SetMemoryLimit(heap.bound + heap.gaps)
	}
}

// heap holds the components of the collector's process-wide limit in bytes, and of its percentage.
var heap struct {
	sync.Mutex
	bound int64 // 0 before BoundHeap
	gaps  int64

	basePercent    int64 // 0 before SetGCPercent
	appliedPercent int64
	dataBytes      int64 // see SetHeapDataBytes
}

// MarkUntouched declares that some bytes of an object use no memory, because they are never
// written. The collector still counts them, so with a bitmap of 512 MB it would run constantly on a
// small machine. Its limit is therefore raised while the object is in use. The object must be a
// whole allocation.
//
// A finalizer lowers the limit before the memory can be reused. A cleanup would run only
// afterwards, when the bytes may be resident.
func MarkUntouched(object []byte, bytes int) {
	addGaps(int64(bytes))
	runtime.SetFinalizer(&object[0], func(*byte) { addGaps(-int64(bytes)) })
}

func addGaps(bytes int64) {
	heap.Lock()
	defer heap.Unlock()
	heap.gaps += bytes
	if heap.bound > 0 {
		debug.SetMemoryLimit(heap.bound + heap.gaps)
	}
}
