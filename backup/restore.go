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

// Restore makes a data directory from a backup. The directory must be empty or missing. It becomes that of a new cluster of one, which shows the same
// data at the backup's revision, or bump later. An incomplete backup is refused, and leaves nothing behind.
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
	in := bufio.NewReaderSize(&counted{t: t, step: "reading the backup", total: info.Size(), r: f}, 1<<20)
	if h, err = readHeader(in); err != nil {
		return h, fmt.Errorf("%s: %w", file, err)
	}
	made := outermostMissing(dir)
	lock, err := datadir.Lock(dir)
	if err != nil {
		return h, err
	}
	defer lock.Close()
	empty, err := datadir.Empty(dir)
	if err != nil {
		return h, err
	}
	if !empty {
		return h, fmt.Errorf("%s is not empty; name a new directory", dir)
	}
	undo := func(dir string) error { return errors.Join(unmake(dir), removeUpTo(dir, made)) }
	err = datadir.WriteWhole(filepath.Join(dir, datadir.Unfinished), []byte("restore\n"))
	if err == nil {
		err = sm.Restore(filepath.Join(dir, datadir.Data), mvcc.Options{Trouble: t.impatient(dir, undo)}, in, bump, nil)
	}
	if err == nil {
		t.tell("checking the content", 0, 0)
		err = t.found(dir, &h, bump)
	}
	if err != nil {
		return h, errors.Join(fmt.Errorf("restore %s: %w", file, err), undo(dir))
	}
	return h, finish(dir)
}

// found makes the log of a cluster of one for the state in dir. The state must match want, bump revisions later.
func (t Tool) found(dir string, want *Header, bump uint64) error {
	if err := datadir.CheckFormat(dir); err != nil {
		return err
	}
	node, err := t.open(dir, 0)
	if err != nil {
		return err
	}
	err = node.shows(want, bump)
	if err == nil {
		err = node.begin()
	}
	return errors.Join(err, node.end())
}

// shows compares the state with the backup's header.
func (s *stopped) shows(want *Header, bump uint64) error {
	store := s.core.Space().Store
	if got := store.Revision() - bump; got != want.Revision {
		return fmt.Errorf("%w: the state is of revision %d, and the header says %d", ErrFile, got, want.Revision)
	}
	sum, err := s.content(want.Revision + bump)
	if err == nil && sum != want.Content {
		err = fmt.Errorf("%w: the content at revision %d has the hash %016x, and the header says %016x", ErrFile, want.Revision, sum, want.Content)
	}
	return err
}

// finish marks a directory as complete.
func finish(dir string) error {
	if err := os.Remove(filepath.Join(dir, datadir.Unfinished)); err != nil {
		return err
	}
	return datadir.Sync(dir)
}

// unmake removes the files that Restore made in dir.
func unmake(dir string) error {
	entries, err := os.ReadDir(dir)
	for _, e := range entries {
		if e.Name() != datadir.Unfinished && e.Name() != datadir.LostAndFound {
			err = errors.Join(err, os.RemoveAll(filepath.Join(dir, e.Name())))
		}
	}
	return errors.Join(err, os.Remove(filepath.Join(dir, datadir.Unfinished)))
}

// outermostMissing returns the first missing directory on the way to dir, or "" if dir exists.
func outermostMissing(dir string) (missing string) {
	for d := filepath.Clean(dir); ; d = filepath.Dir(d) {
		if _, err := os.Stat(d); !errors.Is(err, os.ErrNotExist) {
			return missing
		}
		missing = d
	}
}

// removeUpTo removes dir and its parents up to outermost, which must all be empty. If outermost is "", it removes nothing.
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
