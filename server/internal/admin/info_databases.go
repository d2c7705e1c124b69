package admin

import (
	"fmt"

	"github.com/redoubt-db/redoubt/mvcc"
)

// DatabaseSize is the size of a database that has keys.
type DatabaseSize struct {
	mvcc.DatabaseSize
	ProtectedBytes int64 // the part of Bytes that maxmemory-policy and evict-databases do not let go
}

// DatabaseSizes returns the sizes in this node's group, in the order of the databases.
func (nd *Node) DatabaseSizes() (list []DatabaseSize) {
	var sizes []mvcc.DatabaseSize
	if nd.Machine.RLock() {
		sizes = nd.Machine.Space().Store.DatabaseSizes()
	}
	nd.Machine.RUnlock()
	for _, size := range sizes {
		protected := size.Bytes
		switch {
		case nd.Writer.MayEvict(size.Database, false):
			protected = 0
		case nd.Writer.MayEvict(size.Database, true):
			protected -= size.VolatileBytes
		}
		list = append(list, DatabaseSize{size, protected})
	}
	return list
}

// infoDatabases has other names than the section keyspace, whose lines programs find by "db".
func infoDatabases(nd *Node, w *infoWriter) {
	for _, size := range nd.DatabaseSizes() {
		fmt.Fprintf(w, "database_%d:keys=%d,bytes=%d,protected_bytes=%d\r\n", size.Database, size.Keys, size.Bytes, size.ProtectedBytes)
	}
}
