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
// The count is kept in the LFU counter, where lfuCounterInitial stands for 1.
const (
	activeSecondsMax = 7

	// idleOffsetMillis is added to the idle time, which has a precision of one second. Without it,
	// all keys that were used in the current second would be equal, whatever their counts.
	idleOffsetMillis = 500
)

// activeSeconds returns in how many seconds the key was used, from 1 to activeSecondsMax.
func (i keyAccessInfo) activeSeconds() int {
	return min(max(int(i.lfuCounter)-lfuCounterInitial+1, 1), activeSecondsMax)
}

// adaptiveCounter is the inverse of activeSeconds.
func adaptiveCounter(activeSeconds int) uint8 {
	return uint8(lfuCounterInitial - 1 + min(activeSeconds, activeSecondsMax))
}

func (i keyAccessInfo) adaptiveScore(now int64) float64 {
	count := i.activeSeconds()
	return float64(now-i.lastAccessMillis+idleOffsetMillis) / float64(count*count)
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
