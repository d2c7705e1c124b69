package datadir

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
)

const (
	discardingName = "DISCARDING" // the log and the state are obsolete, and may be deleted in part
	copyName       = "COPY"       // has the ID of the member whose directory this is a copy of
)

// BeginDiscard makes FinishDiscard delete the log and the state. They may still be open.
func BeginDiscard(dir string) error { return WriteAtomic(filepath.Join(dir, discardingName), nil) }

// FinishDiscard does nothing unless BeginDiscard or BeginMoveIntact was called. A discard keeps the
// two folders themselves, which may be links or mount points.
func FinishDiscard(dir string) error {
	if !Has(dir, discardingName) {
		return finishMoveIntact(dir)
	}
	for _, name := range []string{Raft, Data} {
		if err := removeEntries(filepath.Join(dir, name), isNotLostAndFound); err != nil {
			return err
		}
	}
	return Remove(dir, Damaged, discardingName)
}

// removeEntries leaves the folder itself, which may be a link or a mount point.
func removeEntries(folder string, matches func(name string) bool) error {
	names, err := findEntries(folder, matches)
	if err == nil {
		err = Remove(folder, names...)
	}
	if err != nil {
		return fmt.Errorf("cannot delete the obsolete files: %w", err)
	}
	return nil
}

// findEntries treats a missing folder as empty.
func findEntries(folder string, matches func(name string) bool) (names []string, err error) {
	entries, err := os.ReadDir(folder)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	for _, e := range entries {
		if matches(e.Name()) {
			names = append(names, e.Name())
		}
	}
	return names, err
}

func isNotLostAndFound(name string) bool { return name != LostAndFound }

// isPartOfState knows the names of package sm. Redis' directory may have its own folder "data".
func isPartOfState(name string) bool {
	return stateName.MatchString(name)
}

var stateName = regexp.MustCompile(`^((CURRENT|KEYLESS)(\.new)?|store-\d+)$`)

// HasFiles reports whether there is any part of a log or a state.
func HasFiles(dir string) bool {
	for _, name := range []string{Raft, Data} {
		if empty, err := Empty(filepath.Join(dir, name)); !empty && !errors.Is(err, fs.ErrNotExist) {
			return true
		}
	}
	return false
}

// Has reports whether a name exists in dir.
func Has(dir, name string) bool { return exists(filepath.Join(dir, name)) }

// Remove deletes files and folders durably, in the given order. They need not exist.
func Remove(dir string, names ...string) error {
	for _, name := range names {
		if err := errors.Join(os.RemoveAll(filepath.Join(dir, name)), Sync(dir)); err != nil {
			return err
		}
	}
	return nil
}

// MarkCopy makes CheckCopy refuse the directory. Otherwise a copy that a supervisor keeps
// restarting would take the member's place as soon as that restarts too.
func MarkCopy(dir string, node uint64) error {
	return WriteAtomic(filepath.Join(dir, copyName), fmt.Appendln(nil, node))
}

// CheckCopy returns an error if the directory was found to be a copy, and still has that node ID.
func CheckCopy(dir string, node uint64) error {
	if text, _ := os.ReadFile(filepath.Join(dir, copyName)); string(text) != fmt.Sprintln(node) {
		return nil
	}
	return fmt.Errorf("data directory %s is a copy of that of member %016x, which has run elsewhere since: run redoubt recover to make "+
		"it a group of its own, or empty it to join as a new member", dir, node)
}
