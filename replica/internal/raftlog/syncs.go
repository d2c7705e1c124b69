package raftlog

import (
	"sync/atomic"
	"time"
)

const (
	syncBucketMin = 64 * time.Microsecond // the first bound; each next one is twice as long
	syncBuckets   = 18                    // up to eight seconds
)

// syncHistogram counts how long it took to write and sync records.
type syncHistogram struct {
	bucketCounts [syncBuckets + 1]atomic.Uint64 // the last one counts syncs beyond all bounds
	totalNanos   atomic.Int64
	onSync       atomic.Pointer[func(time.Duration)]
}

func (s *syncHistogram) observe(took time.Duration) {
	i := 0
	for bound := syncBucketMin; i < syncBuckets && took > bound; bound *= 2 {
		i++
	}
	s.bucketCounts[i].Add(1)
	s.totalNanos.Add(int64(took))
	if f := s.onSync.Load(); f != nil {
		(*f)(took)
	}
}

// OnSync makes the log call f with the duration of each sync. f must not block.
func (l *Log) OnSync(f func(took time.Duration)) { l.syncTimes.onSync.Store(&f) }

// SyncTimes is the distribution of the time from writing a record to its being on the disk.
type SyncTimes struct {
	CumulativeBuckets map[float64]uint64 // cumulative counts by upper bound in seconds, as in Prometheus
	Count             uint64
	Sum               time.Duration
}

// SyncTimes returns the sync times of this process. Any goroutine may call it.
func (l *Log) SyncTimes() SyncTimes {
	t := SyncTimes{CumulativeBuckets: map[float64]uint64{}, Sum: time.Duration(l.syncTimes.totalNanos.Load())}
	bound := syncBucketMin
	for i := range l.syncTimes.bucketCounts {
		t.Count += l.syncTimes.bucketCounts[i].Load()
		if i < syncBuckets {
			t.CumulativeBuckets[bound.Seconds()] = t.Count
			bound *= 2
		}
	}
	return t
}
