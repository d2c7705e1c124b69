package ranked

import (
	"fmt"

	"github.com/redoubt-db/redoubt/internal/invariants"
)

// treePath leads from a tree's root to a leaf.
type treePath struct {
	depth        int // number of nodes
	nodes        [depthMax]*innerNode
	childIndexes [depthMax]int // index of the child taken in each
}

func (p *treePath) push(n *innerNode, slot int) {
	p.nodes[p.depth], p.childIndexes[p.depth] = n, slot
	p.depth++
}

// leaf is where the path ends.
func (p *treePath) leaf() uint32 { return p.nodes[p.depth-1].leafHandles[p.childIndexes[p.depth-1]] }

// find descends to the leaf that contains a position.
func (p *treePath) find(f *Forest, n *innerNode, l EntryLayout, major uint64, name []byte) {
	for {
		slot := f.slotOf(n, l, major, name)
		p.push(n, slot)
		if n.children == nil {
			return
		}
		n = n.children[slot]
	}
}

// rank leads to the leaf with the entry of a rank, and returns the rank in it.
func (p *treePath) rank(n *innerNode, rank int) int {
	for {
		var slot int
		slot, rank = n.slotAt(rank)
		p.push(n, slot)
		if n.children == nil {
			return rank
		}
		n = n.children[slot]
	}
}

// next moves on to the next leaf; false at the end.
func (p *treePath) next() bool {
	d := p.depth - 1
	for d >= 0 && p.childIndexes[d]+1 == int(p.nodes[d].childCount) {
		d--
	}
	if d < 0 {
		return false
	}
	p.childIndexes[d]++
	for p.depth = d + 1; p.nodes[p.depth-1].children != nil; {
		p.push(p.nodes[p.depth-1].children[p.childIndexes[p.depth-1]], 0)
	}
	return true
}

// prev moves to the previous leaf; false at the beginning.
func (p *treePath) prev() bool {
	d := p.depth - 1
	for d >= 0 && p.childIndexes[d] == 0 {
		d--
	}
	if d < 0 {
		return false
	}
	p.childIndexes[d]--
	for p.depth = d + 1; p.nodes[p.depth-1].children != nil; {
		n := p.nodes[p.depth-1].children[p.childIndexes[p.depth-1]]
		p.push(n, int(n.childCount)-1)
	}
	return true
}

// first reports whether the path down to depth d keeps to the left edge.
func (p *treePath) first(d int) bool {
	for i := range d + 1 {
		if p.childIndexes[i] != 0 {
			return false
		}
	}
	return true
}

// last reports whether it keeps to the right edge.
func (p *treePath) last(d int) bool {
	for i := range d + 1 {
		if p.childIndexes[i]+1 != int(p.nodes[i].childCount) {
			return false
		}
	}
	return true
}

// checkCounts panics if a node of the path has a wrong count of the entries below it.
func (p *treePath) checkCounts(f *Forest) {
	below := uint32(f.leaf(p.leaf()).count())
	for d := p.depth - 1; d >= 0; d-- {
		n, sum := p.nodes[d], uint32(0)
		for _, count := range n.entriesPerChild[:n.childCount] {
			sum += count
		}
		if counted := n.entriesPerChild[p.childIndexes[d]]; counted != below || sum != n.totalEntries {
			panic(fmt.Sprintf("ranked: a node at depth %d counts %d of %d entries, want %d of %d", d, counted, n.totalEntries, below, sum))
		}
		below = sum
	}
}

// own makes every node of the path writable, and returns the topmost.
func (p *treePath) own(f *Forest) *innerNode {
	if invariants.Enabled {
		p.checkCounts(f)
	}
	for d := range p.depth {
		n := f.own(p.nodes[d])
		if d > 0 {
			p.nodes[d-1].children[p.childIndexes[d-1]] = n
		}
		p.nodes[d] = n
	}
	return p.nodes[0]
}
