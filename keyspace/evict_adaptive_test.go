package keyspace

import (
	"math"
	"testing"
)

// The formula is that of docs/cache.md.
func TestAdaptiveScore(t *testing.T) {
	const idleMillis = 1_000_000
	for seconds, want := range map[int]float64{1: 1, 2: 4, 6: 36, 7: 49, 8: 49} {
		info := keyAccessInfo{lfuCounter: adaptiveCounter(seconds)}
		if got := math.Round(idleMillis / info.adaptiveScore(idleMillis, 0)); got != want {
			t.Errorf("after use in %d seconds, the idle time is divided by %v, want %v", seconds, got, want)
		}
	}
}

// A cache is full of popular pages that have not been read for a while. Then keys are written that
// nobody reads, and later a tenth of the pages have to go.
func TestNewKeysAmongIdlePages(t *testing.T) {
	const pages, pageBytes, newKeys, now = 1000, 2000, 50, day + 200_000
	for _, c := range []struct {
		valueBytes, ageSeconds int
		stays                  bool
	}{
		{10, 4, true}, {10, 90, true}, {pageBytes / 3, 90, true}, // as under LRU
		{pageBytes, 10, true}, {pageBytes, 20, false}, // a scan does not displace popular keys for long
		{10, 150, false}, // nor do small keys that LRU would have evicted
	} {
		r := newRig(t, 1)
		r.space.AccessTracking = &AccessTracking{}
		r.space.AccessTracking.Set(AccessSettings{Policy: AllKeysAdaptive})
		r.apply(now, func(tx *Tx) {
			for i := range pages + newKeys {
				if i < newKeys {
					tx.Put(numbered(i), text(0), make([]byte, c.valueBytes))
					tx.SetIdle(numbered(i), int64(c.ageSeconds))
				} else {
					tx.Put(numbered(i), text(0), make([]byte, pageBytes))
					tx.updateAccessInfo(numbered(i), func(u *keyAccessInfo) {
						*u = keyAccessInfo{now - 100_000, adaptiveCounter(activeSecondsMax)}
					})
				}
			}
		})
		lost := 0
		o := EvictOptions{Policy: AllKeysAdaptive, SamplesPerDB: 5, NowMillis: now, BytesToFree: 1 << 30, KeysMax: pages / 10}
		for _, v := range new(Evictor).Choose(r.space, o) {
			if string(v.Key) < string(numbered(newKeys)) {
				lost++
			}
		}
		if c.stays && lost > 0 || !c.stays && lost < newKeys/5 {
			t.Errorf("%+v: %d of %d new keys are evicted, while the pages have been idle for 100 s", c, lost, newKeys)
		}
	}
}
