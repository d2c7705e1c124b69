package mvcc

import (
	"bytes"
	"testing"
)

// tooMuch runs fn and tells whether it was stopped by an allowance.
func tooMuch(t *testing.T, fn func()) (stopped bool) {
	t.Helper()
	defer func() {
		if reason := recover(); reason != nil {
			if reason != error(ErrAllowance) {
				t.Fatal(reason)
			}
			stopped = true
		}
	}()
	fn()
	return false
}

// Each change counts for an allowance before any part of it is done, so that a rollback restores
// the old state.
func TestAllowance(t *testing.T) {
	s := newStore(t)
	long := bytes.Repeat([]byte("x"), 10_000)
	apply(t, s, func(tx *Tx) {
		tx.Put(1, []byte("s"), KeyAttrs{Type: String}, long)
		h := tx.Make(1, []byte("h"), KeyAttrs{Type: Hash})
		tx.PutElement(h.KeyHandle, Element{Name: []byte("a")})
		l := tx.Make(1, []byte("l"), KeyAttrs{Type: List})
		tx.PutElement(l.KeyHandle, Element{OrderKey: 7, Value: []byte("a")})
	})
	apply(t, s, func(tx *Tx) {
		before := text(tx.Collection(must3(tx.View().Lookup(1, []byte("h")))))
		key := []byte("s")
		h, _ := tx.Lookup(1, []byte("h"))
		l, _ := tx.Lookup(1, []byte("l"))
		for name, c := range map[string]struct {
			cost int
			do   func()
		}{
			"Put":           {changeCost + 1 + 20, func() { tx.Put(1, key, KeyAttrs{Type: String}, long[:10]) }},
			"Patch":         {changeCost + 1 + 2, func() { tx.Patch(1, key, KeyAttrs{Type: String}, long, 5, []byte("y")) }},
			"SetAttr":       {changeCost + 1, func() { tx.SetAttr(1, key, KeyAttrs{Type: String}) }},
			"Delete":        {changeCost + 1, func() { tx.Delete(1, key) }},
			"Make":          {changeCost + 1, func() { tx.Make(1, key, KeyAttrs{Type: Set}) }},
			"PutElement":    {changeCost + 3, func() { tx.PutElement(h.KeyHandle, Element{Name: []byte("b"), Value: []byte("xy")}) }},
			"DeleteElement": {changeCost + 1, func() { tx.DeleteElement(h.KeyHandle, Element{Name: []byte("a")}) }},
			"Push":          {changeCost + 2, func() { tx.Push(&l, true, Element{OrderKey: 8, Value: []byte("xy")}) }},
			"Pop":           {changeCost + 1, func() { tx.Pop(&l, true) }},
		} {
			for _, less := range []int{0, 1} {
				var m Savepoint
				tx.MarkIn(&m)
				a := NewAllowance(int64(c.cost - less))
				tx.SetAllowance(&a)
				if stopped := tooMuch(t, c.do); stopped != (less > 0) {
					t.Errorf("%s with %d bytes of %d: stopped is %t", name, c.cost-less, c.cost, stopped)
				}
				tx.SetAllowance(nil)
				if less > 0 && len(tx.Changes()) != m.changeCount {
					t.Errorf("%s was stopped, and made a change", name)
				}
				tx.Rollback(m)
			}
		}
		if after := text(tx.Collection(must3(tx.View().Lookup(1, []byte("h"))))); after != before {
			t.Errorf("the hash is %s, and was %s", after, before)
		}
	})
}

// A string that grows over a gap shows zeros there, even where something was written before and
// rolled back.
func TestGapsAreZeros(t *testing.T) {
	s := newStore(t)
	const first, all = 5000, 300_000
	value := func(tx *Tx) []byte {
		b, err := tx.Load(must3(tx.View().Lookup(1, []byte("k"))))
		if err != nil {
			t.Fatal(err)
		}
		return b
	}
	patch := func(tx *Tx, at int, part string) {
		tx.Patch(1, []byte("k"), KeyAttrs{Type: String}, value(tx), at, []byte(part))
	}
	want := make([]byte, all)
	copy(want, bytes.Repeat([]byte("x"), first))
	want[all-1] = 'z'
	apply(t, s, func(tx *Tx) { tx.Put(1, []byte("k"), KeyAttrs{Type: String}, want[:first]) })
	apply(t, s, func(tx *Tx) {
		patch(tx, all-20_000, "y") // makes room for more
		var m Savepoint
		tx.MarkIn(&m)
		patch(tx, all-10_000, "what is taken back")
		tx.Rollback(m)
		patch(tx, all-20_000, "\x00")
		patch(tx, all-1, "z")
		if !bytes.Equal(value(tx), want) {
			t.Error("the value has other bytes than zeros in its gap")
		}
	})
}

// Whether a request in the log succeeds depends on these boundaries.
func TestAllowanceCanBeUsedUp(t *testing.T) {
	for over := range 2 {
		a := NewAllowance(3*changeCost - int64(over))
		if stopped := tooMuch(t, func() { a.Require(3) }); stopped != (over > 0) {
			t.Errorf("%d bytes above the allowance: stopped = %v", over, stopped)
		}
		a = NewAllowance(1 << 30)
		a.LimitAttempt(1)
		stopped := tooMuch(t, func() { a.Charge(changeCost + bytesPerWeight + over) })
		if stopped != (over > 0) || a.AttemptExceeded() != stopped {
			t.Errorf("%d bytes above the attempt: stopped = %v, exceeded = %v", over, stopped, a.AttemptExceeded())
		}
	}
}
