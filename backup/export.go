package backup

import (
	"errors"
	"io"

	"github.com/redoubt-db/redoubt/keyspace"
)

// Export writes the keys of a directory that Restore has created to w, as an RDB file. It leaves
// out those of which includes is false, and keeps those that have expired.
func (t Tool) Export(dir string, includes func(db uint32, key []byte) bool, w io.Writer) error {
	node, err := t.open(dir, 0)
	if err != nil {
		return err
	}
	o := keyspace.ExportOptions{
		WithFieldDeadlines: true, Includes: includes, InWriteOrder: true, SkipsUselessCompression: true, IsExact: true,
		AuxFields: func(uint64) []string { return nil },
	}
	return errors.Join(node.machine.Export(w, o, func(uint64) {}, nil), node.close())
}
