package rdb

import (
	"fmt"
	"iter"
)

// Parts are the elements of a collection that is too large to be in memory as one Value.
type Parts struct {
	// Values yields the elements in order, a few at a time and never none. The Writer keeps no
	// part. A part of a list or a stream becomes one node, so it should have a few kilobytes or a
	// single element.
	Values iter.Seq[*Value]

	// The format has these before the elements.
	PartCount, ElementCount int
	FirstDeadline           int64 // the earliest of a hash's fields, or 0 if none has a deadline
}

// KeyInParts is Key for a collection. k.Value has no elements: only the type, and everything else
// that belongs to a stream or a vector set.
func (w *Writer) KeyInParts(k Key, p Parts) error {
	kind, count := p.header(k.Value.Type)
	kind = w.kindInFile(kind)
	if err := w.beginKey(k, kind); err != nil {
		return err
	}
	e := &w.encoder
	if kind == kindHashTTL {
		e.fixed(uint64(p.FirstDeadline))
	}
	if kind == kindModule2 {
		e.vectorSetHeader(k.Value.VectorSet, count)
	} else {
		e.length(uint64(count))
	}
	for part := range p.Values {
		p.PartCount--
		e.part(kind, part, p.FirstDeadline)
		e.spill()
		if w.err != nil {
			return w.err
		}
	}
	if p.PartCount != 0 {
		return fmt.Errorf("rdb: the number of parts of key %q is wrong by %d", k.Name, p.PartCount)
	}
	switch kind {
	case kindStream2:
		e.streamMeta(k.Value.Stream, p.ElementCount)
	case kindModule2:
		e.length(moduleEnd)
	}
	return w.err
}

// header returns the encoding, and the number with which that encoding begins.
func (p *Parts) header(t Type) (kind encodingByte, count int) {
	switch t {
	case List:
		return kindQuicklist2, p.PartCount
	case Stream:
		return kindStream2, p.PartCount
	case Set:
		return kindSet, p.ElementCount
	case ZSet:
		return kindZSet2, p.ElementCount
	case VectorSet:
		return kindModule2, p.ElementCount
	case Hash:
		if p.FirstDeadline != 0 {
			return kindHashTTL, p.ElementCount
		}
		return kindHash, p.ElementCount
	}
	panic(fmt.Sprintf("rdb: type %d has no parts", t))
}

func (e *encoder) part(kind encodingByte, part *Value, firstDeadline int64) {
	switch kind {
	case kindModule2:
		e.vectorMembers(part.VectorSet.Members)
	case kindQuicklist2:
		e.listPart(part.List)
	case kindStream2:
		e.streamNode(part.Stream.Entries)
	case kindSet:
		for _, name := range part.Set {
			e.string(name)
		}
	case kindZSet2:
		for _, m := range part.ZSet {
			e.member(m)
		}
	case kindHash:
		e.fields(part.Hash)
	case kindHashTTL:
		e.fieldsWithDeadlines(part.Hash, firstDeadline)
	case kindHashValkey:
		e.valkeyFields(part.Hash)
	}
}

func (e *encoder) listPart(items [][]byte) {
	if len(items) == 1 { // it may be too long for a listpack
		e.listNode(items, 0)
		return
	}
	e.listpack.reset()
	for _, item := range items {
		e.listpack.add(item)
	}
	e.length(nodePacked)
	e.string(e.listpack.finish())
}
