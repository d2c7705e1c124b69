package backup

import (
	"cmp"
	"errors"

	"github.com/redoubt-db/redoubt/internal/datadir"
	"github.com/redoubt-db/redoubt/mvcc"
)

// Create makes the data directory of a new single-node group whose content fill writes. The
// directory must be empty or missing. It is locked while fill runs, which may keep temporary files
// there. After an error no files are left. The methods of the store are not a stable interface.
func (t Tool) Create(dir string, fill func(*mvcc.Store) error) error {
	return t.createDir(dir, "import", func(string, mvcc.Options) error {
		if err := datadir.CheckFormat(dir); err != nil {
			return err
		}
		var fillErr error // as it is, without the layers that it passes
		node, err := t.openWith(dir, 0, t.valuesMemory(), func(store *mvcc.Store) error {
			fillErr = fill(store)
			return fillErr
		})
		if err != nil {
			return cmp.Or(fillErr, err)
		}
		return errors.Join(node.beginLog(), node.close())
	})
}
