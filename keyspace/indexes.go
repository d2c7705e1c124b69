package keyspace

import (
	"bytes"
	"cmp"
	"errors"
	"slices"
	"strings"

	"github.com/redoubt-db/redoubt/mvcc"
)

// The definitions of search indexes and their aliases are part of the replicated state. Like
// libraries of functions they have no history. Each is a metadata row, named "search:" and its
// IndexRow.Name.
const (
	searchRow = "search:"

	indexPrefix = "index:"
	aliasPrefix = "alias:"

	indexNameMax   = 1 << 10  // bytes
	indexRowsMax   = 10_000   // indexes and aliases together
	indexesSizeMax = 16 << 20 // bytes of all their names and values
)

// Errors of definitions.
var (
	ErrIndexName   = errors.New("keyspace: the name of an index or alias is too long")
	ErrIndexesFull = errors.New("keyspace: there is no space for another index or alias")
)

// IndexRow is the definition of an index, or an alias with the name of its index. Replica groups
// exchange rows, so their form must never change.
type IndexRow struct{ Name, Value string }

// Indexes are all rows, sorted by name. A change makes a new list, so callers may keep one.
type Indexes []IndexRow

// Indexes returns the current definitions, also in a historical view.
func (v *View) Indexes() Indexes { return v.space.indexes }

// Indexes is View.Indexes.
func (tx *Tx) Indexes() Indexes { return tx.space.indexes }

// HadIndexes reports whether there has been an index since the state was opened. It needs no lock.
func (s *Space) HadIndexes() bool { return s.hadIndexes.Load() }

func (list Indexes) find(row string) (at int, ok bool) {
	return slices.BinarySearchFunc(list, row, func(r IndexRow, name string) int { return cmp.Compare(r.Name, name) })
}

func (list Indexes) value(row string) (string, bool) {
	if at, ok := list.find(row); ok {
		return list[at].Value, true
	}
	return "", false
}

// Definition returns the definition of an index.
func (list Indexes) Definition(name string) (string, bool) { return list.value(indexPrefix + name) }

// Alias returns the name of the index for which an alias stands.
func (list Indexes) Alias(name string) (string, bool) { return list.value(aliasPrefix + name) }

// Names returns the names of the indexes in order.
func (list Indexes) Names() (names []string) {
	for _, r := range list {
		if name, ok := strings.CutPrefix(r.Name, indexPrefix); ok {
			names = append(names, name)
		}
	}
	return names
}

// Aliases returns the aliases of an index in order.
func (list Indexes) Aliases(index string) (names []string) {
	for _, r := range list {
		if name, ok := strings.CutPrefix(r.Name, aliasPrefix); ok && r.Value == index {
			names = append(names, name)
		}
	}
	return names
}

// PutIndex adds or replaces the definition of an index.
func (tx *Tx) PutIndex(name, definition string) error {
	return tx.PutIndexRow(IndexRow{indexPrefix + name, definition})
}

// PutAlias makes an alias stand for an index.
func (tx *Tx) PutAlias(alias, index string) error {
	return tx.PutIndexRow(IndexRow{aliasPrefix + alias, index})
}

// PutIndexRow adds or replaces a row. The errors are ErrIndexName and ErrIndexesFull.
func (tx *Tx) PutIndexRow(r IndexRow) error {
	if len(r.Name) > len(indexPrefix)+indexNameMax {
		return ErrIndexName
	}
	old := tx.space.indexes
	at, exists := old.find(r.Name)
	rest := old[at:]
	if exists {
		rest = rest[1:]
	}
	list, size := slices.Concat(old[:at], Indexes{r}, rest), 0
	for _, r := range list {
		size += len(r.Name) + len(r.Value)
	}
	if len(list) > indexRowsMax || size > indexesSizeMax {
		return ErrIndexesFull
	}
	tx.setIndexes(list)
	tx.storeTx.PutMeta(searchRow+r.Name, []byte(r.Value))
	return nil
}

// DropIndex removes an index with its aliases.
func (tx *Tx) DropIndex(name string) {
	tx.dropIndexRows(func(r IndexRow) bool {
		return r.Name == indexPrefix+name || r.Value == name && strings.HasPrefix(r.Name, aliasPrefix)
	})
}

// DropAlias removes an alias.
func (tx *Tx) DropAlias(name string) {
	tx.dropIndexRows(func(r IndexRow) bool { return r.Name == aliasPrefix+name })
}

// DropAllIndexes removes all indexes and aliases, unless they are a copy of the first shard's.
func (tx *Tx) DropAllIndexes() {
	if tx.OwnsIndexes() {
		tx.dropIndexRows(func(IndexRow) bool { return true })
	}
}

func (tx *Tx) dropIndexRows(drop func(IndexRow) bool) {
	old := tx.space.indexes
	if len(old) == 0 {
		return
	}
	tx.setIndexes(slices.DeleteFunc(slices.Clone(old), drop))
	for _, r := range old {
		if drop(r) {
			tx.storeTx.DeleteMeta(searchRow + r.Name)
		}
	}
}

// setIndexes replaces the list. Rollback can undo it.
func (tx *Tx) setIndexes(list Indexes) {
	s, old := tx.space, tx.space.indexes
	if s.scratch != nil { // the result of a background request has only keys
		panic(mvcc.ErrNeedsRealStore)
	}
	tx.stepMeter.chargeWalk(len(old))
	s.hadIndexes.Store(true)
	s.indexes, tx.undoFuncs = list, append(tx.undoFuncs, func() { s.indexes = old })
}

func (s *Space) loadIndexes() {
	for _, row := range s.Store.Metas(searchRow) {
		s.indexes = append(s.indexes, IndexRow{row[len(searchRow):], string(s.Store.Meta(row))})
		s.hadIndexes.Store(true)
	}
}

// DeleteDocuments deletes the keys of a type that start with a prefix, and publishes an event for
// each. It takes them in batches, so its memory does not grow with their number.
func (tx *Tx) DeleteDocuments(t mvcc.Type, prefix []byte) {
	view := tx.View()
	view.grantKeyScan()
	var names []byte // of one batch: see appendLoggedKey
	for from := prefix; from != nil; {
		start, passed := from, 0
		from, names = nil, names[:0]
		tx.storeTx.View().Ascend(tx.keyspace, start, func(it mvcc.Item) bool {
			if tx.stepMeter.chargeWalk(1); !hasPrefix(it.Key, prefix) {
				return false
			}
			if it.Type == t && tx.Slots().ServesKey(tx.db, it.Key) {
				names = appendLoggedKey(names, it.Key)
			}
			passed++
			if passed == documentsPerBatch {
				from = append(bytes.Clone(it.Key), 0) // the first possible key after this one
			}
			return from == nil
		})
		keys, _ := loggedKeys(names, documentsPerBatch)
		for _, key := range keys {
			if tx.Delete(key) {
				tx.Notify(ClassGeneric, "del", key)
			}
		}
	}
}
