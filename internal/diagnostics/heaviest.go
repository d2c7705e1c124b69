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
type HeavyHitters struct{ weightsByKey map[string]*KeyWeight }

// KeyWeight is the sum of one key.
type KeyWeight struct {
	Key    string
	Sum    int64
	credit int64
}

// Add adds to the sum of a key.
func (h *HeavyHitters) Add(key []byte, n int64) {
	key = key[:min(len(key), heaviestKeyBytes)]
	w := h.weightsByKey[string(key)]
	if w == nil {
		h.evictIfFull()
		w = &KeyWeight{Key: string(key)}
		h.weightsByKey[w.Key] = w
	}
	w.Sum += n
	w.credit += n
}

func (h *HeavyHitters) evictIfFull() {
	if h.weightsByKey == nil {
		h.weightsByKey = map[string]*KeyWeight{}
	}
	if len(h.weightsByKey) < heaviestKeysMax {
		return
	}
	credits := make([]int64, 0, len(h.weightsByKey))
	for _, w := range h.weightsByKey {
		credits = append(credits, w.credit)
	}
	slices.Sort(credits)
	for key, w := range h.weightsByKey {
		w.credit -= credits[len(credits)/2]
		if w.credit <= 0 {
			delete(h.weightsByKey, key)
		}
	}
}

// Top returns up to count keys, the heaviest first.
func (h *HeavyHitters) Top(count int) []*KeyWeight {
	list := slices.SortedFunc(maps.Values(h.weightsByKey), func(a, b *KeyWeight) int {
		return cmp.Or(cmp.Compare(b.Sum, a.Sum), cmp.Compare(a.Key, b.Key))
	})
	return list[:min(count, len(list))]
}
