package mvcc

import (
	"bytes"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/redoubt-db/redoubt/mvcc/internal/slab"
)

// A reader holds a long string as it holds a collection, to read it without the lock. The string stays where it is. If its key gets another
// value, the slot is freed only after the last reader. If a patch changes it in place, the applier first saves the old pages for the readers:
//
//	slot      [ a ][ B ][ c ]     SETBIT has changed the second page
//	reader         [ b ]          and the reader sees a b c

const (
	heldPage = 16 << 10 // bytes

	// HeldLeast is the length from which a string is held. A shorter one is copied.
	HeldLeast = max(1<<10, inlineMax+1)
)

// HeldValue is a string as it was at one moment. It needs no lock, but an open store.
type HeldValue struct {
	of    *heldValues // nil if value is a copy
	slot  slab.Ref
	value []byte

	mu    sync.Mutex     // held while a page of value is read or saved; locked after heldValues.mu
	saved map[int][]byte // pages that have changed, by number
}

// heldValues knows the readers of slots.
type heldValues struct {
	due     atomic.Bool // a reader has left since the last sweep
	mu      sync.Mutex
	readers map[slab.Ref][]*HeldValue
	ended   []slab.Ref // slots that no key has any more
}

// HoldValue holds the value of a string that is in memory, until Release.
func (v View) HoldValue(it Item) *HeldValue {
	c := v.s.validCell(it.Ref)
	if it.Len < HeldLeast || c == nil || c.mod() != it.Mod {
		return &HeldValue{value: bytes.Clone(it.Value)}
	}
	all := v.s.heldValues
	h := &HeldValue{of: all, slot: slab.Ref(c.value), value: it.Value, saved: map[int][]byte{}}
	all.mu.Lock()
	defer all.mu.Unlock()
	all.readers[h.slot] = append(all.readers[h.slot], h)
	return h
}

// HoldLoaded makes a HeldValue of a string that was read from disk, and that nobody changes.
func HoldLoaded(value []byte) *HeldValue { return &HeldValue{value: value} }

// Len returns the length in bytes.
func (h *HeldValue) Len() int { return len(h.value) }

// Read fills dst with the bytes from an offset on. There must be that many.
func (h *HeldValue) Read(dst []byte, at int) {
	for len(dst) > 0 {
		h.mu.Lock()
		page, changed := h.saved[at/heldPage]
		if !changed {
			page = h.page(at / heldPage)
		}
		n := copy(dst, page[at%heldPage:])
		h.mu.Unlock()
		dst, at = dst[n:], at+n
	}
}

// Sparse returns a copy whose pages of zeros take no memory.
func (h *HeldValue) Sparse() []byte {
	whole, _ := h.sparse()
	return whole
}

// sparse is Sparse, and returns the bytes of those pages too.
func (h *HeldValue) sparse() (whole []byte, gaps int) {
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

func (h *HeldValue) page(number int) []byte {
	return h.value[number*heldPage : min((number+1)*heldPage, len(h.value))]
}

// Release ends HoldValue.
func (h *HeldValue) Release() {
	all := h.of
	if all == nil {
		return
	}
	all.mu.Lock()
	defer all.mu.Unlock()
	all.readers[h.slot] = slices.DeleteFunc(all.readers[h.slot], func(r *HeldValue) bool { return r == h })
	if len(all.readers[h.slot]) == 0 {
		delete(all.readers, h.slot)
		all.due.Store(true)
	}
}

// save is called before the bytes from..to of the value in a slot are overwritten.
func (all *heldValues) save(slot slab.Ref, from, to int) {
	all.mu.Lock()
	defer all.mu.Unlock()
	for number := from / heldPage; number*heldPage < to; number++ {
		var old []byte // readers share one copy
		for _, h := range all.readers[slot] {
			if max(from, number*heldPage) >= len(h.value) || h.saved[number] != nil {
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

// keeps reports whether a slot that is to be freed has readers. If so, sweep frees it later.
func (all *heldValues) keeps(slot slab.Ref) bool {
	all.mu.Lock()
	defer all.mu.Unlock()
	_, read := all.readers[slot]
	if read {
		all.ended = append(all.ended, slot)
	}
	return read
}

func (all *heldValues) sweep(values *slab.Arena) {
	if all.due.Load() {
		all.freeEnded(values)
	}
}

func (all *heldValues) freeEnded(values *slab.Arena) {
	all.mu.Lock()
	defer all.mu.Unlock()
	all.ended = slices.DeleteFunc(all.ended, func(slot slab.Ref) bool {
		_, read := all.readers[slot]
		if !read {
			values.Free(slot)
		}
		return !read
	})
	all.due.Store(false)
}
