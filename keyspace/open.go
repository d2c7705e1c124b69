package keyspace

import (
	"encoding/binary"
	"fmt"

	"github.com/redoubt-db/redoubt/mvcc"
)

// A lease row is its format, time to live and deadline.
const (
	leaseRowFormat = 1
	leaseRowMax    = 1 + 2*binary.MaxVarintLen64
)

func appendLeaseRow(dst []byte, ttl, deadline int64) []byte {
	dst = append(dst, leaseRowFormat)
	dst = binary.AppendVarint(dst, ttl)
	return binary.AppendVarint(dst, deadline)
}

func decodeLeaseRow(row []byte) (ttl, deadline int64, err error) {
	if len(row) == 0 || row[0] != leaseRowFormat {
		return 0, 0, fmt.Errorf("keyspace: lease row of unknown format: % x", row)
	}
	row = row[1:]
	ttl, n := binary.Varint(row)
	if n <= 0 {
		return 0, 0, fmt.Errorf("keyspace: damaged lease row: % x", row)
	}
	deadline, m := binary.Varint(row[n:])
	if m <= 0 || n+m != len(row) {
		return 0, 0, fmt.Errorf("keyspace: damaged lease row: % x", row)
	}
	return ttl, deadline, nil
}

func (s *Space) loadLeases() {
	s.Store.Leases(func(id uint64, row []byte) bool {
		ttl, deadline, err := decodeLeaseRow(row)
		if err != nil {
			panic(fmt.Sprintf("%v (lease %d)", err, id))
		}
		s.Leases.Put(id, ttl, deadline)
		return true
	})
}

// indexDeadlines registers the deadline or lease of an existing key, and those of its fields.
func (s *Space) indexDeadlines(ks mvcc.KeyspaceID, ref mvcc.KeyHandle, a mvcc.KeyAttrs) {
	s.registerExpiry(ks, ref, a)
	s.orphanedLeaseKeys.addIfOrphaned(s, ks, ref, a)
	if a.Type.HasElementDeadlines() {
		s.fieldDeadlines.refresh(s.Store, ks, ref)
	}
}
