package sm

import (
	"sync/atomic"

	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/mvcc"
)

// Lookups counts the keys that reads found and did not find on this node, for INFO. Reads run only on the node whose clients wait for them.
type Lookups struct{ hits, misses atomic.Uint64 }

// Load returns the counts.
func (l *Lookups) Load() (hits, misses uint64) { return l.hits.Load(), l.misses.Load() }

// Reset sets both to 0.
func (l *Lookups) Reset() {
	l.hits.Store(0)
	l.misses.Store(0)
}

// Add adds n.
func (l *Lookups) Add(n keyspace.Lookups) {
	if n.Hits > 0 {
		l.hits.Add(n.Hits)
	}
	if n.Misses > 0 {
		l.misses.Add(n.Misses)
	}
}

// looked counts the lookups of a read.
func (m *Machine) looked(v *keyspace.View) { m.Lookups.Add(v.TakeLookups()) }

// tellCached calls Options.Cached for the reads of a command that may write. A script is told at its first read and at its last. So its client
// hears of the script's writes behind a read, and not of those in front of all reads.
func (x *execution) tellCached(op *LocalOp, spec *command.Spec, changes []mvcc.Change) {
	switch r := x.write.Cached; {
	case r.Any:
		for _, at := range [...]int{r.First, r.Last} {
			x.m.o.Cached(op, changes[:min(at, len(changes))], spec, x.args) // the changes of a script that was stopped are gone
		}
	case spec.ReadsOnly(x.args):
		x.m.o.Cached(op, changes, spec, x.args)
	}
}
