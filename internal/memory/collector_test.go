package memory

import (
	"runtime"
	"runtime/debug"
	"testing"
)

func TestHeapDataAllowsNoMoreGarbage(t *testing.T) {
	defer debug.SetGCPercent(debug.SetGCPercent(100))
	runtime.GC()
	SetGCPercent(80)
	for _, c := range [][2]int64{{otherHeapBytesMin, 40}, {1 << 30, gcPercentMin}, {0, 80}} {
		SetHeapDataBytes(c[0])
		if got := debug.SetGCPercent(100); int64(got) != c[1] {
			t.Errorf("with %d bytes of data, the percentage is %d, want %d", c[0], got, c[1])
		}
	}
}

func TestLargeBuffersAllowNoMoreGarbage(t *testing.T) {
	defer debug.SetGCPercent(debug.SetGCPercent(100))
	buffers := make([]byte, 4*usualBufferBytes)
	runtime.GC()
	SetGCPercent(80)
	if got := debug.SetGCPercent(100); got < 19 || got > 22 {
		t.Errorf("the percentage is %d, want about 20", got)
	}
	runtime.KeepAlive(buffers)
}
