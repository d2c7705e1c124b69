package keyspace

import "slices"

// In a cluster, the definitions of indexes belong to the first shard, and the others have a copy.

// OwnsIndexes reports whether this group may change the definitions.
func (tx *Tx) OwnsIndexes() bool {
	t := tx.space.slotTable
	return t == nil || t.Self == t.First()
}

// ReplaceIndexes makes the definitions equal to a list from the first shard, whose limits it has
// passed there. It writes only the rows that differ.
func (tx *Tx) ReplaceIndexes(list Indexes) {
	old := tx.space.indexes
	if slices.Equal(old, list) {
		return
	}
	for _, r := range old {
		if _, stays := list.find(r.Name); !stays {
			tx.storeTx.DeleteMeta(searchRow + r.Name)
		}
	}
	for _, r := range list {
		if value, ok := old.value(r.Name); !ok || value != r.Value {
			tx.storeTx.PutMeta(searchRow+r.Name, []byte(r.Value))
		}
	}
	tx.setIndexes(list)
}

// indexesOf converts ClusterWideState.Indexes.
func indexesOf(pairs [][2][]byte) (list Indexes) {
	for _, pair := range pairs {
		list = append(list, IndexRow{string(pair[0]), string(pair[1])})
	}
	return list
}
