package mvcc

import (
	"errors"
	"fmt"
	"math"
	"strings"
	"testing"
)

// partHashes is the sum of the hashes of all parts. TestStoreAgainstModel and others compare it
// with the hash of the whole.
func partHashes(t *testing.T, s *Store, main uint64, bits uint8, step int) (sum uint64) {
	t.Helper()
	for number := range uint64(1) << bits {
		h, err := s.PartHasher(main, KeyPartition{number, bits})
		if err != nil {
			t.Fatal(err)
		}
		for done := false; !done; {
			if done, err = h.Step(step, noopPause); err != nil {
				t.Fatal(err)
			}
			if err := h.Load(math.MaxInt); err != nil {
				t.Fatal(err)
			}
		}
		sum += h.Sum()
	}
	return sum
}

func TestValidParts(t *testing.T) {
	for _, c := range []struct {
		part KeyPartition
		want bool
	}{
		{KeyPartition{0, 0}, true}, {KeyPartition{1, 0}, false}, {KeyPartition{7, 3}, true}, {KeyPartition{8, 3}, false},
		{KeyPartition{1<<PartBitsMax - 1, PartBitsMax}, true}, {KeyPartition{0, PartBitsMax + 1}, false},
	} {
		if got := c.part.Valid(); got != c.want {
			t.Errorf("%+v is valid: %t, want %t", c.part, got, c.want)
		}
	}
}

// TestPartOfACompactedView: a reader whose view is compacted gets an error, and no hash.
func TestPartOfACompactedView(t *testing.T) {
	s := newStore(t)
	for i := range 100 {
		apply(t, s, put(fmt.Sprint(i), "x"))
	}
	apply(t, s, fill("h", 4000))
	main := s.Revision()
	apply(t, s, edit("h", 1))
	h, err := s.PartHasher(main, KeyPartition{})
	if err != nil {
		t.Fatal(err)
	}
	if done, err := h.Step(1, noopPause); done || err != nil {
		t.Fatalf("a step before: %t, %v", done, err)
	}
	compactOnce := func() func() {
		if s.compactedRev < main {
			compact(t, s, s.currentRev)
		}
		return noopPause()
	}
	for _, while := range []string{"the collection of the past is made", "nothing happens"} {
		if done, err := h.Step(1000, compactOnce); done || !errors.Is(err, ErrCompacted) {
			t.Errorf("a step while %s: %t, %v, want %v", while, done, err, ErrCompacted)
		}
	}
	if _, err := s.PartHasher(main, KeyPartition{}); !errors.Is(err, ErrCompacted) {
		t.Errorf("a part of a compacted view: %v, want %v", err, ErrCompacted)
	}
}

// TestPartsDuringApply: the hash at a revision stays the same while the content changes.
func TestPartsDuringApply(t *testing.T) {
	s := newStore(t)
	apply(t, s, fill("h", 4000))
	for i := range 300 {
		apply(t, s, put(fmt.Sprint(i), strings.Repeat("x", i*3))) // some of them cold
	}
	main, want := s.Revision(), contentHash(t, s, s.Revision())
	offloadAll(s)
	n := 0
	meanwhile := func() {
		n++
		apply(t, s, edit("h", n))
		apply(t, s, put(fmt.Sprint(n%300), "changed"))
	}
	sum := uint64(0)
	for number := range uint64(4) {
		h, err := s.PartHasher(main, KeyPartition{number, 2})
		for done := false; !done && err == nil; meanwhile() {
			if done, err = h.Step(7, func() func() {
				meanwhile()
				return noopPause()
			}); err == nil {
				err = h.Load(math.MaxInt)
			}
		}
		if err != nil {
			t.Fatal(err)
		}
		sum += h.Sum()
	}
	if sum != want {
		t.Errorf("parts add up to %x, want %x", sum, want)
	}
}
