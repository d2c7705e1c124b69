package keyspace

import (
	"bytes"

	"github.com/redoubt-db/redoubt/mvcc"
)

// orphanedKeys holds keys whose lease does not exist. Leases have no history, so a backup as of an
// earlier revision may have such keys: their lease was revoked after that revision.
//
//	SET k v LEASE 7          4
//	LEASE REVOKE 7           5     backup --revision 4 has k, and no lease 7
//	LEASE GRANT 9000 ID 7          would make k visible again
//
// Such keys are hidden, and the leader deletes them. Code that applies the log must not read this
// map, because a node that opened the state later may know fewer of them.
type orphanedKeys map[mvcc.KeyspaceID]map[mvcc.KeyHandle]struct{}

// addIfOrphaned adds a key if its lease does not exist.
func (k orphanedKeys) addIfOrphaned(s *Space, ks mvcc.KeyspaceID, ref mvcc.KeyHandle, a mvcc.KeyAttrs) {
	if a.LeaseID == 0 || s.Leases.Lookup(a.LeaseID) != nil {
		return
	}
	if k[ks] == nil {
		k[ks] = map[mvcc.KeyHandle]struct{}{}
	}
	k[ks][ref] = struct{}{}
}

// remove removes a key that is not attached to its lease any more.
func (k orphanedKeys) remove(ks mvcc.KeyspaceID, ref mvcc.KeyHandle) { delete(k[ks], ref) }

// keys returns copies of at most max such keys of a keyspace. The lease of some may have been
// granted again.
func (k orphanedKeys) keys(s *Space, ks mvcc.KeyspaceID, max int) (list [][]byte) {
	for ref := range k[ks] {
		if _, it, ok := s.Store.ByRef(ref); ok && len(list) < max && s.Leases.Lookup(it.LeaseID) == nil {
			list = append(list, bytes.Clone(it.Key))
		}
	}
	return list
}
