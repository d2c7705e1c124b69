package backup

import (
	"bufio"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/redoubt-db/redoubt/internal/datadir"
	"github.com/redoubt-db/redoubt/mvcc"
	"github.com/redoubt-db/redoubt/sm"
)

// Restore creates a data directory from a backup. The directory must be empty or missing. It
// becomes the directory of a new single-node group, which has the same data at the backup's
// revision plus bump. An incomplete backup is refused, and leaves no files.
func (t Tool) Restore(file, dir string, bump uint64) (h Header, err error) {
	f, err := os.Open(file)
	if err != nil {
		return h, err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return h, err
	}
	in := bufio.NewReaderSize(&progressCounter{tool: t, stepName: "reading the backup", totalBytes: info.Size(), r: f}, 1<<20)
	h, state, err := readHeader(in)
	if err != nil {
		return h, fmt.Errorf("%s: %w", file, err)
	}
	err = t.createDir(dir, "restore", func(stateDir string, o mvcc.Options) error {
		err := sm.Restore(stateDir, o, state, bump, nil)
		if err == nil {
			err = t.createRestoredGroup(dir, &h, bump)
		}
		if err == nil {
			err = markRestored(dir)
		}
		if err != nil {
			return fmt.Errorf("restore %s: %w", file, err)
		}
		return nil
	})
	return h, err
}

// markRestored keeps the node out of service while any other group counts it as a member.
func markRestored(dir string) error {
	return datadir.WriteAtomic(filepath.Join(dir, datadir.Restored), nil)
}

func (t Tool) createRestoredGroup(dir string, h *Header, bump uint64) error {
	if t.ValuesMemory > 0 {
		t.reportProgress("loading the restored data", 0, 0)
		return t.createGroup(dir, 1, func(*offlineNode) error { return nil })
	}
	t.reportProgress("checking the content", 0, 0)
	return t.createGroup(dir, t.valuesMemory(), func(node *offlineNode) error { return node.verifyContent(h, bump) })
}

// createDir marks dir as unfinished by a tool, and has fill create a state and a log there. dir
// must be empty or missing. If fill fails, no files remain.
func (t Tool) createDir(dir, tool string, fill func(stateDir string, o mvcc.Options) error) error {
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
	undo := func(dir string) error { return errors.Join(removeRestored(dir), removeUpTo(dir, made)) }
	err = datadir.WriteAtomic(filepath.Join(dir, datadir.Unfinished), []byte(tool+"\n"))
	if err == nil {
		err = fill(filepath.Join(dir, datadir.Data), mvcc.Options{OnError: t.failOnWriteErrors(dir, undo)})
	}
	if err != nil {
		return errors.Join(err, undo(dir))
	}
	return markComplete(dir)
}

// createGroup creates the log of a single-node group for the state in dir, if verify accepts it.
// valueBytes is the memory for values.
func (t Tool) createGroup(dir string, valueBytes int64, verify func(*offlineNode) error) error {
	if err := datadir.CheckFormat(dir); err != nil {
		return err
	}
	node, err := t.openWith(dir, 0, valueBytes, nil)
	if err != nil {
		return err
	}
	err = verify(node)
	if err == nil {
		err = node.beginLog()
	}
	return errors.Join(err, node.close())
}

// verifyContent compares the state with the backup's header.
func (n *offlineNode) verifyContent(want *Header, bump uint64) error {
	store := n.machine.Space().Store
	if got := store.Revision() - bump; got != want.Revision {
		return fmt.Errorf("%w: the state is of revision %d, and the header says %d", ErrFile, got, want.Revision)
	}
	sum, err := n.contentHash(want.Revision + bump)
	if err == nil && sum != want.Content {
		err = fmt.Errorf("%w: the content at revision %d has the hash %016x, and the header says %016x",
			ErrFile, want.Revision, sum, want.Content)
	}
	return err
}

// markComplete marks a directory as complete.
func markComplete(dir string) error {
	if err := os.Remove(filepath.Join(dir, datadir.Unfinished)); err != nil {
		return err
	}
	return datadir.Sync(dir)
}

// removeRestored removes the files that Restore made in dir.
func removeRestored(dir string) error {
	entries, err := os.ReadDir(dir)
	for _, e := range entries {
		if e.Name() != datadir.Unfinished && e.Name() != datadir.LostAndFound {
			err = errors.Join(err, os.RemoveAll(filepath.Join(dir, e.Name())))
		}
	}
	if err != nil {
		return err // the marker stays, so that no node starts with the remaining files
	}
	return os.Remove(filepath.Join(dir, datadir.Unfinished))
}

// outermostMissing returns the first missing directory on the path to dir, or "" if dir exists.
func outermostMissing(dir string) (missing string) {
	for d := filepath.Clean(dir); ; d = filepath.Dir(d) {
		if _, err := os.Stat(d); !errors.Is(err, os.ErrNotExist) {
			return missing
		}
		missing = d
	}
}

// removeUpTo removes dir and its parents up to outermost, which must all be empty. If outermost is
// "", it removes nothing.
func removeUpTo(dir, outermost string) error {
	if outermost == "" {
		return nil
	}
	for d := filepath.Clean(dir); ; d = filepath.Dir(d) {
		if err := os.Remove(d); err != nil || d == outermost {
			return err
		}
	}
}
