package grouplog

import (
	"cmp"
	"maps"
	"math"
	"slices"
	"sync"
	"time"
)

// absentEntriesMax is how many more IDs are remembered than there are entries. So a node that was
// left out of some replies does not return with new ones.
const absentEntriesMax = 16 << 10

// numberedAheadMax is how many entries of each node get an ID even if the client wants fewer. It
// covers a log of the default length. Older entries get IDs that were skipped for them.
const numberedAheadMax = 128

// givenIDsMax is how many of its newest IDs a node passes to the others.
const givenIDsMax = 1024

// Numbering gives the entries of all nodes IDs that are unique, and grow in the order in which this
// node first sees them. Collectors skip an entry unless its ID is above all earlier ones, so IDs
// made from the nodes' clocks would lose some. The zero value is ready for use.
type Numbering struct {
	mu      sync.Mutex
	ids     map[origin]int64
	nextID  int64
	newest  []givenID // of the last reply, in ascending order; never modified
	skipped []idRange // in ascending order; at most numberedAheadMax
}

type idRange struct{ start, end int64 }

// givenIDs let another node continue a numbering, since a balancer sends a collector to any node.
type givenIDs struct {
	Newest []givenID
	NextID int64
}

type givenID struct{ CreatedAtNanos, IDAtNode, ID int64 }

func (n *Numbering) given() givenIDs {
	n.mu.Lock()
	defer n.mu.Unlock()
	return givenIDs{n.newest, n.nextID}
}

// adopt takes another node's IDs for the entries that are new here, as far as the IDs still grow.
// The caller holds the lock.
func (l Log[E]) adopt(given givenIDs, all []E) {
	n, isNew := l.Numbering, map[origin]bool{}
	for i := range all {
		id, at := l.Identify(&all[i])
		if _, ok := n.ids[origin{at.UnixNano(), *id}]; !ok {
			isNew[origin{at.UnixNano(), *id}] = true
		}
	}
	for _, g := range given.Newest {
		if o := (origin{g.CreatedAtNanos, g.IDAtNode}); isNew[o] && g.ID >= n.nextID {
			n.skipTo(g.ID)
			n.ids[o], n.nextID = g.ID, g.ID+1
		}
	}
	n.skipTo(given.NextID)
}

// remember takes the IDs of a reply. The caller holds the lock.
func (n *Numbering) remember(current map[origin]int64) {
	maps.Copy(n.ids, current)
	list := make([]givenID, 0, len(current))
	for o, id := range current {
		list = append(list, givenID{o.createdAtNanos, o.idAtNode, id})
	}
	slices.SortFunc(list, func(a, b givenID) int { return cmp.Compare(a.ID, b.ID) })
	n.newest = slices.Clone(list[max(0, len(list)-givenIDsMax):])
}

// skipTo raises the next ID.
func (n *Numbering) skipTo(id int64) {
	if id > n.nextID {
		n.skipped = append(n.skipped[max(0, len(n.skipped)+1-numberedAheadMax):], idRange{n.nextID, id})
		n.nextID = id
	}
}

// takeSkipped returns the highest ID that was skipped. There must be one.
func (n *Numbering) takeSkipped() int64 {
	last := &n.skipped[len(n.skipped)-1]
	if last.end--; last.end == last.start {
		n.skipped = n.skipped[:len(n.skipped)-1]
	}
	return last.end
}

// numberOlder gives skipped IDs to the entries that are older than a numbered entry of their node.
// Both lists and all have the newest entries first. The caller holds the lock.
func (l Log[E]) numberOlder(lists [][]E, all []E) {
	n, isOlder := l.Numbering, map[origin]bool{}
	for _, list := range lists {
		var newestKnown int64
		for i := range list {
			id, at := l.Identify(&list[i])
			if _, ok := n.ids[origin{at.UnixNano(), *id}]; ok {
				newestKnown = max(newestKnown, *id)
			} else if *id < newestKnown {
				isOlder[origin{at.UnixNano(), *id}] = true
			}
		}
	}
	for i := range all {
		if id, at := l.Identify(&all[i]); isOlder[origin{at.UnixNano(), *id}] && len(n.skipped) > 0 {
			n.ids[origin{at.UnixNano(), *id}] = n.takeSkipped()
		}
	}
}

// origin identifies an entry.
type origin struct{ createdAtNanos, idAtNode int64 }

// renumber takes the entries of each node, and returns them with their new IDs, the newest first.
func (l Log[E]) renumber(lists [][]E, given givenIDs) []E {
	var total int64 // of the entries that the nodes have ever recorded
	for _, list := range lists {
		var count int64
		for i := range list {
			id, _ := l.Identify(&list[i])
			count = max(count, *id+1)
		}
		total += count
	}
	all, n := slices.Concat(lists...), l.Numbering
	createdAt := func(e E) time.Time {
		_, at := l.Identify(&e)
		return at.Round(0)
	}
	slices.SortStableFunc(all, func(a, b E) int { return createdAt(b).Compare(createdAt(a)) })
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.ids == nil {
		n.ids = map[origin]int64{}
	}
	l.adopt(given, all)
	l.numberOlder(lists, all)
	current := make(map[origin]int64, len(all))
	var unseen []*E
	for i := range slices.Backward(all) {
		id, at := l.Identify(&all[i])
		if known, ok := n.ids[origin{at.UnixNano(), *id}]; ok {
			current[origin{at.UnixNano(), *id}], *id = known, known
		} else {
			unseen = append(unseen, &all[i])
		}
	}
	n.skipTo(total - int64(len(unseen))) // so all nodes usually arrive at the same IDs
	for _, e := range unseen {
		id, at := l.Identify(e)
		current[origin{at.UnixNano(), *id}], *id = n.nextID, n.nextID
		n.nextID++
	}
	if retained := len(lists)*min(l.Max, math.MaxInt32) + absentEntriesMax; len(n.ids) > 2*retained {
		maps.DeleteFunc(n.ids, func(_ origin, id int64) bool { return id < n.nextID-int64(retained) })
	}
	n.remember(current)
	return all
}
