package ranked

import (
	"fmt"

	"github.com/redoubt-db/redoubt/mvcc/internal/slab"
)

// checker counts the references to leaves, nodes and blobs.
type checker struct {
	w     *world
	nodes map[*innerNode]int
	leafs map[uint32]int
	blobs map[slab.SlotRef]int

	last  Entry // of the tree, so far
	any   bool
	bytes int64
	ends  [2]uint32 // its first and last leaf, which may have spare room
}

// check returns the broken invariant, or "".
func (w *world) check() (wrong string) {
	defer func() {
		if err, ok := recover().(brokenError); ok {
			wrong = string(err)
		}
	}()
	c := &checker{w, map[*innerNode]int{}, map[uint32]int{}, map[slab.SlotRef]int{}, Entry{}, false, 0, [2]uint32{}}
	isSmall := map[uint32]bool{}
	for _, r := range w.roots {
		c.any, c.bytes, c.ends = false, 0, [2]uint32{r.index(), r.index()}
		if r.hasInnerNodes() {
			top := w.f.root(*r)
			c.ends = [2]uint32{w.f.edge(*r, false), w.f.edge(*r, true)}
			c.that(top.childCount > 1 || top.children == nil, "a top with %d kids", top.childCount)
			c.node(top, r.layout(), true)
		} else if r.small() != 0 && r.index() != 0 {
			b := w.f.smallLeaf(*r)
			c.leafs[r.index()]++
			isSmall[r.index()], c.bytes = true, int64(w.f.leafArena.Capacity(slab.SlotRef(r.index())))
			c.that(len(b) <= leafMax && len(b) >= cap(b)/2, "a small leaf uses %d of %d bytes", len(b), cap(b))
		} else if r.index() != 0 {
			c.leaf(r.index(), r.layout())
		}
		c.that(c.bytes == w.f.Bytes(*r), "Bytes = %d, want %d", w.f.Bytes(*r), c.bytes)
	}
	size := int64(0)
	for n, refs := range c.nodes {
		c.that(int(n.refCount) == refs, "a node has %d references, says %d", refs, n.refCount)
		size += nodeSize(n.children == nil)
	}
	warm := int64(0)
	for ref := range c.leafs {
		if !isSmall[ref] && w.f.leaf(ref).offloadable() {
			warm += int64(len(w.f.leaf(ref)))
		}
	}
	c.that(warm == w.f.OffloadableBytes(), "leaves with values to drop take %d bytes, Warm says %d", warm, w.f.OffloadableBytes())
	c.that(size == w.f.nodeBytes, "nodes take %d bytes, the forest says %d", size, w.f.nodeBytes)
	for ref, refs := range c.leafs {
		got := *(*uint32)(w.f.leafArena.Pointer(slab.SlotRef(ref)))
		c.that(int(got) == refs, "a leaf has %d references, says %d", refs, got)
	}
	for ref, refs := range c.blobs {
		got := *w.f.blobRefs(ref) &^ blobIsName
		c.that(int(got) == refs, "a blob has %d references, says %d", refs, got)
	}
	c.that(int(w.f.leafArena.Stats().UsedSlots) == len(c.leafs), "%d leaves, and %d slots", len(c.leafs), w.f.leafArena.Stats().UsedSlots)
	c.that(int(w.f.blobArena.Stats().UsedSlots) == len(c.blobs), "%d blobs, and %d slots", len(c.blobs), w.f.blobArena.Stats().UsedSlots)
	return ""
}

type brokenError string

func (c *checker) that(ok bool, format string, args ...any) {
	if !ok {
		panic(brokenError(fmt.Sprintf(format, args...)))
	}
}

func (c *checker) node(n *innerNode, l EntryLayout, top bool) (count uint32, first uint64) {
	c.nodes[n]++
	fresh := c.nodes[n] == 1
	c.bytes += nodeSize(n.children == nil)
	c.that(n.childCount >= 1 && n.childCount <= fan, "a node of %d kids", n.childCount)
	for i := range n.childCount {
		var below uint32
		var major uint64
		if n.children != nil {
			was := c.nodes[n.children[i]]
			below, major = c.node(n.children[i], l, false)
			if !fresh {
				c.nodes[n.children[i]] = was // counted through the other reference to n
			}
		} else {
			was := c.leafs[n.leafHandles[i]]
			below, major = c.leaf(n.leafHandles[i], l)
			if !fresh {
				c.leafs[n.leafHandles[i]] = was
			}
		}
		c.that(below == n.entriesPerChild[i], "%d entries below kid %d, its node says %d", below, i, n.entriesPerChild[i])
		c.that(major == n.firstOrderKeys[i], "kid %d begins with %#x, its node says %#x", i, major, n.firstOrderKeys[i])
		count += below
	}
	for _, major := range n.firstOrderKeys[n.childCount:] {
		c.that(major == noMajor, "a kid that is not there begins with %#x", major)
	}
	c.that(count == n.totalEntries, "%d entries below a node that says %d", count, n.totalEntries)
	return count, n.firstOrderKeys[0]
}

func (c *checker) leaf(ref uint32, l EntryLayout) (uint32, uint64) {
	c.leafs[ref]++
	fresh := c.leafs[ref] == 1
	b := c.w.f.leaf(ref)
	c.bytes += int64(len(b))
	used := b.used()
	c.that(used <= len(b) && len(b) == slab.Size(len(b)) && len(b) <= leafMax*9/8, "a leaf uses %d of %d bytes", used, len(b))
	roomy := ref == c.ends[0] || ref == c.ends[1]
	c.that(used > len(b)/2 || slab.Size(used) == len(b) || roomy, "a leaf of %d bytes uses %d only", len(b), used)
	n, last := 0, 0
	for off := l.head(); off < used; n++ {
		last = off
		var e Entry
		end := c.w.f.unpack(b, l, off, &e)
		if c.any && comparePositions(&c.last, &e) >= 0 { // show is too slow to call for every entry
			c.that(false, "%s comes after %s", show(&e), show(&c.last))
		}
		c.last, c.any = e, true
		out := b.blobsOf(l, off)
		c.that((out.name != 0) == (len(e.Name) > inlineMax), "a name of %d bytes lies in the wrong place", len(e.Name))
		c.that((out.value != 0) == (len(e.Value) > inlineMax), "a value of %d bytes lies in the wrong place", len(e.Value))
		flags := out.flags(&e)
		c.that(b.flags()|flags == b.flags(), "a leaf has flags %b, and an entry with %b", b.flags(), flags)
		for blob, size := range map[slab.SlotRef]int{out.name: len(e.Name), out.value: len(e.Value)} {
			if blob != 0 {
				c.bytes += blobSize(size)
			}
			if blob != 0 && fresh {
				c.blobs[blob]++
			}
		}
		off = end
		c.that(off <= used, "an entry ends at %d, behind %d", off, used)
	}
	c.that(n == b.count() && n > 0, "a leaf of %d entries says %d", n, b.count())
	c.that(last == b.last(), "the last entry is at %d, the leaf says %d", last, b.last())
	return uint32(n), b.first(l)
}
