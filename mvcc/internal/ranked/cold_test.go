package ranked

import (
	"bytes"
	"testing"
)

// TestOffload drops values that are long and old enough, in steps. A clone keeps its values.
func TestOffload(t *testing.T) {
	for name, l := range map[string]EntryLayout{"hashed": Hashed, "placed": Positional} {
		w := newWorld(false)
		w.add(Make(l), &model{layout: l})
		const n = 5000
		sizes := [...]int{0, 10, ColdMin - 1, ColdMin, 200, inlineMax, inlineMax + 1, 3000}
		for i := range uint64(n) {
			w.put(0, &Entry{OrderKey: 1<<39 + i, RevMain: i, RevSub: uint32(i % 3), DeadlineMillis: int64(i % 2),
				Value: bytes.Repeat([]byte{byte(i)}, sizes[i%8])})
		}
		clone, r := w.f.Clone(*w.roots[0]), w.roots[0]
		if next, left := w.f.Offload(r, 0, n, n); next != 0 || left == 0 || w.f.OffloadableBytes() == 0 {
			t.Errorf("%s: Chill of what is shared goes on at %d, with %d steps left, and leaves %d bytes",
				name, next, left, w.f.OffloadableBytes())
		}
		w.f.Release(&clone)
		before := w.f.Bytes(*r)
		calls := 0
		for next := 0; next != 0 || calls == 0; calls++ {
			next, _ = w.f.Offload(r, next, 1+calls%30, n/2)
		}
		if after := w.f.Bytes(*r); calls < 10 || after > before*6/10 {
			t.Errorf("%s: %d bytes before, %d after %d turns", name, before, after, calls)
		}
		w.f.Ascend(*r, 0, func(e *Entry) bool {
			if cold := e.Len() >= ColdMin && e.RevMain <= n/2; cold != (e.ColdValueLen > 0) || e.Len() != sizes[e.RevMain%8] {
				t.Fatalf("%s: %s is cold by %d bytes", name, show(e), e.ColdValueLen)
			}
			return true
		})
		w.f.Offload(r, 0, 10*n, n)
		if per := w.f.Bytes(*r) / n; w.f.OffloadableBytes() != 0 || per > 24 {
			t.Errorf("%s: %d bytes for each entry with all values dropped, and %d more to drop", name, per, w.f.OffloadableBytes())
		}
		if wrong := w.check() + w.models[0].differs(w.f, *r) + w.finish(); wrong != "" {
			t.Errorf("%s: %s", name, wrong)
		}
	}
}

// TestOffloadScored: without revisions a dropped value could not be found again.
func TestOffloadScored(t *testing.T) {
	w := newWorld(false)
	w.add(Make(Scored), &model{layout: Scored})
	w.put(0, &Entry{OrderKey: 1, Name: []byte("n"), Value: make([]byte, ColdMin)})
	if next, left := w.f.Offload(w.roots[0], 0, 5, 1); next != 0 || left != 5 {
		t.Errorf("Chill = %d, %d", next, left)
	}
	if wrong := w.models[0].differs(w.f, *w.roots[0]) + w.finish(); wrong != "" {
		t.Error(wrong)
	}
}
