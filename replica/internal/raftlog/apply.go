package raftlog

import (
	"errors"
	"fmt"
	"slices"

	"github.com/redoubt-db/redoubt/replica/internal/raftmsg"
)

// apply updates memory with the items of a record at an offset of a segment. A start calls it for
// records that it reads, and a commit for the record that it wrote, so both have the same effect.
func (l *Log) apply(s *segment, offset int64, body []byte) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	s.endOffset = offset + recordSize(int64(len(body)))
	l.lastRecordSeq++
	at := offset + recordHeaderLen
	for len(body) > 0 {
		it, n, ok := nextItem(body)
		if !ok {
			return errItem
		}
		if err := l.applyItem(s, uint32(at), it); err != nil {
			return err
		}
		body, at = body[n:], at+int64(n)
	}
	return nil
}

var errItem = errors.New("raftlog: an item of a record has no meaning")

func (l *Log) applyItem(s *segment, at uint32, it recordItem) error {
	c := &l.contents
	switch it.kind {
	case kindNode:
		var shard, node uint64
		if !decodeWords(it.payload, &shard, &node) || shard != raftmsg.ShardID {
			return errItem
		}
		if node != l.nodeID {
			return fmt.Errorf("%w: %s belongs to node %016x, not to %016x",
				ErrDamaged, l.dir, node, l.nodeID)
		}
	case kindState:
		if !decodeWords(it.payload, &c.savedState.Term, &c.savedState.Vote, &c.savedState.Commit) {
			return errItem
		}
		c.state = c.savedState
	case kindEntry:
		h, _, ok := splitEntry(it.payload)
		if !ok {
			return errItem
		}
		return c.append(s, at, h)
	case kindBootstrap:
		c.encodedBootstrap = slices.Clone(it.payload)
	case kindSnapshot:
		snapshot, err := raftmsg.DecodeSnapshot(it.payload)
		if err != nil {
			return err
		}
		c.encodedSnapshot, c.snapshot = slices.Clone(it.payload), snapshot
		c.hasUnsavedSnapshot = false
	case kindRange:
		var first, last uint64
		if !decodeWords(it.payload, &first, &last) || first == 0 || first > last+1 {
			return errItem
		}
		c.setRange(first, last)
		c.hasUnsavedTrim = false
	default:
		return fmt.Errorf("%w: an item of kind %d", ErrNewer, it.kind)
	}
	return nil
}
