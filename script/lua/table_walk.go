package lua

import (
	"math"
	"math/bits"
	"unsafe"
)

func (t *Table) indexOf(n *hashNode) int {
	return int((uintptr(unsafe.Pointer(n)) - uintptr(unsafe.Pointer(unsafe.SliceData(t.hashNodes)))) / unsafe.Sizeof(hashNode{}))
}

// Len returns the length of the table, as # does: a key n that has a value while n+1 has none, or
// 0.
func (t *Table) Len() int {
	n := len(t.arrayPart)
	if n > 0 && t.arrayPart[n-1].IsNil() {
		t.chargeStrict(bits.Len(uint(n)))
		low := 0 // 0 or a key with a value, while n has none
		for n-low > 1 {
			if m := (low + n) / 2; t.arrayPart[m-1].IsNil() {
				n = m
			} else {
				low = m
			}
		}
		return low
	}
	if len(t.hashNodes) == 0 {
		return n
	}
	low, high := n, n+1
	for !t.GetInt(high).IsNil() {
		low, high = high, 2*high
		if high > math.MaxInt32 { // possible only for a table that was built for it; then search from the start
			for low = 1; !t.GetInt(low).IsNil(); low++ {
			}
			t.chargeStrict(low)
			return low - 1
		}
	}
	for high-low > 1 {
		if m := (low + high) / 2; t.GetInt(m).IsNil() {
			high = m
		} else {
			low = m
		}
	}
	return low
}

// Next returns the key that follows in the order of pairs, and its value. It returns the first key
// for nil, and nil after the last one. ok is false if the table does not have the key. During an
// iteration, existing keys may be changed or removed, but no keys may be added.
func (t *Table) Next(key Value) (next, value Value, ok bool) {
	at, ok := t.position(key)
	if !ok {
		return Nil, Nil, false
	}
	t.chargeStrict(workOfHop)
	next, value, _ = t.entryFrom(at)
	return next, value, true
}

// position returns the position after a key in the order of pairs.
func (t *Table) position(key Value) (int, bool) {
	if key.IsNil() {
		return 0, true
	}
	if i := arrayIndex(key); i > 0 && i <= len(t.arrayPart) {
		return i, true
	}
	if n := t.find(key); n != nil {
		return len(t.arrayPart) + t.indexOf(n) + 1, true
	}
	return 0, false
}

// entryFrom returns the first key with a value at or after a position, and the position after it.
// It charges for the empty slots before the key.
func (t *Table) entryFrom(at int) (key, value Value, after int) {
	key, value, after = t.seek(at)
	end := after
	if key.IsNil() {
		end = len(t.arrayPart) + len(t.hashNodes)
	}
	if end-at >= gapsPerStep {
		t.chargeStrict((end - at) / gapsPerStep)
	}
	return key, value, after
}

func (t *Table) seek(at int) (key, value Value, after int) {
	for ; at < len(t.arrayPart); at++ {
		if v := t.arrayPart[at]; !v.IsNil() {
			return Int(at + 1), v, at + 1
		}
	}
	for i := at - len(t.arrayPart); i < len(t.hashNodes); i++ {
		if n := &t.hashNodes[i]; !n.value.IsNil() {
			return n.key, n.value, len(t.arrayPart) + i + 1
		}
	}
	return Nil, Nil, 0
}
