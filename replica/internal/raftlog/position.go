package raftlog

import (
	"cmp"
	"encoding/binary"
	"slices"

	"github.com/redoubt-db/redoubt/replica/internal/raftmsg"
)

// BodyPosition returns the file and the offset at which the body of a saved entry is stored. Those
// bytes never change, but they may not be synced yet, and the log may remove the file's name at any
// time. The segment stays in the kernel's cache from then on.
//
// It returns false if the log does not have the entry, or was opened without Options.DeferSyncs.
// Such a log writes with direct I/O, and may report an entry as saved before it is in the file.
func (l *Log) BodyPosition(e *raftmsg.Entry) (path string, offset int64, ok bool) {
	l.mu.RLock()
	defer l.mu.RUnlock()
	s := l.contents.spanOf(e.Index)
	if !l.deferSyncs || s == nil || l.contents.terms.At(e.Index) != e.Term {
		return "", 0, false
	}
	s.segment.cached.isReadLater.Store(true)
	var header [entryHeaderMax]byte
	headerLen := itemHeaderLen + len(appendEntryHeader(header[:0], e))
	return s.segment.path, int64(s.entryOffsets[e.Index-s.firstIndex]) + int64(headerLen), true
}

// spanOf returns the span of a live entry, or nil.
func (c *contents) spanOf(index uint64) *entrySpan {
	if index < c.firstIndex || index > c.lastIndex {
		return nil
	}
	i, found := slices.BinarySearchFunc(c.entrySpans, index, func(s entrySpan, i uint64) int { return cmp.Compare(s.firstIndex, i) })
	if !found {
		i--
	}
	if i < 0 {
		return nil
	}
	return &c.entrySpans[i]
}

// appendEntryHeader appends type, term, index, key, client and two unused numbers as varints.
func appendEntryHeader(dst []byte, e *raftmsg.Entry) []byte {
	for _, v := range [...]uint64{uint64(e.Type()), e.Term, e.Index, e.Key(), e.Client(), 0, 0} {
		dst = binary.AppendUvarint(dst, v)
	}
	return dst
}
