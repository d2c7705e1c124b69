package rdb

import (
	"fmt"
	"math"
)

// FileLimits bound the memory that reading a file takes. A key is loaded completely before the
// visitor gets it. A limit of 0 means no limit.
type FileLimits struct {
	String uint64 // bytes of one string, after decompression
	Key    uint64 // bytes of memory for one key with all its elements
}

// elementBytes is the approximate memory overhead of an element.
const elementBytes = 64

// keyMemoryBudget counts the memory of the key that is being read. The zero value has no limits.
type keyMemoryBudget struct {
	limits    FileLimits
	usedBytes uint64
}

// spend counts n bytes before they are allocated.
func (b *keyMemoryBudget) spend(n uint64) error {
	if b.limits.Key == 0 {
		return nil
	}
	if n > b.limits.Key-b.usedBytes {
		return fmt.Errorf("%w: it takes more than %d bytes of memory", ErrLimit, b.limits.Key)
	}
	b.usedBytes += n
	return nil
}

// spendString counts a string of n bytes.
func (b *keyMemoryBudget) spendString(n uint64) error {
	if b.limits.String > 0 && n > b.limits.String {
		return fmt.Errorf("%w: a string has %d bytes, and the limit is %d", ErrLimit, n, b.limits.String)
	}
	return b.spend(min(n, math.MaxInt64) + elementBytes)
}
