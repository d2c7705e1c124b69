package keyspace

import (
	"encoding/binary"

	"github.com/redoubt-db/redoubt/mvcc"
)

// FillLease adds a shared lease of ttl milliseconds to a new store. Its time starts to run when the
// group gets a leader: see ExtendLease.
func FillLease(f *mvcc.HistoryLoader, id uint64, ttl int64) error {
	if ttl <= 0 || ttl > LeaseTTLMax {
		return ErrLeaseTTL
	}
	return f.PutLease(id, appendLeaseRow(nil, ttl, ttl))
}

// FillUsers adds users to a new store.
func FillUsers(f *mvcc.HistoryLoader, users []User) {
	for _, u := range users {
		f.SetMeta(userRow+u.Name, append([]byte{usersFormat}, u.ACLLine...))
	}
	if len(users) > 0 {
		f.SetMeta(usersRow, binary.AppendUvarint([]byte{usersFormat}, 1))
	}
}
