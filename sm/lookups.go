package sm

import (
	"sync/atomic"

	"github.com/redoubt-db/redoubt/keyspace"
)

// LookupCounters counts the keys that reads found and did not find on this node, for INFO. Reads
// run only on the node whose clients wait for them.
type LookupCounters struct{ ByDatabase[DatabaseLookups] }

// DatabaseLookups are the counts of one database.
type DatabaseLookups struct{ Hits, Misses atomic.Uint64 }

// Load returns the counts of all databases together.
func (l *LookupCounters) Load() (hits, misses uint64) {
	for _, counts := range l.All() {
		hits += counts.Hits.Load()
		misses += counts.Misses.Load()
	}
	return hits, misses
}

// Reset sets all counts to 0.
func (l *LookupCounters) Reset() {
	for _, counts := range l.All() {
		counts.Hits.Store(0)
		counts.Misses.Store(0)
	}
}

// Add adds n to the counts of a database.
func (l *LookupCounters) Add(db uint32, n keyspace.LookupCounts) {
	if n.Hits > 0 {
		l.Of(db).Hits.Add(n.Hits)
	}
	if n.Misses > 0 {
		l.Of(db).Misses.Add(n.Misses)
	}
}

// countLookups counts the lookups of a read.
func (m *Machine) countLookups(v *keyspace.View) { m.Lookups.Add(v.Database(), v.TakeLookups()) }
