package slab

import "testing"

func TestGrowInPlace(t *testing.T) {
	const first, limit = 1 << 20, 3 << 20
	a := New(Options{})
	defer a.Release()
	r, fixed := a.AllocGrowing(first, limit), a.Alloc(first)
	if a.growableSlotCount == 0 {
		t.Skip("addresses are limited here")
	}
	at := a.Pointer(r)
	a.Bytes(r, first)[first-1] = 7
	for _, n := range []int{2 << 20, limit + 1} {
		a.Grow(r, n)
		a.Grow(fixed, n)
		b := a.Bytes(r, a.Capacity(r))
		if len(b) != min(n, limit) || a.Pointer(r) != at || b[first-1] != 7 || b[len(b)-1] != 0 ||
			a.Stats().UsedBytes != int64(len(b)+first) {
			t.Fatalf("grown to %d: %d bytes, %+v", n, len(b), a.Stats())
		}
		b[len(b)-1] = 1
	}
	a.Free(r)
	if a.Free(fixed); a.Stats() != (Stats{}) || a.growableSlotCount != 0 {
		t.Errorf("%+v and %d growing slots are left", a.Stats(), a.growableSlotCount)
	}
}
