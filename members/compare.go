package members

import (
	"cmp"
	"maps"
	"math"
	"slices"
	"strings"

	"github.com/redoubt-db/redoubt/mvcc"
)

// milestonesTold is how many milestones a Hello carries. Members that apply side by side are a few hundred revisions apart.
const milestonesTold = 16

// finding is the result of comparing what members hold.
type finding struct {
	revision uint64            // at which they were compared; 0 if they could not be
	hashes   map[uint64]uint64 // by node, at revision
	differ   []uint64          // nodes that differ from the majority of hashes; all nodes, if there is no majority
}

// compareHashes compares the members at one revision: the one for which the most nodes told a hash, and of several such revisions the newest. The
// milestones of a node have ascending revisions.
func compareHashes(told map[uint64][]mvcc.Milestone) (f finding) {
	at := map[uint64]map[uint64]uint64{}
	for node, list := range told {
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
		return finding{}
	}
	votes := map[uint64]int{}
	for _, hash := range f.hashes {
		votes[hash]++
	}
	for _, node := range slices.Sorted(maps.Keys(f.hashes)) {
		if len(votes) > 1 && votes[f.hashes[node]] <= len(f.hashes)/2 {
			f.differ = append(f.differ, node)
		}
	}
	return f
}

// text lists the hashes by node.
func (f finding) text() string {
	hashes := make([]string, 0, len(f.hashes))
	for _, node := range slices.Sorted(maps.Keys(f.hashes)) {
		hashes = append(hashes, FormatID(node)+"="+FormatID(f.hashes[node]))
	}
	return strings.Join(hashes, " ")
}

// compare compares this node's chain hashes with those that the others told in the last round. It names no node before all of them can be compared, since two that differ need
// a third to decide.
func (g *Group) compare() {
	own := g.milestones()
	if len(own) == 0 {
		return
	}
	told := map[uint64][]mvcc.Milestone{g.replica.ID(): own}
	for _, m := range g.Members() {
		if h, ok := g.News(m.Node); ok && len(h.Hashes) > 0 && m.Node != g.replica.ID() {
			told[m.Node] = h.Hashes
		}
	}
	if f := compareHashes(told); len(f.hashes) == len(told) && len(f.differ) > 0 {
		g.raiseCorrupt(f, &g.differed)
	}
}

// milestones returns all that this node has.
func (g *Group) milestones() []mvcc.Milestone {
	defer g.machine.RUnlock()
	if !g.machine.RLock() {
		return nil
	}
	return g.machine.Space().Store.Milestones(math.MaxInt)
}
