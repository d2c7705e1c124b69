package memory

import (
	"runtime/debug"
	"runtime/metrics"
	"sync"
)

// The garbage collector lets the heap grow by a percentage of its live size. Data that stays on the
// heap would raise that allowance, although it has no pointers and adds no work to a collection. So
// the percentage is lowered by the share of such data.

const (
	gcPercentMin      = 8        // a sudden large request must not cause too many collections
	otherHeapBytesMin = 16 << 20 // the last collection may not have seen all of the data yet
)

// collector holds the process-wide settings from which the percentage follows.
var collector struct {
	sync.Mutex
	basePercent    int64 // 0 before SetGCPercent
	dataBytes      int64
	appliedPercent int64
}

// SetGCPercent is debug.SetGCPercent for the part of the heap that is not data.
func SetGCPercent(percent int64) {
	collector.Lock()
	defer collector.Unlock()
	collector.basePercent = percent
	applyGCPercent()
}

// SetHeapDataBytes says how much of the heap is long-lived data without pointers. Call it regularly,
// since the rest of the heap changes too. It has no effect before SetGCPercent.
func SetHeapDataBytes(bytes int64) {
	collector.Lock()
	defer collector.Unlock()
	collector.dataBytes = bytes
	applyGCPercent()
}

func applyGCPercent() {
	c := &collector
	percent := c.basePercent
	if percent > 0 && c.dataBytes > 0 {
		live := []metrics.Sample{{Name: "/gc/heap/live:bytes"}}
		metrics.Read(live)
		other := max(int64(live[0].Value.Uint64())-c.dataBytes, otherHeapBytesMin)
		percent = max(percent*other/(other+c.dataBytes), gcPercentMin)
	}
	if percent != c.appliedPercent {
		c.appliedPercent = percent
		debug.SetGCPercent(int(percent))
	}
}
