package raftwire

import (
	"sync/atomic"
	"testing"
)

func TestOnlySmallFramesAreReused(t *testing.T) {
	w := frameWriter{sentBytes: new(atomic.Int64)}
	for size, want := range map[int]bool{headerSize: true, bufferKeep: true, bufferKeep + 1: false} {
		frame := w.seal(methodMessages, make([]byte, size))
		if reused := &w.emptyFrame()[0] == &frame[0]; reused != want {
			t.Errorf("a frame of %d bytes is reused: %v", size, reused)
		}
	}
}
