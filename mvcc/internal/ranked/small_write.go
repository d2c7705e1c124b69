package ranked

import (
	"bytes"
	"encoding/binary"
	"math"
	"math/bits"

	"github.com/redoubt-db/redoubt/mvcc/internal/slab"
)

// This file changes small leaves, which small.go describes.

// accepts reports whether the form can represent an entry. Values that Offload could drop are left
// to ordinary leaves.
func (s SmallForm) accepts(e *Entry) bool {
	if e.DeadlineMillis != 0 || e.ColdValueLen != 0 || len(e.Value) >= ColdMin || len(e.Name) > smallNameMax || e.RevMain>>60 != 0 {
		return false
	}
	switch s {
	case SmallNames:
		return len(e.Value) == 0
	case SmallScores:
		return len(e.Value) == smallScoreBytes
	case SmallItems:
		return len(e.Name) == 0
	}
	return true
}

func (s SmallForm) entriesMax() int {
	if s == SmallScores {
		return smallScoresMax
	}
	return smallEntriesMax
}

// appendSmallHead appends the header of a leaf that begins with an entry. A list may grow in both
// directions, so its first entry gets the middle key byte.
func appendSmallHead(dst []byte, s SmallForm, first *Entry) smallLeaf {
	dst = binary.LittleEndian.AppendUint64(append(dst, 0, 0, 0, 0), first.RevMain<<(64-smallRevBits))
	if s == SmallItems {
		dst = append(binary.LittleEndian.AppendUint64(dst, first.OrderKey-min(first.OrderKey, 128)), 0)
	}
	return dst
}

// appendEntry appends an entry as the leaf stores it, without its rank by score. It returns false
// if the leaf cannot represent the entry.
func (b smallLeaf) appendEntry(dst []byte, s SmallForm, e *Entry) ([]byte, bool) {
	key, ok := b.keyOf(s, e.OrderKey)
	if !ok || key > math.MaxUint8 || !s.accepts(e) {
		return dst, false
	}
	off := len(dst)
	if dst = append(dst, 0, byte(key)); s == SmallPairs || s == SmallScores {
		dst = append(dst, byte(len(e.Name)))
	}
	dst = appendSmallRevision(dst, int64(e.RevMain-b.baseMain()), e.RevSub)
	dst = append(append(dst, e.Name...), e.Value...)
	dst[off] = byte(len(dst) - off)
	return dst, true
}

// appendSmallRevision packs a revision. The elements of one command differ in their sub revision,
// and those of separate commands in their main revision, so one number is usually enough.
func appendSmallRevision(dst []byte, mainDistance int64, sub uint32) []byte {
	if mainDistance == 0 {
		return binary.AppendUvarint(dst, uint64(sub)<<1)
	}
	x := uint64(mainDistance<<1^mainDistance>>63)<<2 | smallHasMain
	if sub == 0 {
		return binary.AppendUvarint(dst, x)
	}
	return binary.AppendUvarint(binary.AppendUvarint(dst, x|smallHasSub), uint64(sub))
}

// putSmall is PutAt.
func (f *Forest) putSmall(r *Root, at leafPosition, e *Entry) {
	s, b := r.small(), f.smallLeaf(*r)
	if b == nil {
		b, at = appendSmallHead(f.splitMergeBuf[:0], s, e), leafPosition{entryOffset: s.head()}
		f.splitMergeBuf = b
	}
	off, end, count, oldRank := at.entryOffset, at.entryOffset, b.count()+1, byte(smallEntriesMax)
	if at.found {
		end, count, oldRank = b.next(off), count-1, b[off+smallExtraAt]
	}
	entry, ok := b.appendEntry(f.packedEntryBuf[:0], s, e)
	f.packedEntryBuf = entry
	if !ok || count > s.entriesMax() || len(b)-(end-off)+len(entry) > leafMax {
		small := f.expand(r)
		f.Put(r, e)
		f.dropSmall(small) // only now, because e may alias it
		return
	}
	if b = f.spliceSmall(r, b, off, end, entry, count); s == SmallScores {
		b.insertRank(off, oldRank)
	}
}

// insertRank gives the entry at off its rank by score, and adjusts those of the others. oldRank is
// that of the entry that it has replaced, or above all ranks.
func (b smallLeaf) insertRank(off int, oldRank byte) {
	score, rank := b.score(off), byte(0)
	for other := smallHead; other < len(b); other = b.next(other) {
		if other == off {
			continue
		}
		otherScore, otherRank := b.score(other), b[other+smallExtraAt]
		_, before := bits.Sub64(otherScore, score, 0) // see rankByScore
		if otherScore == score && bytes.Compare(b.name(SmallScores, other), b.name(SmallScores, off)) < 0 {
			before = 1
		}
		rank += byte(before)
		b[other+smallExtraAt] = withoutRank(otherRank, oldRank) + 1 - byte(before)
	}
	b[off+smallExtraAt] = rank
}

// withoutRank returns what a rank becomes when the entry of another rank is removed.
func withoutRank(rank, removed byte) byte { return rank - (removed-rank)>>7 }

// removeSmall removes n entries, starting with the one at off.
func (f *Forest) removeSmall(r *Root, off, n int) {
	b := f.smallLeaf(*r)
	if n == b.count() {
		f.dropSmall(*r)
		r.setIndex(0)
		return
	}
	for range n {
		rank := b[off+smallExtraAt]
		b = f.spliceSmall(r, b, off, b.next(off), nil, b.count()-1)
		for other := smallHead; r.small() == SmallScores && other < len(b); other = b.next(other) {
			b[other+smallExtraAt] = withoutRank(b[other+smallExtraAt], rank)
		}
	}
}

// spliceSmall replaces the bytes from off to end with an entry, and returns the resulting leaf. b
// is the tree's leaf or, if the tree is empty, a buffer. The leaf moves if a clone shares it, or if
// its slot is too small or far too large.
func (f *Forest) spliceSmall(r *Root, b smallLeaf, off, end int, entry []byte, count int) smallLeaf {
	used := len(b) - (end - off) + len(entry)
	to, old := b, *r
	if old.index() == 0 || leaf(b).shared() || used > cap(b) || cap(b)-used > min(used, math.MaxUint8) {
		ref, slot := f.slot(used)
		r.setIndex(ref)
		copy(slot[4:], b[4:off]) // readers may be counting the references
		slot.setRefs(1)
		to = smallLeaf(slot[:used:len(slot)])
	}
	to = to[:used]
	if *r != old || off+len(entry) != end {
		copy(to[off+len(entry):], b[end:])
	}
	copy(to[off:], entry)
	to[4], to[5], to[6] = byte(count), byte(cap(to)/8), byte(cap(to)-used)
	if r.small() == SmallItems && end == len(b) {
		if to[smallLastAt] = byte(len(entry)); len(entry) == 0 {
			to[smallLastAt] = to[to.offsetOf(SmallItems, count-1)]
		}
	}
	if *r != old {
		f.dropSmall(old)
	}
	return to
}

// dropSmall removes one reference. With the last one it frees the leaf.
func (f *Forest) dropSmall(r Root) {
	if r.index() != 0 && r.small() != smallByScore && leaf(f.smallLeaf(r)).drop() {
		f.leafArena.Free(slab.SlotRef(r.index()))
	}
}

// expand turns a small tree into an ordinary one. The caller has to drop the small one, which it
// returns.
func (f *Forest) expand(r *Root) (small Root) {
	small, *r = *r, Make(r.layout())
	b := f.smallLeaf(small)
	if b == nil {
		return small
	}
	var e Entry
	var from leafDeltaBase
	all := f.splitMergeBuf[:0]
	for off := small.small().head(); off < len(b); off = b.next(off) {
		if b.unpack(small.small(), off, &e); r.layout() == Hashed {
			e.OrderKey = f.hash(e.Name)
		}
		if len(all) == 0 {
			from = baseOf(r.layout(), &e)
		}
		all = append(all, f.pack(r.layout(), from, &e, entryBlobs{})...)
	}
	f.splitMergeBuf = all
	var leaves [4]uint32
	f.setLeaves(r, f.packLeaves(leaves[:0], r.layout(), from, all, 0))
	return small
}

// putAllSmall is PutAll for entries that are sorted and distinct. It returns how many it has put,
// which is less than all if the tree has stopped being small.
func (f *Forest) putAllSmall(r *Root, b *BulkInsert, onReplace func(i, by int, old *Entry)) (n int) {
	if len(b.sortKeys) > r.small().entriesMax() {
		f.dropSmall(f.expand(r))
		return 0
	}
	if r.index() == 0 && f.buildSmall(r, b) {
		return len(b.sortKeys)
	}
	var at TreePosition
	for ; n < len(b.sortKeys) && r.small() != 0; n++ {
		p := &b.sortKeys[n]
		e := &b.entries[p.lastEntryIndex]
		if f.Seek(*r, e.OrderKey, e.Name, &at) && onReplace != nil {
			old := at.Entry
			onReplace(int(p.firstEntryIndex), -1, &old)
		}
		f.putSmall(r, at.inLeaf, e)
	}
	return n
}

// buildSmall gives an empty tree all entries at once, or returns false if they do not fit.
func (f *Forest) buildSmall(r *Root, b *BulkInsert) (ok bool) {
	if len(b.sortKeys) == 0 {
		return true
	}
	all := appendSmallHead(f.splitMergeBuf[:0], r.small(), &b.entries[0])
	for _, p := range b.sortKeys {
		if all, ok = all.appendEntry(all, r.small(), &b.entries[p.lastEntryIndex]); !ok || len(all) > leafMax {
			return false
		}
	}
	f.splitMergeBuf = all
	for off := smallHead; r.small() == SmallScores && off < len(all); off = all.next(off) {
		rank, _ := all.rankByScore(all.score(off), all.name(r.small(), off))
		all[off+smallExtraAt] = byte(rank)
	}
	f.spliceSmall(r, all, len(all), len(all), nil, len(b.sortKeys))
	return true
}

// copySmall is CopyFrom.
func (f *Forest) copySmall(from *Forest, r Root) Root {
	if r.small() == smallByScore {
		return Make(Scored)
	}
	own := MakeSmall(r.small())
	if b := from.smallLeaf(r); b != nil {
		f.spliceSmall(&own, b, len(b), len(b), nil, b.count())
	}
	return own
}
