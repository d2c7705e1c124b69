package mvcc

import (
	"fmt"
	"testing"
)

// fillSets writes small sets to the databases in turn, so that each chunk has records of several
// keys whose names are far apart.
func fillSets(t *testing.T, s *Store, keys int, databases ...uint32) {
	apply(t, s, func(tx *Tx) {
		for i := range keys {
			ks := tx.Keyspace(databases[i%len(databases)])
			it := tx.Make(ks, fmt.Append(nil, i%7, ":", i), KeyAttrs{Type: Set})
			for j := range 20 {
				tx.PutElement(it.KeyHandle, Element{Name: fmt.Append(nil, j)})
			}
		}
	})
}

// flushInSteps flushes database 0, and frees its keys as a leader does. It returns the number of
// steps, and the largest number of records that cleaning had rewritten at any time.
func flushInSteps(t *testing.T, s *Store) (steps, rewritten int) {
	rev := apply(t, s, func(tx *Tx) { tx.Flush(0) })
	apply(t, s, func(tx *Tx) { tx.Compact(rev) })
	for ; s.Garbage() > 0; steps++ {
		apply(t, s, func(tx *Tx) { tx.CompactStepByCost(100) })
		rows := 0
		scanRows(t, s, 'r', func(Revision, []byte) { rows++ })
		rewritten = max(rewritten, rows)
	}
	return steps, rewritten
}

func TestFlushRewritesNoRecordAndTakesFewSteps(t *testing.T) {
	s, _ := openChunked(t, chunkRecords, 1)
	defer s.Close()
	s.o.deadRecordsMin = 1
	fillSets(t, s, 1000, 0)
	if steps, rewritten := flushInSteps(t, s); steps > 35 || rewritten > 0 || s.chunks.recordCount != 1 {
		t.Errorf("%d steps have rewritten %d records and left %d, want at most 35, none and 1", steps, rewritten, s.chunks.recordCount)
	}
}

func TestFlushReturnsTheSpaceOfSharedChunks(t *testing.T) {
	s, _ := openChunked(t, chunkRecords, 1)
	defer s.Close()
	s.o.deadRecordsMin = 1
	fillSets(t, s, 300, 0, 0, 1)
	flushInSteps(t, s)
	if s.chunks.needsCleaning(&s.o, false) {
		t.Errorf("%d of %d records in chunks are dead", s.chunks.deadRecordCount, s.chunks.recordCount)
	}
}
