package keyspace

import (
	"bytes"

	"github.com/redoubt-db/redoubt/mvcc"
)

// This file has what the types with one value share.

// valueOfType returns the value at key; false if there is none, or if it is cold and the view may
// not load it.
func (v *View) valueOfType(key []byte, t mvcc.Type) (value StringReader, ok bool, err error) {
	it, ok := v.Lookup(key)
	if !ok {
		return StringReader{}, false, nil
	}
	if it.Type != t {
		return StringReader{}, false, ErrWrongType
	}
	value = v.text(it)
	return value, value.Len() == it.ValueLen, nil
}

// patchValue writes part into a long value at offset, and updates the item. If the value is shorter
// than offset, zeros fill the gap.
func (tx *Tx) patchValue(key []byte, it *mvcc.Item, offset int, part []byte) {
	if f := tx.Scratch(); it.ValueOnDisk && f != nil { // check before the value is copied
		f.CheckStringRewrite(it.ValueLen)
	}
	tx.stepMeter.chargeBudgeted(min(it.ValueLen/8, offset-it.ValueLen)) // as in splice
	tx.stepMeter.chargeBudgeted(stepsPerChange + len(part)/bytesPerStep)
	tx.storeTx.PatchLong(tx.keyspace, key, it.KeyAttrs, tx.Value(*it), offset, part)
	*it, _ = tx.storeTx.Lookup(tx.keyspace, key)
}

// changedRange returns the shortest range outside of which two values of equal length are equal. It
// has at least one byte.
func changedRange(old, value []byte) (from, to int) {
	const block = 256
	for to = len(value); from+block < to && bytes.Equal(old[from:from+block], value[from:from+block]); {
		from += block
	}
	for from < to-1 && old[from] == value[from] {
		from++
	}
	for to-block > from && bytes.Equal(old[to-block:to], value[to-block:to]) {
		to -= block
	}
	for to-1 > from && old[to-1] == value[to-1] {
		to--
	}
	return from, to
}
