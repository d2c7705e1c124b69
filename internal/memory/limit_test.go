package memory

import (
	"runtime"
	"runtime/debug"
	"testing"
	"time"
)

// TestGaps: the collector's limit is higher while an object with gaps lives, and falls before the
// object is freed.
func TestGaps(t *testing.T) {
	const limit, bound, gaps = 800 << 20, 500 << 20, 32 << 20
	before := debug.SetMemoryLimit(limit)
	defer func() {
		heap.Lock()
		defer heap.Unlock()
		heap.bound = 0
		debug.SetMemoryLimit(before)
	}()
	if Limit() != limit {
		t.Skip("this machine has less memory than the test assumes")
	}
	BoundHeap()
	object := make([]byte, 2*gaps)
	MarkUntouched(object, gaps)
	runtime.GC()
	if got := debug.SetMemoryLimit(-1); got != bound+gaps {
		t.Errorf("the limit is %d while the object lives, want %d", got, bound+gaps)
	}
	runtime.KeepAlive(object)
	runtime.GC()
	var stats runtime.MemStats
	if runtime.ReadMemStats(&stats); stats.HeapAlloc < gaps {
		t.Error("the object was freed before the limit could fall")
	}
	for end := time.Now().Add(time.Minute); debug.SetMemoryLimit(-1) != bound; runtime.Gosched() {
		if time.Now().After(end) {
			t.Fatalf("the limit stays at %d, want %d", debug.SetMemoryLimit(-1), bound)
		}
	}
}
