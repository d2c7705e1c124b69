package keyspace

import (
	"encoding/binary"

	"github.com/redoubt-db/redoubt/mvcc"
)

// A node saves its access statistics outside the store, and merges them into the keys that it has
// after a restart. The record of a key is
//
//	keyspace(4) hash of the name(5) second of the last access(3) LFU counter(1)     big endian
const (
	accessRecordBytes = keyIDBytes + 4

	// AccessBatchBytes is the size of the records that may be handled under one acquisition of the
	// store's lock.
	AccessBatchBytes = readsPerLock * accessRecordBytes
)

// AppendAccessRecords appends a batch of records for the keys after a cursor. It returns the next
// cursor. The first and the last cursor are 0. It needs the store's read lock.
func (s *Space) AppendAccessRecords(dst []byte, cursor mvcc.KeyHandle, now int64) ([]byte, mvcc.KeyHandle) {
	for range readsPerLock {
		if cursor = s.Store.NextKey(cursor); cursor == 0 {
			break
		}
		ks, hash, _ := s.Store.NameHash(cursor)
		dst = binary.BigEndian.AppendUint32(appendKeyID(dst, ks, hash), s.accessInfoOf(cursor, now).encode())
	}
	return dst, cursor
}

// MergeAccessRecords gives each key the later time and the higher counter of its own and of its
// record. It ignores unknown keys and an incomplete last record. It needs the store's read lock.
func (s *Space) MergeAccessRecords(records []byte, now int64) {
	var prefetcher mvcc.Prefetcher
	for i := 0; len(records) >= accessRecordBytes; i, records = i+1, records[accessRecordBytes:] {
		if i%mvcc.PrefetchMax == 0 {
			s.prefetchAccessRecords(&prefetcher, records)
		}
		s.eachWithKeyID(records, func(ref mvcc.KeyHandle) {
			u := s.decodeAccessInfo(binary.BigEndian.Uint32(records[keyIDBytes:]), now)
			if s.Store.Accessed(ref) != 0 {
				own := s.accessInfoOf(ref, now)
				u = keyAccessInfo{max(u.lastAccessMillis, own.lastAccessMillis), max(u.lfuCounter, own.lfuCounter)}
			}
			s.storeAccessInfo(ref, u)
		})
	}
}

func (s *Space) prefetchAccessRecords(p *mvcc.Prefetcher, records []byte) {
	var ks mvcc.KeyspaceID
	var hashes [mvcc.PrefetchMax]uint64
	n := min(len(records)/accessRecordBytes, len(hashes))
	for i := range n {
		ks, hashes[i] = decodeKeyID(records[i*accessRecordBytes:])
	}
	s.Store.View().PrefetchHashes(p, ks, hashes[:n])
}
