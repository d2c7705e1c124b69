package backup

import (
	"cmp"
	"errors"
	"fmt"
	"path/filepath"

	"github.com/redoubt-db/redoubt/internal/datadir"
	"github.com/redoubt-db/redoubt/mvcc"
)

// Create makes the data directory of a new single-node group whose content fill writes. The
// directory must be empty or missing. It is locked while fill runs, which may keep temporary files
// there. After an error no files are left. The methods of the store are not a stable interface.
func (t Tool) Create(dir string, fill func(*mvcc.Store) error) error {
	made := outermostMissing(dir)
	lock, err := datadir.Lock(dir)
	if err != nil {
		return err
	}
	defer lock.Close()
	empty, err := datadir.Empty(dir)
	if err != nil {
		return err
	}
	if !empty {
		return fmt.Errorf("%s is not empty; name a new directory", dir)
	}
	err = datadir.WriteAtomic(filepath.Join(dir, datadir.Unfinished), []byte("import\n"))
	if err == nil {
		err = datadir.CheckFormat(dir)
	}
	var node *offlineNode
	if err == nil {
		var fillErr error // as it is, without the layers that it passes
		node, err = t.openWith(dir, 0, valuesMemory(), func(store *mvcc.Store) error {
			fillErr = fill(store)
			return fillErr
		})
		err = cmp.Or(fillErr, err)
	}
	if err == nil {
		err = errors.Join(node.beginLog(), node.close())
	}
	if err != nil {
		return errors.Join(err, removeRestored(dir), removeUpTo(dir, made))
	}
	return markComplete(dir)
}
