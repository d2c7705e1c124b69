package large

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redoubt-db/redoubt/mvcc"
)

// holdLife is how long keys stay held after the last word of their job, whose node may be gone.
const holdLife = 3 * time.Second

// Holds knows the keys and databases on which the jobs of all nodes work. Clients that would write to one wait until its job ends. That only helps the job
// to succeed: whether a result is accepted depends on the revisions of its keys alone. The zero value is ready, and any goroutine may use it.
type Holds struct {
	count atomic.Int32 // of jobs

	mu   sync.Mutex // innermost
	jobs map[uint64]*hold
}

type hold struct {
	keys    map[heldKey]bool
	hasDB   bool   // it holds all keys of db
	db      uint32 // or mvcc.AllDatabases
	end     *time.Timer
	waiting []func()
}

type heldKey struct {
	db  uint32
	key string
}

// Any reports whether a key is held.
func (h *Holds) Any() bool { return h.count.Load() > 0 }

// Set adds keys to those of a job and prolongs its hold, or ends the hold.
func (h *Holds) Set(job uint64, keys []mvcc.Seen, held bool) {
	var waiting []func()
	h.mu.Lock()
	if held {
		h.add(job, keys)
	} else if j := h.jobs[job]; j != nil {
		j.end.Stop()
		waiting = j.waiting
		delete(h.jobs, job)
		h.count.Add(-1)
	}
	h.mu.Unlock()
	for _, wake := range waiting {
		wake()
	}
}

// SetDatabase makes a job hold a whole database, or mvcc.AllDatabases.
func (h *Holds) SetDatabase(job uint64, db uint32) {
	h.mu.Lock()
	defer h.mu.Unlock()
	j := h.prolong(job)
	j.hasDB, j.db = true, db
}

func (h *Holds) add(job uint64, keys []mvcc.Seen) {
	if len(keys) == 0 && h.jobs[job] == nil {
		return
	}
	j := h.prolong(job)
	for _, k := range keys {
		j.keys[heldKey{k.DB, string(k.Key)}] = true
	}
}

// prolong returns the hold of a job, and begins one if there is none.
func (h *Holds) prolong(job uint64) *hold {
	if j := h.jobs[job]; j != nil {
		j.end.Reset(holdLife)
		return j
	}
	if h.jobs == nil {
		h.jobs = map[uint64]*hold{}
	}
	j := &hold{keys: map[heldKey]bool{}, end: time.AfterFunc(holdLife, func() { h.Set(job, nil, false) })}
	h.jobs[job] = j
	h.count.Add(1)
	return j
}

func (j *hold) hasDatabase(db uint32) bool {
	return j.hasDB && (j.db == db || j.db == mvcc.AllDatabases)
}

// DelaysDatabase is Delays for any key of a database.
func (h *Holds) DelaysDatabase(db uint32, wake func()) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, j := range h.jobs {
		if j.hasDatabase(db) {
			j.waiting = append(j.waiting, wake)
			return true
		}
	}
	return false
}

// HasDatabase reports whether a job holds a whole database.
func (h *Holds) HasDatabase(db uint32) bool {
	if !h.Any() {
		return false
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, j := range h.jobs {
		if j.hasDatabase(db) {
			return true
		}
	}
	return false
}

// Delays reports whether a key is held. Then wake, which must not block, is called when its job ends.
func (h *Holds) Delays(db uint32, key []byte, wake func()) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.delays(db, key, wake)
}

func (h *Holds) delays(db uint32, key []byte, wake func()) bool {
	for _, j := range h.jobs {
		if j.hasDatabase(db) || j.keys[heldKey{db, string(key)}] {
			j.waiting = append(j.waiting, wake)
			return true
		}
	}
	return false
}

// claimWaitsMax is for how many other jobs a job waits. The jobs of another node may always be quicker.
const claimWaitsMax = 2 * jobsMax

// claim holds keys for a job of this node when no other job has one of them, since only one of two such jobs could succeed.
func (h *Holds) claim(life context.Context, job uint64, keys []mvcc.Seen) {
	for range claimWaitsMax {
		ended, taken := make(chan struct{}), false
		h.mu.Lock()
		for _, k := range keys {
			taken = taken || h.delays(k.DB, k.Key, func() { close(ended) })
		}
		if !taken {
			h.add(job, keys)
			h.mu.Unlock()
			return
		}
		h.mu.Unlock()
		select {
		case <-ended:
		case <-life.Done():
		}
	}
}
