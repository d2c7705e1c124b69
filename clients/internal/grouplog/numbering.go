package grouplog

import (
	"maps"
	"slices"
	"sync"
	"time"
)

// absentEntriesMax is how many more IDs are remembered than there are entries. So a node that was
// left out of some replies does not return with new ones.
const absentEntriesMax = 16 << 10

// Numbering gives the entries of all nodes IDs that are unique, and grow in the order in which this
// node first sees them. Collectors skip an entry unless its ID is above all earlier ones, so IDs
// made from the nodes' clocks would lose some. The zero value is ready for use.
type Numbering struct {
	mu     sync.Mutex
	ids    map[origin]int64
	nextID int64
}

// origin identifies an entry.
type origin struct{ createdAtNanos, idAtNode int64 }

// renumber takes the entries of each node, and returns them with their new IDs, the newest first.
func (l Log[E]) renumber(lists [][]E) []E {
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
	n.nextID = max(n.nextID, total-int64(len(unseen))) // so all nodes usually arrive at the same IDs
	for _, e := range unseen {
		id, at := l.Identify(e)
		current[origin{at.UnixNano(), *id}], *id = n.nextID, n.nextID
		n.nextID++
	}
	if n.ids == nil || len(n.ids) > len(all)+absentEntriesMax {
		n.ids = current
	} else {
		maps.Copy(n.ids, current)
	}
	return all
}
