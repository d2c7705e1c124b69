package diagnostics

import (
	"cmp"
	"maps"
	"slices"
)

// Limits of HeavyHitters.
const (
	heaviestKeysMax  = 4096
	heaviestKeyBytes = 1024 // longer keys are truncated
)

// HeavyHitters finds the keys with the highest sums in a stream of any length, in bounded memory.
// It is the Misra-Gries summary: when it is full, the median credit is subtracted from all keys,
// and those without credit are evicted. So a sum is exact for a key that was never evicted, and
// otherwise too low by at most 2/heaviestKeysMax of the total. It is not safe for concurrent use.
type HeavyHitters struct{ keys map[string]*Weight }

// Weight is the sum of one key.
type Weight struct {
	Key    string
	Sum    int64
	credit int64
}

// Add adds to the sum of a key.
func (h *HeavyHitters) Add(key []byte, n int64) {
	key = key[:min(len(key), heaviestKeyBytes)]
	w := h.keys[string(key)]
	if w == nil {
		h.evictIfFull()
		w = &Weight{Key: string(key)}
		h.keys[w.Key] = w
	}
	w.Sum += n
	w.credit += n
}

func (h *HeavyHitters) evictIfFull() {
	if h.keys == nil {
		h.keys = map[string]*Weight{}
	}
	if len(h.keys) < heaviestKeysMax {
		return
	}
	credits := make([]int64, 0, len(h.keys))
	for _, w := range h.keys {
		credits = append(credits, w.credit)
	}
	slices.Sort(credits)
	for key, w := range h.keys {
		if w.credit -= credits[len(credits)/2]; w.credit <= 0 {
			delete(h.keys, key)
		}
	}
}

// Top returns up to count keys, the heaviest first.
func (h *HeavyHitters) Top(count int) []*Weight {
	list := slices.SortedFunc(maps.Values(h.keys), func(a, b *Weight) int {
		return cmp.Or(cmp.Compare(b.Sum, a.Sum), cmp.Compare(a.Key, b.Key))
	})
	return list[:min(count, len(list))]
}
