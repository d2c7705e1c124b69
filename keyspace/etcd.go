package keyspace

import (
	"errors"
	"strconv"
	"strings"

	"github.com/redoubt-db/redoubt/mvcc"
)

// The group stores the state of its etcd API among its directives.
const (
	etcdDatabase  = "etcd-database"
	etcdFloor     = "etcd-floor"   // the revision to which etcd clients have compacted
	etcdURLPrefix = "member-etcd/" // followed by a member ID: that member's URL for etcd clients, or empty
)

// etcdSettings holds the parsed values of those directives.
type etcdSettings struct {
	database     uint32
	compactedRev uint64
	urlsByMember map[uint64]string // never changed, only replaced
}

func parseEtcdState(config map[string]string) etcdSettings {
	database, _ := strconv.ParseUint(config[etcdDatabase], 10, 31) // 0 if it is not set
	floor, _ := strconv.ParseUint(config[etcdFloor], 10, 64)
	f := etcdSettings{uint32(database), floor, map[uint64]string{}}
	for name, url := range config {
		id, ok := strings.CutPrefix(name, etcdURLPrefix)
		if node, err := strconv.ParseUint(id, 10, 64); ok && err == nil && url != "" {
			f.urlsByMember[node] = url
		}
	}
	return f
}

// EtcdURLDirective returns the name under which Configure sets the URL at which a member serves
// etcd clients. An empty value means that it does not serve them.
func EtcdURLDirective(node uint64) string { return etcdURLPrefix + strconv.FormatUint(node, 10) }

// EtcdURLs returns those URLs by member. It needs the store's read lock. The caller may keep the
// map, and must not change it.
func (s *Space) EtcdURLs() map[uint64]string { return s.etcd.urlsByMember }

// EtcdFloor returns the revision to which etcd's clients have compacted. The store may have more
// history, or less. It needs the store's read lock.
func (s *Space) EtcdFloor() uint64 { return s.etcd.compactedRev }

// exemptFromEviction reports whether a policy must not evict from a database, because etcd clients
// expect their keys to stay. Those keys have no deadlines of their own, so the volatile policies
// never evict them anyway.
func (s *Space) exemptFromEviction(p EvictionPolicy, db uint32) bool {
	return len(s.etcd.urlsByMember) > 0 && db == s.etcd.database && !p.Volatile()
}

// RaiseEtcdFloor compacts the history for etcd clients only. The errors are mvcc.ErrCompacted and
// mvcc.ErrFuture.
func (tx *Tx) RaiseEtcdFloor(rev uint64) error {
	switch floor := tx.space.etcd.compactedRev; {
	case rev <= floor && floor > 0:
		return mvcc.ErrCompacted
	case rev > tx.LatestRevision():
		return mvcc.ErrFuture
	}
	tx.Configure(etcdFloor, strconv.FormatUint(rev, 10))
	return nil
}

// CheckEtcdRevision returns mvcc.ErrCompacted or mvcc.ErrFuture unless etcd clients could read rev
// just before this request.
func (tx *Tx) CheckEtcdRevision(rev uint64) error {
	if rev > tx.storeTx.View().Revision() {
		return mvcc.ErrFuture
	}
	if _, err := tx.space.Store.At(rev); errors.Is(err, mvcc.ErrCompacted) || rev < tx.space.etcd.compactedRev {
		return mvcc.ErrCompacted
	}
	return nil
}

// InitEtcd creates the first revision of an empty store, because revision 0 means "none" to etcd
// clients. It does so by setting and deleting the empty key, which they cannot see. It also lowers
// a floor that is above the current revision, as happens in a backup of an earlier revision.
func (tx *Tx) InitEtcd() {
	if tx.space.etcd.compactedRev > tx.LatestRevision() {
		tx.Configure(etcdFloor, strconv.FormatUint(tx.LatestRevision(), 10))
	}
	if tx.LatestRevision() == 0 {
		tx.storeTx.Put(tx.keyspace, []byte{}, mvcc.KeyAttrs{Type: mvcc.String}, nil)
		tx.storeTx.Delete(tx.keyspace, []byte{})
	}
}
