package keyspace

import (
	"cmp"
	"math"
	"slices"
	"strconv"

	"github.com/redoubt-db/redoubt/mvcc"
)

// A field of a hash is an element of that name, and may have a deadline. An expired field does not
// exist for clients: a view skips it, and a write treats it as absent. It is deleted from the store
// by the next write to the hash, or when the leader proposes that: see hashes_expire.go.

// Hash is a handle for changing the hash at a key.
type Hash struct{ elements }

// Hash returns the hash at key, which may be absent, or ErrWrongType. It deletes some of the
// expired fields.
func (tx *Tx) Hash(key []byte) (Hash, error) {
	e, err := tx.elements(key, mvcc.Hash)
	h := Hash{e}
	h.deleteExpired(expiredFieldsPerWrite)
	return h, err
}

// countExpired returns how many fields have expired but are still in the store.
func (h *Hash) countExpired() int {
	if !h.live || h.tx.mv.Volatile(&h.it) == 0 {
		return 0
	}
	return countExpiredAt(h.collection(), h.tx.expiryTime)
}

// countExpiredAt returns how many elements have expired at the time now.
func countExpiredAt(c mvcc.Collection, now int64) int {
	if c.Volatile == 0 {
		return 0
	}
	n, _ := c.Deadlines.Rank(uint64(now)+1, nil)
	return n
}

// Len returns the number of fields.
func (h *Hash) Len() int { return h.elements.Len() - h.countExpired() }

// Value returns the value of a field that Lookup found. It is valid until the next change.
func (h *Hash) Value(e *mvcc.Element) []byte { return h.value(e) }

// Lookup returns a field with its deadline. It is valid until the next change.
func (h *Hash) Lookup(field []byte) (mvcc.Element, bool) {
	e := h.lookup(field)
	if e == nil || e.Deadline != 0 && e.Deadline <= h.tx.expiryTime {
		return mvcc.Element{}, false
	}
	return *e, true
}

// Set gives a field a value, without a deadline, and reports whether the field is new.
func (h *Hash) Set(field, value []byte) (added bool) { return h.SetUntil(field, value, 0) }

// SetUntil gives a field a value and a deadline in the future, 0 for none, and reports whether the
// field is new.
func (h *Hash) SetUntil(field, value []byte, deadline int64) (added bool) {
	limits := &h.tx.space.limits
	if int64(max(len(field), len(value))) > limits.hashValue {
		h.markLarge()
	}
	if h.countExpired() > 0 {
		_, existed := h.Lookup(field)
		added = !existed
	}
	added = h.put(mvcc.Element{Name: field, Value: value, Deadline: deadline}) || added
	if int64(h.Len()) > limits.hashEntries { // checked at every write, as in Redis, since the limit may have been lowered
		h.markLarge()
	}
	return added
}

// Delete removes a field, and the key with its last one; false if the field is not there.
func (h *Hash) Delete(field []byte) bool {
	if _, ok := h.Lookup(field); !ok {
		return false
	}
	if h.Len() == 1 {
		h.deleteKey()
	} else {
		h.remove(mvcc.Element{Name: field})
	}
	return true
}

// Increment adds delta to the integer in a field, 0 if there is none, and keeps its deadline. The
// errors are ErrNotInteger and ErrOverflow.
func (h *Hash) Increment(field []byte, delta int64) (int64, error) {
	n := int64(0)
	e, existed := h.Lookup(field)
	if existed {
		var ok bool
		if n, ok = ParseInt(h.value(&e)); !ok {
			return 0, ErrNotInteger
		}
	}
	if delta < 0 && n < math.MinInt64-delta || delta > 0 && n > math.MaxInt64-delta {
		return 0, ErrOverflow
	}
	n += delta
	var digits [intBytesMax]byte
	h.SetUntil(field, strconv.AppendInt(digits[:0], n, 10), e.Deadline)
	return n, nil
}

// IncrementFloat adds delta to the number in a field, 0 if there is none, as FloatSum does, and
// keeps its deadline. The result belongs to the caller.
func (h *Hash) IncrementFloat(field, delta []byte) ([]byte, error) {
	old := []byte("0")
	e, existed := h.Lookup(field)
	if existed {
		old = h.value(&e)
	}
	h.tx.ChargeFloats(old)
	sum, err := FloatSum(old, delta)
	if err != nil {
		return nil, err
	}
	h.SetUntil(field, sum, e.Deadline)
	return sum, nil
}

// Fields is a hash as a view sees it, without expired fields. It is valid as long as the view.
type Fields struct {
	c mvcc.Collection
	v *View
}

// Hash returns the hash at key; false if there is none, and ErrWrongType if it is of another type.
func (v *View) Hash(key []byte) (Fields, bool, error) {
	c, ok, err := v.Elements(key, mvcc.Hash)
	return Fields{c, v}, ok, err
}

// countExpired returns how many fields have expired but are still in the store. It sets NeedTick if
// only a tick can decide that.
func (f *Fields) countExpired() int {
	if f.c.Volatile == 0 || f.v.historical {
		return 0
	}
	n := countExpiredAt(f.c, f.v.estimate)
	if n > countExpiredAt(f.c, f.v.now) {
		f.v.need |= NeedTick
	}
	return n
}

func (f *Fields) isLive(e *mvcc.Element) bool {
	return e.Deadline == 0 || f.v.historical || f.v.notExpired(e.Deadline)
}

// Len returns the number of fields.
func (f *Fields) Len() int { return f.c.Len() - f.countExpired() }

// Value returns the value of a field of the hash.
func (f *Fields) Value(e *mvcc.Element) []byte { return f.v.ElementValue(&f.c, e) }

// Lookup returns a field with its deadline.
func (f *Fields) Lookup(field []byte) (mvcc.Element, bool) {
	e, ok := f.c.Lookup(field)
	if !ok || !f.isLive(&e) {
		return mvcc.Element{}, false
	}
	return e, true
}

// orderedMax is the size up to which a hash is shown in the order of its latest writes. Redis shows
// small hashes in insertion order, and users expect that. One difference remains: an overwritten
// field keeps its position in Redis, but moves to the end here.
const orderedMax = 512

// All calls fn with each field. Fields of a small hash come in the order in which they were
// written. The element is valid only until fn returns.
func (f *Fields) All(fn func(*mvcc.Element)) {
	if f.c.Len() > orderedMax {
		f.all(fn)
		return
	}
	list := make([]mvcc.Element, 0, f.c.Len())
	f.all(func(e *mvcc.Element) { list = append(list, *e) })
	slices.SortFunc(list, func(a, b mvcc.Element) int {
		return cmp.Or(cmp.Compare(a.Main, b.Main), cmp.Compare(a.Sub, b.Sub))
	})
	for i := range list {
		fn(&list[i])
	}
}

func (f *Fields) all(fn func(*mvcc.Element)) {
	f.c.Ascend(0, func(e *mvcc.Element) bool {
		if f.isLive(e) {
			fn(e)
		}
		return true
	})
}

// Scan is like mvcc.Collection.Scan, but skips expired fields.
func (f *Fields) Scan(cursor uint64, count int, fn func(*mvcc.Element)) (next uint64) {
	return f.c.Scan(cursor, count, func(e *mvcc.Element) {
		if f.isLive(e) {
			fn(e)
		}
	})
}

// Indexer returns a function that gives the field with an index from 0 to Len()-1. If expired
// fields are still in the store, it visits all fields first.
func (f *Fields) Indexer() func(i int) mvcc.Element {
	if f.countExpired() == 0 {
		return func(i int) mvcc.Element {
			e, _ := f.c.At(i)
			return e
		}
	}
	if f.v.DeferLongRead(f.c.Len()) {
		return func(int) mvcc.Element { return mvcc.Element{} }
	}
	var list []mvcc.Element
	f.v.UnlockedFor(f.Len(), func() { list = make([]mvcc.Element, 0, f.Len()) })
	f.All(func(e *mvcc.Element) { list = append(list, *e) })
	return func(i int) mvcc.Element { return list[i] }
}
