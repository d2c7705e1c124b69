package sm

import (
	"encoding/binary"
	"fmt"
	"maps"
	"slices"
)

// Receipt records which batches of a node were applied: all up to Number of this incarnation. No
// batch of an older incarnation can be applied any more.
//
//	batches 7 and 8 are proposed, 7 is lost, 8 is committed  (inc 3, 6): 8 is refused
//	7 and 8 are proposed again                               (3, 7), (3, 8)
//	8 arrives again, from an earlier proposal                (3, 8): a duplicate
//	the node restarts and requests an incarnation            (4, 0): other batches of 3 are stale
type Receipt struct {
	Incarnation uint64
	Number      uint64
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
func (r Receipt) check(incarnation, number uint64) batchDecision {
	switch {
	case incarnation != r.Incarnation || incarnation == 0:
		return batchStale
	case number <= r.Number:
		return batchDuplicate
	case number > r.Number+1:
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
	logTime  int64
	receipts map[uint64]Receipt
	nodes    []uint64 // keys of receipts, ascending
}

func (s *machineState) set(node uint64, r Receipt) {
	if _, ok := s.receipts[node]; !ok {
		i, _ := slices.BinarySearch(s.nodes, node)
		s.nodes = slices.Insert(s.nodes, i, node)
	}
	s.receipts[node] = r
}

func (s *machineState) append(dst []byte) []byte {
	dst = append(dst, stateFormat)
	dst = binary.AppendVarint(dst, s.logTime)
	dst = binary.AppendUvarint(dst, uint64(len(s.nodes)))
	for _, node := range s.nodes {
		r := s.receipts[node]
		dst = binary.AppendUvarint(dst, node)
		dst = binary.AppendUvarint(dst, r.Incarnation)
		dst = binary.AppendUvarint(dst, r.Number)
	}
	return dst
}

// decodeState is the reverse of append. A new store has no row.
func decodeState(row []byte) (machineState, error) {
	s := machineState{receipts: map[uint64]Receipt{}}
	if row == nil {
		return s, nil
	}
	d := decoder{b: row}
	if format := d.byte(); format != stateFormat {
		return s, fmt.Errorf("sm: state of format %d, where %d is known: %w", format, stateFormat, ErrNewer)
	}
	s.logTime = d.varint()
	for n := d.count(3); n > 0; n-- {
		node := d.uvarint()
		s.receipts[node] = Receipt{Incarnation: d.uvarint(), Number: d.uvarint()}
	}
	if d.bad || d.remaining() > 0 {
		return s, fmt.Errorf("sm: damaged state: % x", row)
	}
	s.nodes = slices.Sorted(maps.Keys(s.receipts))
	return s, nil
}
