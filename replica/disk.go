package replica

import (
	"slices"
	"sync"
	"time"

	"github.com/lni/dragonboat/v4/raftio"
	pb "github.com/lni/dragonboat/v4/raftpb"
)

const (
	diskSamples      = 16
	diskSamplesMin   = 5 // samples needed for a meaningful result
	diskSampleAgeMax = 10 * time.Second
)

// diskWatch measures how long it takes to save entries on this node's disk.
type diskWatch struct {
	mu    sync.Mutex
	saves [diskSamples]diskSave // the latest
	next  int
}

type diskSave struct {
	ended time.Time
	took  time.Duration
}

func (w *diskWatch) record(s diskSave) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.saves[w.next] = s
	w.next = (w.next + 1) % len(w.saves)
}

// median returns the median duration of the saves of the last seconds, or 0 if there were too few.
// The median ignores single slow saves.
func (w *diskWatch) median(now time.Time) time.Duration {
	w.mu.Lock()
	defer w.mu.Unlock()
	var took []time.Duration
	for _, s := range w.saves {
		if s.took > 0 && now.Sub(s.ended) < diskSampleAgeMax {
			took = append(took, s.took)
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
func (r *Replica) DiskTime() time.Duration { return r.disk.median(time.Now()) }

// watchedLog reports saves of entries to a diskWatch, and all saves to a callback.
type watchedLog struct {
	raftio.ILogDB
	watch *diskWatch
	saved func([]pb.Update)
}

// SaveRaftState is called by dragonboat.
func (l *watchedLog) SaveRaftState(updates []pb.Update, worker uint64) error {
	err := l.save(updates, worker)
	if err == nil {
		l.saved(updates)
	}
	return err
}

func (l *watchedLog) save(updates []pb.Update, worker uint64) error {
	entries := false
	for i := range updates {
		entries = entries || len(updates[i].EntriesToSave) > 0
	}
	if !entries {
		return l.ILogDB.SaveRaftState(updates, worker)
	}
	start := time.Now()
	err := l.ILogDB.SaveRaftState(updates, worker)
	ended := time.Now()
	l.watch.record(diskSave{ended, ended.Sub(start)})
	return err
}
