package sm

import (
	"sync/atomic"

	"github.com/redoubt-db/redoubt/keyspace"
)

// LookupCounters counts the keys that reads found and did not find on this node, for INFO. Reads
// run only on the node whose clients wait for them.
type LookupCounters struct{ hits, misses atomic.Uint64 }

// Load returns the counts.
func (l *LookupCounters) Load() (hits, misses uint64) { return l.hits.Load(), l.misses.Load() }

// Reset sets both to 0.
func (l *LookupCounters) Reset() {
	l.hits.Store(0)
	l.misses.Store(0)
}

// Add adds n.
func (l *LookupCounters) Add(n keyspace.LookupCounts) {
	if n.Hits > 0 {
		l.hits.Add(n.Hits)
	}
	if n.Misses > 0 {
		l.misses.Add(n.Misses)
	}
}

// countLookups counts the lookups of a read.
func (m *Machine) countLookups(v *keyspace.View) { m.Lookups.Add(v.TakeLookups()) }
