package keyspace

import (
	"errors"
	"strconv"
	"strings"

	"github.com/redoubt-db/redoubt/mvcc"
)

// The group keeps these facts about etcd's clients among its directives.
const (
	etcdDatabase  = "etcd-database"
	etcdFloor     = "etcd-floor"   // the revision to which they have compacted
	etcdURLPrefix = "member-etcd/" // with the id of a member: its URL for them, or nothing
)

// etcdFacts are those facts, parsed.
type etcdFacts struct {
	database uint32
	floor    uint64
	urls     map[uint64]string // never changed, only replaced
}

func etcdFactsOf(config map[string]string) etcdFacts {
	database, _ := strconv.ParseUint(config[etcdDatabase], 10, 31) // 0 if it is not set
	floor, _ := strconv.ParseUint(config[etcdFloor], 10, 64)
	f := etcdFacts{uint32(database), floor, map[uint64]string{}}
	for name, url := range config {
		id, ok := strings.CutPrefix(name, etcdURLPrefix)
		if node, err := strconv.ParseUint(id, 10, 64); ok && err == nil && url != "" {
			f.urls[node] = url
		}
	}
	return f
}

// EtcdURLOf returns the name with which Configure sets the URL at which a member serves etcd's clients. An empty value means that it serves none.
func EtcdURLOf(node uint64) string { return etcdURLPrefix + strconv.FormatUint(node, 10) }

// EtcdURLs returns those URLs by member. It needs the store's read lock. The caller may keep the map, and must not change it.
func (s *Space) EtcdURLs() map[uint64]string { return s.etcd.urls }

// EtcdFloor returns the revision to which etcd's clients have compacted. The store may have more history, or less. It needs the store's read lock.
func (s *Space) EtcdFloor() uint64 { return s.etcd.floor }

// spares reports whether a policy must leave a database alone, since etcd's clients expect their keys to stay. Those keys have no deadlines of
// their own, so the volatile policies never take them.
func (s *Space) spares(p Policy, db uint32) bool {
	return len(s.etcd.urls) > 0 && db == s.etcd.database && !p.Volatile()
}

// RaiseEtcdFloor compacts for etcd's clients alone. The errors are mvcc's ErrCompacted and ErrFuture.
func (tx *Tx) RaiseEtcdFloor(rev uint64) error {
	switch floor := tx.space.etcd.floor; {
	case rev <= floor && floor > 0:
		return mvcc.ErrCompacted
	case rev > tx.Reached():
		return mvcc.ErrFuture
	}
	tx.Configure(etcdFloor, strconv.FormatUint(rev, 10))
	return nil
}

// KeptForEtcd returns mvcc's ErrCompacted or ErrFuture unless etcd's clients could read a revision just before this request.
func (tx *Tx) KeptForEtcd(rev uint64) error {
	if rev > tx.mv.View().Revision() {
		return mvcc.ErrFuture
	}
	if _, err := tx.space.Store.At(rev); errors.Is(err, mvcc.ErrCompacted) || rev < tx.space.etcd.floor {
		return mvcc.ErrCompacted
	}
	return nil
}

// BeginEtcd gives a store without revisions its first one, since 0 means "none" to etcd's clients. It sets and deletes the empty key,
// which they cannot see. It also lowers a floor that is above the revision, as in a backup of the past.
func (tx *Tx) BeginEtcd() {
	if tx.space.etcd.floor > tx.Reached() {
		tx.Configure(etcdFloor, strconv.FormatUint(tx.Reached(), 10))
	}
	if tx.Reached() == 0 {
		tx.mv.Put(tx.ks, []byte{}, mvcc.Attr{Type: mvcc.String}, nil)
		tx.mv.Delete(tx.ks, []byte{})
	}
}
