package memory

import (
	"runtime/debug"
	"runtime/metrics"
)

// The garbage collector lets the heap grow by a percentage of its live size. Data that stays on the
// heap would raise that allowance, although it has few pointers and adds little work to a
// collection. So the percentage is lowered by the share of such data. The same holds for the copies
// of large values on their way through the log and the store.

const (
	gcPercentMin      = 8        // a sudden large request must not cause too many collections
	otherHeapBytesMin = 16 << 20 // the last collection may not have seen all of the data yet
	usualBufferBytes  = 48 << 20 // without pointers, in a node that gets no large values
)

// SetGCPercent is debug.SetGCPercent for the part of the heap that is not data.
func SetGCPercent(percent int64) {
	heap.Lock()
	defer heap.Unlock()
	heap.basePercent = percent
	applyGCPercent()
}

// SetHeapDataBytes says how much of the heap is long-lived data with few pointers. Call it
// regularly, since the rest of the heap changes too. It has no effect before SetGCPercent.
func SetHeapDataBytes(bytes int64) {
	heap.Lock()
	defer heap.Unlock()
	heap.dataBytes = bytes
	applyGCPercent()
}

func applyGCPercent() {
	percent := heap.basePercent
	if percent > 0 {
		samples := []metrics.Sample{{Name: "/gc/heap/live:bytes"}, {Name: "/gc/scan/heap:bytes"}}
		metrics.Read(samples)
		live, withPointers := int64(samples[0].Value.Uint64()), int64(samples[1].Value.Uint64())
		data := max(heap.dataBytes, live-withPointers-usualBufferBytes)
		other := max(live-data, otherHeapBytesMin)
		percent = max(percent*other/(other+data), gcPercentMin)
	}
	if percent != heap.appliedPercent {
		heap.appliedPercent = percent
		debug.SetGCPercent(int(percent))
	}
}
