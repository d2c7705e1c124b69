package diagnostics

import (
	"slices"
	"sync"
	"time"
)

// refusalMergeWindow is the longest time between two equal refusals that share an entry.
const refusalMergeWindow = time.Minute

// ACLLog is the list that ACL LOG shows: refused commands and failed logins.
type ACLLog struct {
	mu      sync.Mutex
	entries []ACLLogEntry // the newest first
	nextID  int64
}

// ACLLogEntry is an entry of the list. Refusals that differ only in the client share an entry,
// which names the last client.
type ACLLogEntry struct {
	Reason, Context, DeniedName, User string
	ClientInfo                        string
	LastAt                            time.Time // when the last refusal of this entry happened
	Count                             int64     // how many refusals share this entry; set by Record
	ID                                int64     // counts the entries of this node from 0; set by Record
	FirstAt                           time.Time // when its first refusal happened; set by Record
}

// Absorb adds an older entry to e, if they differ only in the client, and reports whether it did.
func (e *ACLLogEntry) Absorb(old ACLLogEntry) bool {
	if old.Reason != e.Reason || old.Context != e.Context || old.DeniedName != e.DeniedName || old.User != e.User ||
		e.FirstAt.Sub(old.LastAt) > refusalMergeWindow {
		return false
	}
	if e.Count += old.Count; !old.FirstAt.After(e.FirstAt) {
		e.ID, e.FirstAt = old.ID, old.FirstAt
	}
	return true
}

// Record adds a refusal. A new entry pushes out the oldest entries beyond limit.
func (l *ACLLog) Record(r ACLLogEntry, limit int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	r.Count, r.FirstAt = 1, r.LastAt
	for i, old := range l.entries {
		if r.Absorb(old) {
			copy(l.entries[1:i+1], l.entries[:i])
			l.entries[0] = r
			return
		}
	}
	r.ID = l.nextID
	l.nextID++
	l.entries = slices.Insert(l.entries, 0, r)
	l.entries = l.entries[:min(len(l.entries), max(limit, 0))]
}

// Newest returns up to count entries, the newest first.
func (l *ACLLog) Newest(count int) []ACLLogEntry {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.entries[:min(count, len(l.entries))])
}

// Reset deletes all entries.
func (l *ACLLog) Reset() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.entries = nil
}
