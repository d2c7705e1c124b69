package backup

import (
	"fmt"
	"slices"

	"github.com/redoubt-db/redoubt/conf"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/mvcc"
)

// loggedKeysMax is how many of the evictable keys that a recovery drops are named in its log.
const loggedKeysMax = 100

// dropLostValues deletes the keys of a cache whose values were only in a damaged part of the log.
// Applications expect that of an evictable key. Any other needs the operator's consent.
func (t Tool) dropLostValues(store *mvcc.Store) (keys, values int, err error) {
	lost, err := store.FindLostValues()
	if err != nil || len(lost.Rows) == 0 {
		return 0, 0, err
	}
	isEvictable, err := evictionRule(store)
	if err != nil {
		return 0, 0, err
	}
	for _, k := range lost.Keys {
		if !t.DropDamagedKeys && !isEvictable(k) {
			return 0, 0, fmt.Errorf("a value of this cache cannot be recovered, and its key %.100q in database %d may not be evicted; "+
				"use another member or a backup, or add --drop-damaged-keys", k.Key, k.Database)
		}
	}
	for i, k := range lost.Keys {
		if i < loggedKeysMax || !isEvictable(k) {
			t.Log.Warn("Dropping a key whose value is damaged", "db", k.Database, "key", fmt.Sprintf("%.100s", k.Key))
		}
	}
	return len(lost.Keys), len(lost.Rows), store.DropLostValues(lost)
}

// evictionRule returns whether the group's directives allow the eviction of a key.
func evictionRule(store *mvcc.Store) (func(mvcc.LostKey) bool, error) {
	var args []string
	for _, name := range []string{"maxmemory-policy", "evict-databases"} {
		if value := keyspace.StoredDirective(store, name); value != "" {
			args = append(args, "--"+name, value)
		}
	}
	set, _, err := conf.Load(args, nil)
	if err != nil {
		return nil, err
	}
	policy, databases := set.String("maxmemory-policy"), set.View().EvictDatabases()
	return func(k mvcc.LostKey) bool {
		return policy != "noeviction" && (len(databases) == 0 || slices.Contains(databases, k.Database)) &&
			(!keyspace.ParsePolicy(policy).Volatile() || k.LeaseID == 0 && k.DeadlineMillis != 0)
	}, nil
}
