package raftlog

import (
	"errors"
	"fmt"
	"slices"

	"github.com/lni/dragonboat/v4/raftio"
	pb "github.com/lni/dragonboat/v4/raftpb"
)

// apply updates memory with the items of a record at an offset of a segment. A start calls it for
// records that it reads, and a commit for the record that it wrote, so both have the same effect.
func (l *Log) apply(s *segment, offset int64, body []byte) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	s.endOffset = offset + recordSize(int64(len(body)))
	l.lastRecordSeq++
	var g *replicaLog
	at := offset + recordHeaderLen
	for len(body) > 0 {
		it, n, ok := nextItem(body)
		if !ok {
			return errItem
		}
		if it.kind == kindReplica {
			var id raftio.NodeInfo
			if !decodeWords(it.payload, &id.ShardID, &id.ReplicaID) {
				return errItem
			}
			if g = l.logsByReplica[id]; g == nil {
				g = &replicaLog{id: id, firstIndex: 1}
				l.logsByReplica[id] = g
			}
		} else if g == nil {
			return errItem
		} else if err := l.applyItem(g, s, uint32(at), it); err != nil {
			return err
		}
		body, at = body[n:], at+int64(n)
	}
	return nil
}

var errItem = errors.New("raftlog: an item of a record has no meaning")

func (l *Log) applyItem(g *replicaLog, s *segment, at uint32, it recordItem) error {
	switch it.kind {
	case kindState:
		var st pb.State
		if !decodeWords(it.payload, &st.Term, &st.Vote, &st.Commit) {
			return errItem
		}
		g.setSaved(st)
	case kindEntry:
		typ, index, ok := peekEntry(it.payload)
		if !ok {
			return errItem
		}
		return g.append(s, index, at, typ)
	case kindBootstrap:
		var b pb.Bootstrap
		if err := b.Unmarshal(it.payload); err != nil {
			return err
		}
		g.encodedBootstrap = slices.Clone(it.payload)
	case kindSnapshot:
		var ss pb.Snapshot
		if err := ss.Unmarshal(it.payload); err != nil {
			return err
		}
		g.encodedSnapshot, g.snapshotIndex = slices.Clone(it.payload), ss.Index
	case kindRange:
		var first, last uint64
		if !decodeWords(it.payload, &first, &last) || first == 0 || first > last+1 {
			return errItem
		}
		g.setRange(first, last)
		g.hasUnsavedTrim = false
	case kindGone:
		delete(l.logsByReplica, g.id)
	default:
		return fmt.Errorf("%w: an item of kind %d", ErrNewer, it.kind)
	}
	return nil
}
