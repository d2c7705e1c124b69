package slab

import (
	"bytes"
	"math/rand/v2"
	"testing"
)

func TestOverwritingLargeSlotsReusesTheirPages(t *testing.T) {
	for _, sizes := range [][2]int{{100_000, 100_001}, {70_000, 130_000}, {2_000_000, 2_100_000}, {classMax + 1, 2 * idleMax}} {
		a, random := New(Options{}), rand.New(rand.NewPCG(1, 1))
		old, reused := a.Alloc(sizes[0]), 0
		for range 100 {
			n := sizes[0] + random.IntN(sizes[1]-sizes[0])
			slot := a.Alloc(n)
			b := a.Bytes(slot, a.Capacity(slot))
			if len(b) != Size(n) || bytes.Count(b[n:], []byte{0}) != len(b)-n {
				t.Fatalf("a slot for %d bytes has %d, or is not zero after them", n, len(b))
			}
			reused += int(b[0])
			b[0], b[n-1] = 1, 1
			copy(b[max(0, n-pageSize):n], bytes.Repeat([]byte{1}, pageSize))
			a.Free(old)
			old = slot
			if a.spares.bytes > idleMax || len(a.spares.mappings) > sparesMax {
				t.Fatalf("%d spares have %d bytes", len(a.spares.mappings), a.spares.bytes)
			}
		}
		if sizes[1] < idleMax && reused < 100-sparesMax-1 {
			t.Errorf("%d of 100 slots of %v bytes had been used before", reused, sizes)
		}
		a.Free(old)
		if b := a.Bytes(a.AllocZeroed(sizes[0]), sizes[0]); bytes.Count(b, []byte{0}) != len(b) {
			t.Errorf("a zeroed slot of %d bytes has old content", len(b))
		}
		a.Release()
	}
}
