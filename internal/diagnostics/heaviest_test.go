package diagnostics

import (
	"math/rand/v2"
	"strconv"
	"strings"
	"testing"
)

// TestHeaviest compares the summary with exact sums. Some keys first appear when it is already
// full.
func TestHeaviest(t *testing.T) {
	var h HeavyHitters
	rng, exact, all := rand.New(rand.NewPCG(1, 1)), map[string]int64{}, int64(0)
	for i := range 100_000 {
		key, n := strconv.Itoa(rng.IntN(1e6)), rng.Int64N(100)
		if i%50 == 0 {
			key = "hot" + strconv.Itoa(i/20_000)
		}
		h.Add([]byte(key), n)
		exact[key] += n
		all += n
	}
	top := h.Top(5)
	if len(top) != 5 || len(h.weightsByKey) > heaviestKeysMax {
		t.Fatalf("%d keys of %d", len(top), len(h.weightsByKey))
	}
	for _, w := range top {
		if lacks := exact[w.Key] - w.Sum; !strings.HasPrefix(w.Key, "hot") || lacks < 0 || lacks > 2*all/heaviestKeysMax {
			t.Errorf("%s has %d of %d", w.Key, w.Sum, exact[w.Key])
		}
	}
}
