package mvcc

import (
	"bytes"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/redoubt-db/redoubt/mvcc/internal/slab"
)

// A reader pins a long string as it pins a collection, to read it without the lock. The string
// stays where it is. If its key gets another value, the slot is freed only after the last reader.
// If a patch changes it in place, the applier first saves the old pages for the readers:
//
//	slot      [ a ][ B ][ c ]     SETBIT has changed the second page
//	reader         [ b ]          and the reader sees a b c

const (
	pinnedPageBytes = 16 << 10

	// PinnedLenMin is the minimum length at which a string is pinned. A shorter one is copied.
	PinnedLenMin = max(1<<10, inlineMax+1)
)

// PinnedValue is a string as it was at one moment. It needs no lock, but the store must be open.
type PinnedValue struct {
	registry *pinnedValues // nil if value is a copy
	slot     slab.Ref
	value    []byte

	mu    sync.Mutex     // held while a page of value is read or saved; locked after pinnedValues.mu
	saved map[int][]byte // pages that have changed, by number
}

// pinnedValues tracks the readers of each slot.
type pinnedValues struct {
	needsSweep atomic.Bool // a reader has left since the last sweep
	mu         sync.Mutex
	readers    map[slab.Ref][]*PinnedValue
	orphans    []slab.Ref // slots that no key has any more
}

// PinValue pins the value of a resident string, until Release.
func (v View) PinValue(it Item) *PinnedValue {
	c := v.s.validCell(it.Ref)
	if it.Len < PinnedLenMin || c == nil || c.mod() != it.Mod {
		return &PinnedValue{value: bytes.Clone(it.Value)}
	}
	all := v.s.pinnedValues
	h := &PinnedValue{registry: all, slot: slab.Ref(c.value), value: it.Value, saved: map[int][]byte{}}
	all.mu.Lock()
	defer all.mu.Unlock()
	all.readers[h.slot] = append(all.readers[h.slot], h)
	return h
}

// PinLoaded makes a PinnedValue of a string that was read from disk, and that nobody changes.
func PinLoaded(value []byte) *PinnedValue { return &PinnedValue{value: value} }

// Len returns the length in bytes.
func (h *PinnedValue) Len() int { return len(h.value) }

// Read fills dst with the bytes from an offset on. There must be that many.
func (h *PinnedValue) Read(dst []byte, at int) {
	for len(dst) > 0 {
		h.mu.Lock()
		page, changed := h.saved[at/pinnedPageBytes]
		if !changed {
			page = h.page(at / pinnedPageBytes)
		}
		n := copy(dst, page[at%pinnedPageBytes:])
		h.mu.Unlock()
		dst, at = dst[n:], at+n
	}
}

// Sparse returns a copy whose pages of zeros take no memory.
func (h *PinnedValue) Sparse() []byte {
	whole, _ := h.sparse()
	return whole
}

// sparse is Sparse, and returns the bytes of those pages too.
func (h *PinnedValue) sparse() (whole []byte, gaps int) {
	whole, gaps = slab.Zeros(h.Len()), h.Len()
	var buf [sparsePage]byte
	for at := 0; at < len(whole); at += sparsePage {
		page := buf[:min(sparsePage, len(whole)-at)]
		if h.Read(page, at); !isZero(page) {
			gaps -= copy(whole[at:], page)
		}
	}
	return whole, gaps
}

func (h *PinnedValue) page(number int) []byte {
	return h.value[number*pinnedPageBytes : min((number+1)*pinnedPageBytes, len(h.value))]
}

// Release unpins the value.
func (h *PinnedValue) Release() {
	all := h.registry
	if all == nil {
		return
	}
	all.mu.Lock()
	defer all.mu.Unlock()
	all.readers[h.slot] = slices.DeleteFunc(all.readers[h.slot], func(r *PinnedValue) bool { return r == h })
	if len(all.readers[h.slot]) == 0 {
		delete(all.readers, h.slot)
		all.needsSweep.Store(true)
	}
}

// save is called before the bytes from..to of the value in a slot are overwritten.
func (all *pinnedValues) save(slot slab.Ref, from, to int) {
	all.mu.Lock()
	defer all.mu.Unlock()
	for number := from / pinnedPageBytes; number*pinnedPageBytes < to; number++ {
		var old []byte // readers share one copy
		for _, h := range all.readers[slot] {
			if max(from, number*pinnedPageBytes) >= len(h.value) || h.saved[number] != nil {
				continue
			}
			if page := h.page(number); len(page) != len(old) {
				old = bytes.Clone(page)
			}
			h.mu.Lock()
			h.saved[number] = old
			h.mu.Unlock()
		}
	}
}

// deferFree reports whether a slot that is about to be freed has readers. If so, sweep frees it
// later.
func (all *pinnedValues) deferFree(slot slab.Ref) bool {
	all.mu.Lock()
	defer all.mu.Unlock()
	_, read := all.readers[slot]
	if read {
		all.orphans = append(all.orphans, slot)
	}
	return read
}

func (all *pinnedValues) sweep(values *slab.Arena) {
	if all.needsSweep.Load() {
		all.freeOrphans(values)
	}
}

func (all *pinnedValues) freeOrphans(values *slab.Arena) {
	all.mu.Lock()
	defer all.mu.Unlock()
	all.orphans = slices.DeleteFunc(all.orphans, func(slot slab.Ref) bool {
		_, read := all.readers[slot]
		if !read {
			values.Free(slot)
		}
		return !read
	})
	all.needsSweep.Store(false)
}
