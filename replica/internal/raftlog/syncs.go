package raftlog

import (
	"sync/atomic"
	"time"
)

const (
	syncLeast   = 64 * time.Microsecond // the first bound; each next one is twice as long
	syncBuckets = 18                    // up to eight seconds
)

// syncs counts how long it took to have records on the disk.
type syncs struct {
	counts [syncBuckets + 1]atomic.Uint64 // the last one is of those beyond all bounds
	nanos  atomic.Int64
}

func (s *syncs) note(took time.Duration) {
	i := 0
	for bound := syncLeast; i < syncBuckets && took > bound; bound *= 2 {
		i++
	}
	s.counts[i].Add(1)
	s.nanos.Add(int64(took))
}

// SyncTimes is the distribution of the time from writing a record to its being on the disk.
type SyncTimes struct {
	Within map[float64]uint64 // by bounds in seconds, as Prometheus has them: all that took no longer
	Count  uint64
	Sum    time.Duration
}

// SyncTimes returns those of this process. Any goroutine may call it.
func (l *Log) SyncTimes() SyncTimes {
	t := SyncTimes{Within: map[float64]uint64{}, Sum: time.Duration(l.syncs.nanos.Load())}
	bound := syncLeast
	for i := range l.syncs.counts {
		t.Count += l.syncs.counts[i].Load()
		if i < syncBuckets {
			t.Within[bound.Seconds()] = t.Count
			bound *= 2
		}
	}
	return t
}
