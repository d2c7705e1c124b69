package mvcc

import (
	"math/bits"
	"unsafe"

	"github.com/redoubt-db/redoubt/mvcc/internal/slab"
)

// The sub revision of a key's newest change, its create revision and its version would take 24
// bytes of each cell. They are hardly ever large at the same time, so they share one word, which
// has this layout from the lowest bit on:
//
//	3 widths(4 each, in pairs of bits)  mod.Sub  create.Sub  version  mod.Main-create.Main
//
// That is enough for a counter that was changed a million times within a billion revisions. Numbers
// that do not fit are stored in a slot of their own (cellWideLineage), and the word is
//
//	mod.Sub(32)  reference to a lineage(32)

// packedRevisions is the mod revision and the lineage of a key, or of a collection.
type packedRevisions struct{ modRevMain, packedLineage uint64 }

// lineage places a version in the generation of its key.
type lineage struct {
	create Revision
	// version leaves out the changes of elements. It may have wrapped below zero: see Tx.Move.
	version uint64
}

const (
	widthBits    = 4
	widthsBits   = 3 * widthBits
	fieldBitsMax = 2 * (1<<widthBits - 1)
)

// fieldWidth returns the number of bits that n takes in the word.
func fieldWidth(n uint64) uint64 { return uint64(bits.Len64(n)+1) &^ 1 }

// cutField splits fields into the first, whose width is in the lowest bits of widths, and the rest.
func cutField(fields, widths uint64) (first, rest uint64) {
	width := 2 * (widths & (1<<widthBits - 1))
	return fields & (1<<width - 1), fields >> width
}

// unpackMod returns the mod revision. wide says that the lineage has a slot of its own.
func (p *packedRevisions) unpackMod(wide bool) Revision {
	sub := p.packedLineage
	if !wide {
		sub, _ = cutField(sub>>widthsBits, sub)
	}
	return Revision{p.modRevMain, uint32(sub)}
}

func (m *indexMemory) unpackLineage(p *packedRevisions, wide bool) lineage {
	word := p.packedLineage
	if wide {
		return *(*lineage)(m.lineageArena.Pointer(slab.SlotRef(word >> 32)))
	}
	_, rest := cutField(word>>widthsBits, word)
	sub, rest := cutField(rest, word>>widthBits)
	zigzag, age := cutField(rest, word>>(2*widthBits))
	return lineage{Revision{p.modRevMain - age, uint32(sub)}, zigzag>>1 ^ -(zigzag & 1)}
}

// packRevisions replaces p, and reports whether the lineage now has a slot of its own.
func (m *indexMemory) packRevisions(p *packedRevisions, wasWide bool, mod Revision, l lineage) (wide bool) {
	p.modRevMain = mod.Main
	zigzag, age := l.version<<1^-(l.version>>63), mod.Main-l.create.Main
	w0, w1, w2 := fieldWidth(uint64(mod.Sub)), fieldWidth(uint64(l.create.Sub)), fieldWidth(zigzag)
	if max(w0, w1, w2) <= fieldBitsMax && widthsBits+w0+w1+w2+fieldWidth(age) <= 64 {
		if wasWide {
			m.freeWideLineage(p)
		}
		fields := ((age<<w2|zigzag)<<w1|uint64(l.create.Sub))<<w0 | uint64(mod.Sub)
		p.packedLineage = fields<<widthsBits | (w2<<(2*widthBits)|w1<<widthBits|w0)/2
		return false
	}
	slot := slab.SlotRef(p.packedLineage >> 32)
	if !wasWide {
		slot = m.lineageArena.Alloc(int(unsafe.Sizeof(l)))
	}
	*(*lineage)(m.lineageArena.Pointer(slot)) = l
	p.packedLineage = uint64(slot)<<32 | uint64(mod.Sub)
	return true
}

func (m *indexMemory) freeWideLineage(p *packedRevisions) {
	m.lineageArena.Free(slab.SlotRef(p.packedLineage >> 32))
}

func (c *keyCell) mod() Revision { return c.unpackMod(c.flags&cellWideLineage != 0) }

func (m *indexMemory) lineage(c *keyCell) lineage {
	return m.unpackLineage(&c.packedRevisions, c.flags&cellWideLineage != 0)
}

// setRevisions sets the cell's mod revision and its lineage.
func (m *indexMemory) setRevisions(c *keyCell, mod Revision, l lineage) {
	wasWide := c.flags&cellWideLineage != 0
	if m.packRevisions(&c.packedRevisions, wasWide, mod, l) != wasWide {
		c.flags ^= cellWideLineage
	}
}

func (m *indexMemory) setVersion(c *keyCell, version uint64) {
	m.setRevisions(c, c.mod(), lineage{m.lineage(c).create, version})
}

// freeLineage leaves the cell's revisions undefined.
func (m *indexMemory) freeLineage(c *keyCell) {
	if c.flags&cellWideLineage != 0 {
		m.freeWideLineage(&c.packedRevisions)
		c.flags &^= cellWideLineage
	}
}
