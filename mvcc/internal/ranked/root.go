package ranked

import "encoding/binary"

// Root is the top of a tree. It holds no pointer, so that it may lie in a slab itself. It must not
// be copied except by Clone. Each collection has two, so it has five bytes and no alignment.
type Root struct {
	indexBytes [4]byte
	shape      uint8 // from the lowest bit on: the layout, the small form, and rootHasInnerNodes
}

const (
	rootLayoutMask    = 1<<rootFormShift - 1
	rootFormShift     = 2
	rootHasInnerNodes = 1 << 7
)

func rootOf(index uint32, l EntryLayout, form SmallForm) Root {
	r := Root{shape: uint8(l) | uint8(form)<<rootFormShift}
	r.setIndex(index)
	return r
}

// index returns the only leaf or, of a tree with inner nodes, its row in the forest's table. It is
// 0 if the tree is empty.
func (r Root) index() uint32 { return binary.LittleEndian.Uint32(r.indexBytes[:]) }

func (r *Root) setIndex(index uint32) { binary.LittleEndian.PutUint32(r.indexBytes[:], index) }

// setTree makes r a tree with inner nodes.
func (r *Root) setTree(row uint32) {
	r.setIndex(row)
	r.shape |= rootHasInnerNodes
}

func (r Root) hasInnerNodes() bool { return r.shape&rootHasInnerNodes != 0 }

func (r Root) layout() EntryLayout { return EntryLayout(r.shape & rootLayoutMask) }

// small returns 0 unless the tree is a small leaf, or will become one: see MakeSmall.
func (r Root) small() SmallForm { return SmallForm((r.shape &^ rootHasInnerNodes) >> rootFormShift) }
