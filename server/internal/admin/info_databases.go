package admin

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/redoubt-db/redoubt/internal/health"
	"github.com/redoubt-db/redoubt/mvcc"
)

// DatabaseSize is the size of a database that has keys.
type DatabaseSize struct {
	mvcc.DatabaseSize
	ProtectedBytes int64 // the part of Bytes that cannot be evicted
}

// DatabaseSizes returns the sizes in this node's group, in the order of the databases.
func (nd *Node) DatabaseSizes() (list []DatabaseSize) {
	optionsOf := nd.Writer.EvictOptionsByDatabase()
	defer nd.Machine.RUnlock()
	if !nd.Machine.RLock() {
		return nil
	}
	space := nd.Machine.Space()
	for _, size := range space.Store.DatabaseSizes() {
		list = append(list, DatabaseSize{size, space.ProtectedBytes(optionsOf(size.Database), size)})
	}
	return list
}

// Databases returns, in order, the databases that have keys or a limit, or were used on this node.
func (nd *Node) Databases() []health.Database {
	byNumber := map[uint32]health.Database{}
	update := func(db uint32, set func(*health.Database)) {
		d := byNumber[db]
		if set(&d); d != (health.Database{}) {
			d.Number = db
			byNumber[db] = d
		}
	}
	for _, size := range nd.DatabaseSizes() {
		update(size.Database, func(d *health.Database) {
			d.Keys, d.Bytes, d.ProtectedBytes = size.Keys, size.Bytes, size.ProtectedBytes
		})
	}
	for _, limit := range nd.Conf.View().DatabaseLimits() {
		update(limit.Database, func(d *health.Database) { d.LimitBytes = limit.Bytes })
	}
	for db, counts := range nd.Machine.Lookups.All() {
		update(db, func(d *health.Database) { d.Hits, d.Misses = int64(counts.Hits.Load()), int64(counts.Misses.Load()) })
	}
	for db, counts := range nd.Machine.Activity.All() {
		update(db, func(d *health.Database) {
			d.Commands, d.Evictions, d.RefusedWrites = counts.Commands.Load(), counts.Evictions.Load(), counts.RefusedWrites.Load()
		})
	}
	return slices.SortedFunc(maps.Values(byNumber), func(a, b health.Database) int { return cmp.Compare(a.Number, b.Number) })
}

func (nd *Node) resetDatabaseActivity() {
	for _, counts := range nd.Machine.Activity.All() {
		counts.Commands.Store(0)
		counts.Evictions.Store(0)
		counts.RefusedWrites.Store(0)
	}
}

// showsDatabase reports whether the client's user has access to a database.
func (w *infoWriter) showsDatabase(db uint32) bool {
	return w.client.Rights == nil || w.client.Rights.HasDatabase(db)
}

// infoDatabases has other names than the section keyspace, whose lines programs find by "db".
func infoDatabases(nd *Node, w *infoWriter) {
	for _, d := range nd.Databases() {
		if !w.showsDatabase(d.Number) {
			continue
		}
		fmt.Fprintf(w, health.DatabaseFormat+"\r\n", d.Number, d.Keys, d.Bytes, d.ProtectedBytes, d.LimitBytes, d.Commands, d.Hits,
			d.Misses, d.Evictions, d.RefusedWrites)
	}
}
