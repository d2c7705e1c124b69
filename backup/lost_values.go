package backup

import (
	"errors"
	"fmt"
	"math"
	"path/filepath"
	"slices"

	"github.com/redoubt-db/redoubt/conf"
	"github.com/redoubt-db/redoubt/internal/datadir"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/mvcc"
	"github.com/redoubt-db/redoubt/sm"
)

// loggedKeysMax is how many of the evictable keys that a recovery drops are named in its log.
const loggedKeysMax = 100

// dropLostValues deletes the keys of a cache whose values were only in a damaged part of the log.
func (t Tool) dropLostValues(store *mvcc.Store) (keys, values int, err error) {
	lost, isEvictable, err := t.droppableValues(store)
	if err != nil || len(lost.Rows) == 0 {
		return 0, 0, err
	}
	for i, k := range lost.Keys {
		if i < loggedKeysMax || !isEvictable(k) {
			t.Log.Warn("Dropping a key whose value is damaged", "db", k.Database, "key", fmt.Sprintf("%.100s", k.Key))
		}
	}
	return len(lost.Keys), len(lost.Rows), store.DropLostValues(lost)
}

// droppableValues finds the lost values. Applications expect that an evictable key may go. Any
// other needs the operator's consent.
func (t Tool) droppableValues(store *mvcc.Store) (lost mvcc.LostValues, isEvictable func(mvcc.LostKey) bool, err error) {
	if lost, err = store.FindLostValues(); err != nil || len(lost.Rows) == 0 {
		return lost, nil, err
	}
	if isEvictable, err = evictionRule(store); err != nil {
		return lost, nil, err
	}
	for _, k := range lost.Keys {
		if !t.DropDamagedKeys && !isEvictable(k) {
			return lost, nil, fmt.Errorf("a value of this cache cannot be recovered, and its key %.100q in database %d may not be "+
				"evicted; use another member or a backup, or add --drop-damaged-keys", k.Key, k.Database)
		}
	}
	return lost, isEvictable, nil
}

// endLogBefore returns to the state before an entry that has failed to read a lost value. Applying
// the rest without that key could give results that no client has seen, such as half of a page.
func (t Tool) endLogBefore(index uint64, m *sm.Machine, dir string) error {
	if !t.DropDamagedKeys && !evictsAnyKey(m.Space().Store) {
		return fmt.Errorf("entry %d reads a damaged value; leave it out with --skip-entry %[1]d, or add --drop-damaged-keys to give up "+
			"all writes from there on", index)
	}
	if err := errors.Join(m.Sync(), m.Close()); err != nil {
		return err
	}
	_, err := m.Open(filepath.Join(dir, datadir.Data))
	return err
}

// evictsAnyKey reports whether the group's directives protect no key from eviction.
func evictsAnyKey(store *mvcc.Store) bool {
	isEvictable, err := evictionRule(store)
	return err == nil && isEvictable(mvcc.LostKey{DatabaseBinding: mvcc.DatabaseBinding{Database: math.MaxUint32}})
}

// evictionRule returns whether the group's directives allow the eviction of a key.
func evictionRule(store *mvcc.Store) (func(mvcc.LostKey) bool, error) {
	var args []string
	for _, name := range []string{"maxmemory-policy", "evict-databases", "databases", "database-maxmemory"} {
		if value := keyspace.StoredDirective(store, name); value != "" {
			args = append(args, "--"+name, value)
		}
	}
	set, _, err := conf.Load(args, nil)
	if err != nil {
		return nil, err
	}
	policy, databases := set.String("maxmemory-policy"), set.View().EvictDatabases()
	hasLimit := slices.ContainsFunc([]string{"maxmemory", "max-data-size"}, func(name string) bool {
		value := keyspace.StoredDirective(store, name)
		return value != "" && value != "0"
	})
	limits := set.View().DatabaseLimits()
	return func(k mvcc.LostKey) bool {
		isLimited := hasLimit || slices.ContainsFunc(limits, func(l conf.DatabaseLimit) bool { return l.Database == k.Database })
		return isLimited && policy != "noeviction" && (len(databases) == 0 || slices.Contains(databases, k.Database)) &&
			(!keyspace.ParsePolicy(policy).Volatile() || k.LeaseID == 0 && k.DeadlineMillis != 0)
	}, nil
}
