// Package memory finds out how much memory this process may use and how much it uses, and returns unneeded memory to the system.
package memory

import (
	"math"
	"runtime/debug"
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
		debug.SetMemoryLimit(limit / 8 * 5)
	}
}
