// Package subscribers has the replicated counts of a group's Pub/Sub subscribers.
//
// Asking the other members would be simpler. But a script may store the reply to PUBLISH, so the
// count must be a function of the log. Each member therefore reports its own counts in log entries.
// They take no revision. Snapshots contain them, and backups do not.
package subscribers

import (
	"crypto/sha256"
	"encoding/binary"
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/redoubt-db/redoubt/internal/glob"
	"github.com/redoubt-db/redoubt/mvcc"
)

// Each meta row is an encoded Report. A member has one row with Begin, whose name is a prefix of
// the names of its other rows, so that it is loaded first. Those have one count each.
const rowPrefix = mvcc.TransientMetaPrefix + "subscribers/"

// Table has the counts that the members have reported. Any goroutine may read it.
type Table struct {
	// InUse means that "client-scope group" is in force at this position of the log.
	InUse atomic.Bool

	mu      sync.RWMutex
	members map[uint64]*memberCounts
}

type memberCounts struct {
	epoch    uint64
	counts   [Kinds]map[string]uint32 // Invariant: no count is 0.
	peakLens [Kinds]int               // see Shrink
}

// Load reads the table of a store that was just opened.
func Load(store *mvcc.Store) (*Table, error) {
	t := &Table{members: map[uint64]*memberCounts{}}
	_, rows := store.TakeMetas(rowPrefix)
	for _, row := range rows {
		r, err := Decode(row)
		if err != nil {
			return nil, err
		}
		if m := t.members[r.NodeID]; m != nil { // a count has the epoch in which it was written
			r.Epoch = m.epoch
		}
		t.update(r)
	}
	return t, nil
}

// Apply applies a report, and writes its rows with b. It returns false if the report has no effect,
// because the member's epoch is another one.
func (t *Table) Apply(b *mvcc.Batch, r Report) bool {
	if !t.update(r) {
		return false
	}
	member := string(binary.BigEndian.AppendUint64([]byte(rowPrefix), r.NodeID))
	if r.Op != Update {
		b.DropStoredMetas(member, member+string(rune(Kinds)))
	}
	if r.Op == Update {
		r.Epoch = NextEpoch(r.Epoch)
		t.mu.Lock()
		t.members[r.NodeID].epoch = r.Epoch
		t.mu.Unlock()
	}
	if r.Op != End {
		b.StoreMeta(member, Report{Begin, r.NodeID, r.Epoch, nil}.Encode())
	}
	for i, c := range r.Counts {
		digest := sha256.Sum256([]byte(c.Name)) // a name may be far too long for a row's key
		if name := member + string(rune(c.Kind)) + string(digest[:]); c.Subscribers == 0 {
			b.DropMeta(name)
		} else {
			b.StoreMeta(name, Report{Update, r.NodeID, r.Epoch, r.Counts[i : i+1]}.Encode())
		}
	}
	return true
}

func (t *Table) update(r Report) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	m := t.members[r.NodeID]
	switch {
	case r.Op == Begin:
		m = &memberCounts{epoch: r.Epoch, counts: [Kinds]map[string]uint32{{}, {}, {}}}
		t.members[r.NodeID] = m
	case m == nil || m.epoch != r.Epoch:
		return false
	case r.Op == End:
		delete(t.members, r.NodeID)
	}
	for _, c := range r.Counts {
		if c.Subscribers > 0 {
			m.counts[c.Kind][c.Name] = c.Subscribers
			continue
		}
		delete(m.counts[c.Kind], c.Name)
		Shrink(&m.counts[c.Kind], &m.peakLens[c.Kind])
	}
	return true
}

// Epochs returns the epoch of each member that has counts. The map is the caller's.
func (t *Table) Epochs() map[uint64]uint64 {
	t.mu.RLock()
	defer t.mu.RUnlock()
	epochs := make(map[uint64]uint64, len(t.members))
	for node, m := range t.members {
		epochs[node] = m.epoch
	}
	return epochs
}

// Count returns how many clients subscribe to a name.
func (t *Table) Count(kind Kind, name []byte) (n int64) {
	t.mu.RLock()
	defer t.mu.RUnlock()
	for _, m := range t.members {
		n += int64(m.counts[kind][string(name)])
	}
	return n
}

// Receivers returns how many subscriptions match a message to a channel.
func (t *Table) Receivers(channel []byte, sharded bool) (n int64) {
	if sharded {
		return t.Count(ShardChannel, channel)
	}
	t.mu.RLock()
	defer t.mu.RUnlock()
	for _, m := range t.members {
		n += int64(m.counts[Channel][string(channel)])
		for pattern, count := range m.counts[Pattern] {
			if glob.MatchBounded([]byte(pattern), channel) {
				n += int64(count)
			}
		}
	}
	return n
}

// PatternsCompared returns how many patterns Receivers compares with a channel.
func (t *Table) PatternsCompared() (n int) {
	t.mu.RLock()
	defer t.mu.RUnlock()
	for _, m := range t.members {
		n += len(m.counts[Pattern])
	}
	return n
}

// Names returns the names that have subscribers and match a pattern, sorted.
func (t *Table) Names(kind Kind, pattern []byte) (names []string) {
	t.mu.RLock()
	for _, m := range t.members {
		names = slices.AppendSeq(slices.Grow(names, len(m.counts[kind])), maps.Keys(m.counts[kind]))
	}
	t.mu.RUnlock()
	names = slices.DeleteFunc(names, func(name string) bool { return !glob.MatchBounded(pattern, []byte(name)) })
	slices.Sort(names)
	return slices.Compact(names)
}

// shrinkLenMin is the length below which a map is not worth shrinking.
const shrinkLenMin = 1024

// Shrink is called after each deletion from a map of subscriptions. Go's maps never release memory,
// so it copies the map when an eighth of its greatest length, which it records in peakLen, remains.
func Shrink[V any](m *map[string]V, peakLen *int) {
	*peakLen = max(*peakLen, len(*m))
	if *peakLen >= shrinkLenMin && len(*m) <= *peakLen/8 {
		*m, *peakLen = maps.Collect(maps.All(*m)), 0
	}
}
