package mvcc

import (
	"fmt"
	"strings"
	"testing"
)

// Of many strings and hashes of several sizes, one in twenty survives. Defragmentation frees the
// memory of the others and changes no content, while keys are written and readers have pinned some.
func TestDefragment(t *testing.T) {
	const keys, survive = 4000, 20
	s := newStore(t)
	value := func(i int) []byte { return []byte(strings.Repeat(fmt.Sprintf("%05d", i), 250+100*(i/1000))) }
	makeHash := func(tx *Tx, name []byte, fields int, value []byte) {
		it := tx.Make(1, name, KeyAttrs{Type: Hash})
		for f := range fields {
			tx.PutElement(it.KeyHandle, Element{Name: fmt.Append(nil, "short", f), Value: value[:200], DeadlineMillis: int64(1 + f)})
		}
		tx.PutElement(it.KeyHandle, Element{Name: value[:300], Value: value})
	}
	apply(t, s, func(tx *Tx) {
		for i := range keys {
			tx.Put(1, fmt.Append(nil, "s", i), KeyAttrs{Type: String}, value(i))
			makeHash(tx, fmt.Append(nil, "h", i), 3+i%7, value(i))
		}
	})
	apply(t, s, func(tx *Tx) {
		for i := range keys {
			if i%survive != 0 {
				tx.Delete(1, fmt.Append(nil, "s", i))
				tx.Delete(1, fmt.Append(nil, "h", i))
			}
		}
	})
	rev := apply(t, s, put("other", ""))
	compact(t, s, rev)
	want, before := contentHash(t, s, rev), s.Fragmentation()

	it, _ := s.View().Lookup(1, []byte("s0"))
	pinnedString := s.View().PinValue(it)
	it, _ = s.View().Lookup(1, []byte("h20"))
	pinnedHash, err := s.View().Pin(it, noopPause)
	if err != nil {
		t.Fatal(err)
	}
	pinnedText := text(pinnedHash)
	pass := func() {
		if !s.BeginDefragment(1) {
			t.Fatal("there is nothing to defragment")
		}
		for i := 0; ; i++ {
			if _, done := s.Defragment(50, func(_, _ KeyHandle) {}); done {
				return
			}
			apply(t, s, func(tx *Tx) { tx.Put(1, []byte("other"), KeyAttrs{Type: String}, value(i%keys)) })
		}
	}
	pass()
	got := make([]byte, pinnedString.Len())
	if pinnedString.Read(got, 0); string(got) != string(value(0)) || text(pinnedHash) != pinnedText {
		t.Error("pinned values have changed")
	}
	pinnedString.Release()
	pinnedHash.Release()
	apply(t, s, put("other", ""))
	pass()

	if got := contentHash(t, s, rev); got != want {
		t.Errorf("the content hash is %x, was %x", got, want)
	}
	// What remains is mostly the empty chunks that each arena keeps.
	if after := s.Fragmentation(); after > before/3 {
		t.Errorf("%d bytes are unused, and were %d", after, before)
	}
	if s.BeginDefragment(1 << 20) {
		t.Error("another pass could free a megabyte")
	}
}
