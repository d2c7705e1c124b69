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
		if sizes[1] < idleMax && reused < 100-sparesMany-1 {
			t.Errorf("%d of 100 slots of %v bytes had been used before", reused, sizes)
		}
		a.Free(old)
		if b := a.Bytes(a.AllocZeroed(sizes[0]), sizes[0]); bytes.Count(b, []byte{0}) != len(b) {
			t.Errorf("a zeroed slot of %d bytes has old content", len(b))
		}
		a.Release()
	}
}

// A full cache evicts several values, and then stores as many.
func TestEvictedLargeSlotsAreReused(t *testing.T) {
	a, random := New(Options{}), rand.New(rand.NewPCG(1, 1))
	defer a.Release()
	var slots []SlotRef
	add := func() (wasUsed bool) {
		slots = append(slots, a.Alloc(1_100_000+random.IntN(800_000)))
		first := &a.Bytes(slots[len(slots)-1], 1)[0]
		wasUsed, *first = *first == 1, 1
		return wasUsed
	}
	for range 170 {
		add()
	}
	const rounds, evicted = 20, 6
	reused := 0
	for range rounds {
		for _, slot := range slots[:evicted] {
			a.Free(slot)
		}
		slots = slots[evicted:]
		for range evicted {
			if add() {
				reused++
			}
		}
	}
	if reused < rounds*evicted-2 {
		t.Errorf("%d of %d slots had been used before", reused, rounds*evicted)
	}
	for _, slot := range slots {
		a.Free(slot)
	}
	if a.spares.bytes > idleMax {
		t.Errorf("an empty arena has %d bytes of spares", a.spares.bytes)
	}
}
