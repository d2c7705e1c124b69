package sm

import (
	"encoding/binary"
	"fmt"
	"maps"
	"slices"
)

// LastAppliedBatch records which batches of a node were applied: all up to BatchNumber of this
// incarnation. No batch of an older incarnation can be applied any more.
//
//	batches 7 and 8 are proposed, 7 is lost, 8 is committed  (inc 3, 6): 8 is refused
//	7 and 8 are proposed again                               (3, 7), (3, 8)
//	8 arrives again, from an earlier proposal                (3, 8): a duplicate
//	the node restarts and requests an incarnation            (4, 0): other batches of 3 are stale
type LastAppliedBatch struct {
	Incarnation uint64
	BatchNumber uint64
}

// batchDecision says whether a batch is applied.
type batchDecision uint8

const (
	batchAccepted   batchDecision = iota + 1
	batchDuplicate                // applied before
	batchOutOfOrder               // an earlier batch is missing
	batchStale                    // its incarnation is not the newest
)

// check decides whether a batch is applied.
func (b LastAppliedBatch) check(incarnation, number uint64) batchDecision {
	switch {
	case incarnation != b.Incarnation || incarnation == 0:
		return batchStale
	case number <= b.BatchNumber:
		return batchDuplicate
	case number > b.BatchNumber+1:
		return batchOutOfOrder
	}
	return batchAccepted
}

// The Machine's own meta row is stateFormat, log time and the receipts by node. Numbers are
// varints, and the time is zigzag-encoded.
const (
	stateName   = "machine"
	stateFormat = 1
)

// machineState is the content of that row.
type machineState struct {
	logTimeMillis   int64
	lastBatchByNode map[uint64]LastAppliedBatch
	sortedNodeIDs   []uint64 // keys of lastBatchByNode, ascending
}

func (s *machineState) set(node uint64, r LastAppliedBatch) {
	if _, ok := s.lastBatchByNode[node]; !ok {
		i, _ := slices.BinarySearch(s.sortedNodeIDs, node)
		s.sortedNodeIDs = slices.Insert(s.sortedNodeIDs, i, node)
	}
	s.lastBatchByNode[node] = r
}

func (s *machineState) forget(node uint64) {
	delete(s.lastBatchByNode, node)
	s.sortedNodeIDs = slices.DeleteFunc(s.sortedNodeIDs, func(other uint64) bool { return other == node })
}

func (s *machineState) append(dst []byte) []byte {
	dst = append(dst, stateFormat)
	dst = binary.AppendVarint(dst, s.logTimeMillis)
	dst = binary.AppendUvarint(dst, uint64(len(s.sortedNodeIDs)))
	for _, node := range s.sortedNodeIDs {
		r := s.lastBatchByNode[node]
		dst = binary.AppendUvarint(dst, node)
		dst = binary.AppendUvarint(dst, r.Incarnation)
		dst = binary.AppendUvarint(dst, r.BatchNumber)
	}
	return dst
}

// decodeState is the reverse of append. A new store has no row.
func decodeState(row []byte) (machineState, error) {
	s := machineState{lastBatchByNode: map[uint64]LastAppliedBatch{}}
	if row == nil {
		return s, nil
	}
	d := decoder{b: row}
	if format := d.byte(); format != stateFormat {
		return s, fmt.Errorf("sm: state of format %d, where %d is known: %w", format, stateFormat, ErrNewer)
	}
	s.logTimeMillis = d.varint()
	for n := d.count(3); n > 0; n-- {
		node := d.uvarint()
		s.lastBatchByNode[node] = LastAppliedBatch{Incarnation: d.uvarint(), BatchNumber: d.uvarint()}
	}
	if d.malformed || d.remaining() > 0 {
		return s, fmt.Errorf("sm: damaged state: % x", row)
	}
	s.sortedNodeIDs = slices.Sorted(maps.Keys(s.lastBatchByNode))
	return s, nil
}
