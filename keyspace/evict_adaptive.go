package keyspace

import "github.com/redoubt-db/redoubt/mvcc"

// The adaptive policies weigh recency against frequency. They count the seconds in which a key was
// used, so a burst of reads counts once, and evict the key with the highest
//
//	idle time / count²
//
// A key that was used in three different seconds may stay idle nine times as long as a key that was
// used once. So a scan does not displace popular keys, as it does under LRU. And the count is
// small, so formerly popular keys do not stay for long, as they do under LFU.
//
// By that rule alone, a new key could be evicted 49 times as early as a popular one. But a lock, a
// job or a session is new when it matters most. So each key has a grace period, during which it
// ranks as if it had the highest count: it is not evicted before a key that has been idle longer.
// For a small key, that is the mean idle time of the other keys, about what LRU would give it. The
// others get an eighth of that, because more would cause over 1 % more misses. An unlimited period
// for small keys would be simpler, but those that are never read would then displace popular keys.
//
// The count is kept in the LFU counter, where lfuCounterInitial stands for 1.
const (
	activeSecondsMax = 7

	// idleOffsetMillis is added to the idle time, which has a precision of one second. Without it,
	// all keys that were used in the current second would be equal, whatever their counts.
	idleOffsetMillis = 500

	smallKeyShare      = 0.5     // of the mean size: a key below that is small
	largeKeyGraceShare = 1.0 / 8 // of the mean idle time
	meanWindow         = 256     // about how many of the latest samples a movingMean covers
)

// activeSeconds returns in how many seconds the key was used, from 1 to activeSecondsMax.
func (i keyAccessInfo) activeSeconds() int {
	return min(max(int(i.lfuCounter)-lfuCounterInitial+1, 1), activeSecondsMax)
}

// adaptiveCounter is the inverse of activeSeconds.
func adaptiveCounter(activeSeconds int) uint8 {
	return uint8(lfuCounterInitial - 1 + min(activeSeconds, activeSecondsMax))
}

func (i keyAccessInfo) adaptiveScore(now int64, graceMillis float64) float64 {
	count, idle := i.activeSeconds(), float64(now-i.lastAccessMillis+idleOffsetMillis)
	if idle < graceMillis {
		count = activeSecondsMax
	}
	return idle / float64(count*count)
}

// keyMeans describes the keys that an Evictor has sampled recently.
type keyMeans struct {
	sizeBytes movingMean

	// lastAccessMillis covers only keys that are not small, or their grace period would lengthen
	// itself. It is a time and not an age, so an outdated mean errs toward LRU.
	lastAccessMillis movingMean
}

func (m *keyMeans) add(sizeBytes, lastAccessMillis int64) {
	m.sizeBytes.add(float64(sizeBytes))
	if !m.isSmall(sizeBytes) {
		m.lastAccessMillis.add(float64(lastAccessMillis))
	}
}

func (m *keyMeans) isSmall(sizeBytes int64) bool {
	return float64(sizeBytes) < smallKeyShare*m.sizeBytes.value
}

// graceMillis returns the grace period of a key of that size.
func (m *keyMeans) graceMillis(sizeBytes, now int64) float64 {
	meanIdle := float64(now+idleOffsetMillis) - m.lastAccessMillis.value
	if m.isSmall(sizeBytes) {
		return meanIdle
	}
	return largeKeyGraceShare * meanIdle
}

// movingMean is the mean of its first samples, and then an exponential moving average.
type movingMean struct {
	value       float64
	sampleCount int // at most meanWindow
}

func (m *movingMean) add(sample float64) {
	m.sampleCount = min(m.sampleCount+1, meanWindow)
	m.value += (sample - m.value) / float64(m.sampleCount)
}

// initialCounter returns the counter of a key that was just created.
func (s *Space) initialCounter(ref mvcc.KeyHandle) uint8 {
	if !s.AccessTracking.load().Policy.Adaptive() {
		return lfuCounterInitial
	}
	_, hash, _ := s.Store.NameHash(ref)
	return adaptiveCounter(s.AccessTracking.evictedKeys.count(hash) + 1)
}

// rememberEvicted keeps half the count of a key that is about to be evicted. Otherwise a key that
// is used regularly, but not twice before its eviction, could never raise its count.
func (s *Space) rememberEvicted(ref mvcc.KeyHandle, now int64) {
	if !s.AccessTracking.load().Policy.Adaptive() {
		return
	}
	_, hash, _ := s.Store.NameHash(ref)
	s.AccessTracking.evictedKeys.resize(s.Store.KeyCount())
	s.AccessTracking.evictedKeys.add(hash, (s.accessInfoOf(ref, now).activeSeconds()+1)/2)
}

// evictedKeyTable maps the name hashes of evicted keys to small counts. A word has 12 bits of the
// hash and the count. A new key overwrites the word at its position, so old keys are forgotten
// without any bookkeeping.
type evictedKeyTable []uint16

const (
	evictedWordsPerKey = 4
	evictedCountBits   = 4
)

// resize starts an empty table if the number of keys has halved or doubled.
func (t *evictedKeyTable) resize(keys int) {
	if words := evictedWordsPerKey * keys; words > 2*len(*t) || words < len(*t)/2 {
		*t = make(evictedKeyTable, words|1) // an odd length makes the position independent of the stored bits
	}
}

func (t evictedKeyTable) add(hash uint64, count int) {
	t[hash%uint64(len(t))] = uint16(hash)<<evictedCountBits | uint16(count)
}

// count returns 0 for an unknown key.
func (t evictedKeyTable) count(hash uint64) int {
	if len(t) == 0 {
		return 0
	}
	if count := t[hash%uint64(len(t))] ^ uint16(hash)<<evictedCountBits; count < 1<<evictedCountBits {
		return int(count)
	}
	return 0
}
