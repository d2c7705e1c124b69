// Package memory finds out how much memory this process may use and how much it uses, and returns unneeded memory to the system.
package memory

import (
	"math"
	"runtime"
	"runtime/debug"
	"sync"
)

// Limit returns how many bytes of memory this process may use. This is the lowest of the machine's memory, the limit of the container or service, and GOMEMLIMIT. Limit
// returns 0 if none of them is known.
func Limit() int64 {
	least := int64(math.MaxInt64)
	for _, limit := range []int64{OfMachine(), ofContainer(), debug.SetMemoryLimit(-1)} {
		if limit > 0 {
			least = min(least, limit)
		}
	}
	if least == math.MaxInt64 {
		return 0
	}
	return least
}

// BoundHeap has garbage collected before Go's heap takes five eighths of Limit. Otherwise the garbage of long replies may fill the memory that
// the data need, which are outside the heap. Limit returns the lower figure afterwards, so call it when the node is open.
func BoundHeap() {
	if limit := Limit(); limit > 0 {
		heap.Lock()
		defer heap.Unlock()
		heap.bound = limit / 8 * 5
		debug.SetMemoryLimit(heap.bound + heap.gaps)
	}
}

// heap has the parts of the collector's limit, in bytes. The limit belongs to the process.
var heap struct {
	sync.Mutex
	bound int64 // 0 before BoundHeap
	gaps  int64
}

// Gaps says that so many bytes of an object take no memory, since nobody writes to them. The collector counts them as used. With a bitmap of
// 512 MB it would run without a pause on a small machine. So its limit is raised while the object is in use. The object must be a whole
// allocation.
//
// A finalizer lowers the limit before the gaps can be used again. A cleanup would run only after that, when they may take memory.
func Gaps(object []byte, bytes int) {
	addGaps(int64(bytes))
	runtime.SetFinalizer(&object[0], func(*byte) { addGaps(-int64(bytes)) })
}

func addGaps(bytes int64) {
	heap.Lock()
	defer heap.Unlock()
	if heap.gaps += bytes; heap.bound > 0 {
		debug.SetMemoryLimit(heap.bound + heap.gaps)
	}
}
