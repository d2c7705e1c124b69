package diagnostics

import (
	"slices"
	"sync"
	"time"
)

// refusalMergeWindow is the longest time between two equal refusals that share an entry.
const refusalMergeWindow = time.Minute

// Refusals is the list that ACL LOG shows: refused commands and failed logins.
type Refusals struct {
	mu     sync.Mutex
	list   []Refusal // the newest first
	nextID int64
}

// Refusal is an entry of the list. Refusals that differ only in the client share an entry, which
// names the last client.
type Refusal struct {
	Reason, Context, Object, User string
	Client                        string
	At                            time.Time // when the last refusal of this entry happened
	Count                         int64     // how many refusals share this entry; set by Record
	ID                            int64     // counts the entries of this node from 0; set by Record
	Created                       time.Time // when its first refusal happened; set by Record
}

// Record adds a refusal. A new entry pushes out the oldest entries beyond limit.
func (l *Refusals) Record(r Refusal, limit int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	r.Count = 1
	for i, old := range l.list {
		if old.Reason == r.Reason && old.Context == r.Context && old.Object == r.Object && old.User == r.User &&
			r.At.Sub(old.At) <= refusalMergeWindow {
			r.Count, r.ID, r.Created = old.Count+1, old.ID, old.Created
			copy(l.list[1:i+1], l.list[:i])
			l.list[0] = r
			return
		}
	}
	r.ID, r.Created = l.nextID, r.At
	l.nextID++
	l.list = slices.Insert(l.list, 0, r)
	l.list = l.list[:min(len(l.list), max(limit, 0))]
}

// Newest returns up to count entries, the newest first.
func (l *Refusals) Newest(count int) []Refusal {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.list[:min(count, len(l.list))])
}

// Reset deletes all entries.
func (l *Refusals) Reset() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.list = nil
}
