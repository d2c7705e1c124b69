package members

import (
	"cmp"
	"maps"
	"math"
	"slices"
	"strings"

	"github.com/redoubt-db/redoubt/mvcc"
)

// milestonesPerHello is how many milestones a Hello carries. Members that keep up with the log are
// a few hundred revisions apart.
const milestonesPerHello = 16

// comparison is the result of comparing the members' data.
type comparison struct {
	revision  uint64            // at which they were compared; 0 if they could not be
	hashes    map[uint64]uint64 // by node, at revision
	divergent []uint64          // nodes that differ from the majority of hashes; all nodes, if there is no majority
}

// compareHashes compares the members at one revision: the newest of those for which the most nodes
// reported a hash. The milestones of a node have ascending revisions.
func compareHashes(reported map[uint64][]mvcc.Milestone) (f comparison) {
	at := map[uint64]map[uint64]uint64{}
	for node, list := range reported {
		for _, m := range list {
			if at[m.Revision] == nil {
				at[m.Revision] = map[uint64]uint64{}
			}
			at[m.Revision][node] = m.Chain
		}
	}
	for rev, hashes := range at {
		if c := cmp.Compare(len(hashes), len(f.hashes)); c > 0 || c == 0 && rev > f.revision {
			f.revision, f.hashes = rev, hashes
		}
	}
	if len(f.hashes) < 2 {
		return comparison{}
	}
	votes := map[uint64]int{}
	for _, hash := range f.hashes {
		votes[hash]++
	}
	for _, node := range slices.Sorted(maps.Keys(f.hashes)) {
		if len(votes) > 1 && votes[f.hashes[node]] <= len(f.hashes)/2 {
			f.divergent = append(f.divergent, node)
		}
	}
	return f
}

// text lists the hashes by node.
func (f comparison) text() string {
	hashes := make([]string, 0, len(f.hashes))
	for _, node := range slices.Sorted(maps.Keys(f.hashes)) {
		hashes = append(hashes, FormatID(node)+"="+FormatID(f.hashes[node]))
	}
	return strings.Join(hashes, " ")
}

// compare compares this node's chain hashes with those that the others reported in the last round.
// It blames no node until all of them can be compared, since two that differ need a third to
// decide.
func (g *Group) compare() {
	own := g.milestones()
	if len(own) == 0 {
		return
	}
	reported := map[uint64][]mvcc.Milestone{g.replica.ID(): own}
	for _, m := range g.Members() {
		if h, ok := g.RecentStatus(m.Node); ok && len(h.Hashes) > 0 && m.Node != g.replica.ID() {
			reported[m.Node] = h.Hashes
		}
	}
	if f := compareHashes(reported); len(f.hashes) == len(reported) && len(f.divergent) > 0 {
		g.raiseCorrupt(f, &g.lastDivergent)
	}
}

// milestones returns all milestones of this node.
func (g *Group) milestones() []mvcc.Milestone {
	defer g.machine.RUnlock()
	if !g.machine.RLock() {
		return nil
	}
	return g.machine.Space().Store.Milestones(math.MaxInt)
}
