// Package keyspace is Redis' data model without its syntax: databases, keys, types, time to live and leases, built on mvcc and lease. A Tx
// writes and a View reads. Neither knows RESP or a clock.
package keyspace

import (
	"errors"
	"sync"
	"sync/atomic"

	"github.com/redoubt-db/redoubt/keyspace/internal/origins"
	"github.com/redoubt-db/redoubt/lease"
	"github.com/redoubt-db/redoubt/mvcc"
	"github.com/redoubt-db/redoubt/shards/slot"
)

// Errors of operations on keys. command gives them Redis' texts.
var (
	// ErrWrongType means that the key holds another data type.
	ErrWrongType = errors.New("keyspace: wrong type")
	// ErrNoKey means that the key does not exist.
	ErrNoKey = errors.New("keyspace: no such key")
	// ErrNoLease means that the lease does not exist.
	ErrNoLease = errors.New("keyspace: no such lease")
	// ErrLeaseExists means that the lease id is taken.
	ErrLeaseExists = errors.New("keyspace: lease exists")
)

// databasesDefault is the number of databases unless the cluster's directive sets another.
const databasesDefault = 16

// Space joins the store with the deadlines of its keys. The applier owns it. Readers use a View under the store's read lock.
type Space struct {
	Store     *mvcc.Store
	Leases    *lease.Table // shared leases, and the attached keys by keyspace
	Databases uint32       // number of databases, the same on every replica; changes only under the store's lock

	Expired uint64 // keys deleted at their deadlines since Open, for INFO; under the store's lock
	Dropped uint64 // collections deleted, likewise. Compaction frees their elements later
	Evicted uint64 // and those evicted for maxmemory

	dumpers sync.Pool // of *rdb.Dumper

	Uses *Uses // of keys, as this node counts them; nil means Redis' defaults

	due    deadlines
	lost   leaseless
	fields fieldDeadlines
	tx     Tx     // reused: one request is applied at a time
	budget Budget // of tx
	entry  []byte // buffer for an entry of a stream, for the same reason

	semantics Semantics         // in force, the same on every replica; changes only under the store's lock
	config    map[string]string // directives of the whole cluster
	limits    compactLimits     // the directives among them that limit compact forms
	bounds    bounds            // and those that limit requests
	etcd      etcdFacts         // and those about etcd's clients
	texts     texts             // scripts and libraries of functions
	users     users

	scriptLimits ScriptLimits
	micros       int64 // the time that a script got last

	classes Class // of the cluster's notify-keyspace-events
	hearing bool  // this node has subscribers; under the store's lock
	news    news

	slots      *slot.Table // nil if the group is alone; changes only under the store's lock
	foreign    *slot.Set   // slots.Foreign()
	relayed    []string    // see Tx.Relay
	relayBytes int
	wasShard   atomic.Bool // the group is a shard, or has been one

	origins *origins.Log // of revisions

	kept keptSet

	ahead   mvcc.Prefetcher
	scratch []byte        // buffer for building values before they are stored
	pending PendingEditor // the editor of all requests: one is applied at a time

	locks []databaseLock // change only under the store's lock

	fork *Fork // nil for the real keys
}

// Open rebuilds the deadlines from the store, with one walk over the keys. The newest semantics are in force until PutInForce is called.
func Open(store *mvcc.Store) *Space {
	s := &Space{Store: store, Leases: lease.NewTable(), Databases: databasesDefault, semantics: SemanticsNewest, due: newDeadlines(), lost: leaseless{}, fields: newFieldDeadlines(), limits: defaultLimits(), bounds: boundsOf(nil), scriptLimits: defaultScriptLimits()}
	s.loadConfig()
	s.loadTexts()
	s.loadUsers()
	s.loadMicros()
	s.loadLocks()
	s.loadOrigins()
	s.loadLeases()
	s.loadDeadlines()
	return s
}

// NextDeadline returns the earliest deadline in milliseconds of log time, be it a private one of a key or field, or that of a shared lease.
func (s *Space) NextDeadline() (deadline int64, ok bool) {
	deadline, ok = s.due.next()
	if field, some := s.fields.next(); some && (!ok || field < deadline) {
		deadline, ok = field, true
	}
	if shared, some := s.Leases.Next(); some && (!ok || shared < deadline) {
		return shared, true
	}
	return deadline, ok
}

// Volatile returns the number of keys with a private deadline.
func (s *Space) Volatile() int {
	n := 0
	for _, q := range s.due.queues {
		n += q.Len()
	}
	return n
}

// track updates a key's deadline and its attachment to a lease after a change.
func (s *Space) track(c *mvcc.Change) {
	s.followFields(c)
	if c.Kind != mvcc.ChangePut && c.Kind != mvcc.ChangeDelete {
		return
	}
	if c.Existed {
		s.unhang(c.Keyspace, c.Ref, c.Old)
	}
	if c.Kind == mvcc.ChangePut {
		s.hang(c.Keyspace, c.Ref, c.New)
	}
}

// untrack undoes track.
func (s *Space) untrack(c *mvcc.Change) {
	if c.Kind != mvcc.ChangePut && c.Kind != mvcc.ChangeDelete {
		return
	}
	if c.Kind == mvcc.ChangePut {
		s.unhang(c.Keyspace, c.Ref, c.New)
	}
	if c.Existed {
		s.hang(c.Keyspace, c.Ref, c.Old)
	}
}

func (s *Space) hang(ks mvcc.Keyspace, ref mvcc.Ref, a mvcc.Attr) {
	switch {
	case a.Lease != 0:
		s.Leases.Attach(a.Lease, uint32(ks), uint32(ref))
	case a.Deadline != 0:
		s.due.add(ks, a.Deadline, ref)
	}
}

func (s *Space) unhang(ks mvcc.Keyspace, ref mvcc.Ref, a mvcc.Attr) {
	switch {
	case a.Lease != 0:
		s.Leases.Detach(a.Lease, uint32(ks), uint32(ref))
		s.lost.forget(ks, ref)
	case a.Deadline != 0:
		s.due.remove(ks, a.Deadline, ref)
	}
}

// dropUnbound drops the deadlines in keyspaces to which no database is bound any more, all at once. No client sees their keys, and compaction
// frees them.
func (s *Space) dropUnbound() {
	bound := map[mvcc.Keyspace]bool{}
	for _, b := range s.Store.View().Expiring() {
		bound[b.Keyspace] = true
	}
	for ks := range s.due.queues {
		if !bound[ks] {
			delete(s.due.queues, ks)
		}
	}
	for ks := range s.fields.queues {
		if !bound[ks] {
			s.fields.drop(ks)
		}
	}
	for _, group := range s.Leases.Groups() {
		if !bound[mvcc.Keyspace(group)] {
			s.Leases.Drop(group)
		}
	}
}

// ended reports whether an item is past its own deadline, or has a lease that does not exist any more.
func (s *Space) ended(a mvcc.Attr, now int64) bool {
	if a.Lease != 0 {
		return s.Leases.Lookup(a.Lease) == nil
	}
	return a.Deadline != 0 && a.Deadline <= now
}

// deadline returns when an item ends: its own deadline or that of its lease; 0 means never. If the lease is gone, its keys are about to be
// deleted in the same revision, so they end at once.
func (s *Space) deadline(a mvcc.Attr) int64 {
	if a.Lease == 0 {
		return a.Deadline
	}
	if l := s.Leases.Lookup(a.Lease); l != nil {
		return l.Deadline
	}
	return 1
}
