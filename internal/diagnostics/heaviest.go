package diagnostics

import (
	"cmp"
	"maps"
	"slices"
)

// Limits of Heaviest.
const (
	heaviestKeysMax  = 4096
	heaviestKeyBytes = 1024 // a longer key counts as its beginning
)

// Heaviest finds the keys with the highest sums in a stream of any length, in bounded memory. It is the summary of Misra and Gries: when it is full, all
// keys lose the median of their credits, and those without credit are forgotten. So a sum is exact for a key that was never forgotten, and
// otherwise lacks at most 2/heaviestKeysMax of all that was added. One goroutine may use it at a time.
type Heaviest struct{ keys map[string]*Weight }

// Weight is the sum of one key.
type Weight struct {
	Key    string
	Sum    int64
	credit int64
}

// Add adds to the sum of a key.
func (h *Heaviest) Add(key []byte, n int64) {
	key = key[:min(len(key), heaviestKeyBytes)]
	w := h.keys[string(key)]
	if w == nil {
		h.makeRoom()
		w = &Weight{Key: string(key)}
		h.keys[w.Key] = w
	}
	w.Sum += n
	w.credit += n
}

func (h *Heaviest) makeRoom() {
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
func (h *Heaviest) Top(count int) []*Weight {
	list := slices.SortedFunc(maps.Values(h.keys), func(a, b *Weight) int { return cmp.Or(cmp.Compare(b.Sum, a.Sum), cmp.Compare(a.Key, b.Key)) })
	return list[:min(count, len(list))]
}
