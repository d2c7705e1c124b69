package replica

import (
	"slices"
	"sync"
	"time"
)

const (
	diskSamples      = 16
	diskSamplesMin   = 5 // samples needed for a meaningful result
	diskSampleAgeMax = 10 * time.Second
)

// saveTimeTracker measures how long it takes to save entries on this node's disk.
type saveTimeTracker struct {
	mu            sync.Mutex
	recentSaves   [diskSamples]saveTiming // the latest
	nextSaveIndex int
}

type saveTiming struct {
	endedAt  time.Time
	duration time.Duration
}

func (t *saveTimeTracker) record(s saveTiming) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.recentSaves[t.nextSaveIndex] = s
	t.nextSaveIndex = (t.nextSaveIndex + 1) % len(t.recentSaves)
}

// median returns the median duration of the saves of the last seconds, or 0 if there were too few.
// The median ignores single slow saves.
func (t *saveTimeTracker) median(now time.Time) time.Duration {
	t.mu.Lock()
	defer t.mu.Unlock()
	var took []time.Duration
	for _, s := range t.recentSaves {
		if s.duration > 0 && now.Sub(s.endedAt) < diskSampleAgeMax {
			took = append(took, s.duration)
		}
	}
	if len(took) < diskSamplesMin {
		return 0
	}
	slices.Sort(took)
	return took[len(took)/2]
}

// DiskTime returns how long it recently took to save a batch of entries on this node's disk, or 0
// if there were too few. Any goroutine may call it.
func (r *Replica) DiskTime() time.Duration { return r.diskSaveTimes.median(time.Now()) }
