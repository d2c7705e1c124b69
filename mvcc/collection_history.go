package mvcc

import (
	"unsafe"

	"github.com/redoubt-db/redoubt/mvcc/internal/slab"
)

// This file links a collection to the old versions of its elements.

// collectionHistory exists while a collection has old versions, which most collections of a cache
// do not. Its base is the newest change whose old version has been freed, or the creation of the
// collection. The base of a collection without history is its newest change.
type collectionHistory struct {
	baseRevMain      uint64
	baseChangeNumber uint64
	baseRevSub       uint32
	newestOldElement uint32
}

// oldElementVersion is an old version of an element: to is the change that superseded it, and owner
// is its collection.
type oldElementVersion struct {
	oldVersion
	changeNumber    uint64 // of that change: see collectionChange
	keyCellAtChange uint32 // the key that owned the collection then; 0 if startup found the change below the compacted revision
	earlierInserts  uint32 // the number of changes directly before to that it also stands for: see insert_runs.go
}

func (m *indexMemory) oldElement(ref uint32) *oldElementVersion {
	return (*oldElementVersion)(m.oldVersionArena.Pointer(slab.SlotRef(ref)))
}

// historyOf returns the history of a collection that has one.
func (m *indexMemory) historyOf(k *collectionHeader) *collectionHistory {
	return (*collectionHistory)(m.oldVersionArena.Pointer(slab.SlotRef(k.historyHandle)))
}

// newestOldElement returns the newest old version of an element, or 0 if none is retained.
func (m *indexMemory) newestOldElement(k *collectionHeader) uint32 {
	if k.historyHandle == 0 {
		return 0
	}
	return m.historyOf(k).newestOldElement
}

// base returns the revision and the number of a collection's base.
func (m *indexMemory) base(k *collectionHeader) (rev Revision, number uint64) {
	if k.historyHandle == 0 {
		return k.mod(), m.changeCount(k)
	}
	h := m.historyOf(k)
	return Revision{h.baseRevMain, h.baseRevSub}, h.baseChangeNumber
}

// dropHistory makes a collection's newest change its base.
func (m *indexMemory) dropHistory(k *collectionHeader) {
	if k.historyHandle != 0 {
		m.oldVersionArena.Free(slab.SlotRef(k.historyHandle))
		k.historyHandle = 0
	}
}

// older returns the old version before p, or 0 if it has been compacted. p must have been
// superseded above the compacted revision. Below that, startup may have found only some of the
// changes (see chunks.go), so the version before p may be gone.
func (m *indexMemory) older(k *collectionHeader, p *oldElementVersion) uint32 {
	if _, base := m.base(k); p.changeNumber-uint64(p.earlierInserts)-1 > base {
		return p.olderVersion
	}
	return 0
}

// supersedeElement makes a change the collection's newest, and records that it superseded an
// element's version, or its absence.
func (ki *keyIndex) supersedeElement(handle uint32, k *collectionHeader, old *Element, change *collectionChange, deletes, isMeta bool) {
	if old == nil {
		ki.supersedeElementAt(handle, k, supersededElement{}, change, deletes)
	} else {
		ki.countColdElement(handle, old, -1)
		ki.supersedeElementAt(handle, k, ki.superseded(k, old, isMeta), change, deletes)
	}
}

// supersededElement describes the version of an element that a change supersedes.
type supersededElement struct {
	rev       Revision // zero if the element was absent
	sizeBytes int      // of name and value
	record    []byte   // see keepElement
}

func (m *indexMemory) superseded(k *collectionHeader, old *Element, isMeta bool) supersededElement {
	return supersededElement{Revision{old.RevMain, old.RevSub}, len(old.Name) + old.Len(), m.keepElement(k, old, isMeta)}
}

// supersedeElementAt is supersedeElement for a version that has been described.
func (ki *keyIndex) supersedeElementAt(handle uint32, k *collectionHeader, old supersededElement, change *collectionChange, deletes bool) {
	flags := uint8(oldIsElement)
	if deletes {
		flags |= oldRemoved
	}
	if old.rev.IsZero() {
		flags |= oldAbsent
	}
	if flags == oldInsertFlags && ki.extendRun(k, change) {
		return
	}
	made := ki.allocOldVersion(flags, unsafe.Sizeof(oldElementVersion{}), old.record)
	ki.addOldElement(made, handle, k, flags, old.rev, recordOverhead+old.sizeBytes, change)
}

// addOldElement makes a change the collection's newest, and links a new slot into its history as
// the old version of that change.
func (ki *keyIndex) addOldElement(made, handle uint32, k *collectionHeader, flags uint8, from Revision, size int,
	change *collectionChange) {
	if k.historyHandle == 0 {
		rev, number := ki.base(k)
		k.historyHandle = uint32(ki.oldVersionArena.Alloc(int(unsafe.Sizeof(collectionHistory{}))))
		*ki.historyOf(k) = collectionHistory{baseRevMain: rev.Main, baseRevSub: rev.Sub, baseChangeNumber: number}
	}
	h, p := ki.historyOf(k), ki.oldElement(made)
	*p = oldElementVersion{}
	p.changeNumber = change.number
	p.ownerKeyCell = handle
	p.olderVersion = h.newestOldElement
	p.flags = flags
	p.packedDiskSize = packSize(size)
	p.fromRevMain = from.Main
	p.fromRevSub = from.Sub
	p.toRevMain = change.rev.Main
	p.toRevSub = change.rev.Sub
	if h.newestOldElement != 0 {
		ki.setJump(&p.oldVersion, ki.oldVersion(h.newestOldElement))
	}
	h.newestOldElement = made
	ki.oldVersions.push(made)
	ki.historyDiskBytes += unpackSize(p.packedDiskSize)
	ki.setNewestChange(k, change)
}

// advanceBase makes a change that has no old version the collection's newest.
func (ki *keyIndex) advanceBase(k *collectionHeader, change *collectionChange, deletes bool) {
	if row := ki.rebase(k, change.rev, change.number, deletes); !row.IsZero() {
		ki.unneededRows = append(ki.unneededRows, row)
	}
	ki.setNewestChange(k, change)
}

// rebase records that the old version of the change at to has been freed. It returns a row that is
// no longer needed, if there is one: the deletion that was the previous base.
//
// The row of the newest such change stays, even if it is a deletion, because startup may find no
// other row with the key's mod revision and version.
func (m *indexMemory) rebase(k *collectionHeader, to Revision, number uint64, deletes bool) (row Revision) {
	base, _ := m.base(k)
	if base.Compare(to) > 0 { // startup has made a newer change the base
		if deletes {
			return to
		}
		return Revision{}
	}
	if k.flags&collBaseIsDeletion != 0 {
		row = base
	}
	if k.historyHandle != 0 {
		h := m.historyOf(k)
		h.baseRevMain, h.baseRevSub, h.baseChangeNumber = to.Main, to.Sub, number
	}
	k.flags &^= collBaseIsDeletion
	if deletes {
		k.flags |= collBaseIsDeletion
	}
	return row
}

// freeOldElement frees an old version of an element, and its rows, once compaction has reached it.
func (b *Batch) freeOldElement(ref uint32) {
	s := b.store
	p := s.oldElement(ref)
	k := s.collection(p.ownerKeyCell)
	if p.flags&(oldAbsent|oldKeepsRecord) == 0 {
		b.removeElementRecord(p.from())
	}
	if row := s.rebase(k, Revision{p.toRevMain, p.toRevSub}, p.changeNumber, p.flags&oldRemoved != 0); !row.IsZero() {
		b.remove('r', row)
	}
	if s.newestOldElement(k) == ref {
		s.dropHistory(k)
	}
	if p.flags&oldIsTrim != 0 {
		b.freeTrimmed(ref)
	}
	s.forgetRun(p)
	s.keyIndex.freeOldVersion(ref, true)
}
