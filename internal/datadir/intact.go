package datadir

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"
)

// A node that joins a group which lacks some of its writes moves its log and its state into a
// folder, which is a data directory of its own. Only an operator deletes it.
//
//	raft  data  SETTING-ASIDE
//	set-aside-ID/raft  data  SETTING-ASIDE
//	set-aside-ID/raft  set-aside-ID/data
const (
	settingAsideName = "SETTING-ASIDE" // has the name of the folder
	intactPrefix     = "set-aside-"
)

// CheckMovable returns an error if the log or the state cannot be moved within the directory.
func CheckMovable(dir string) error {
	for _, name := range []string{Raft, Data} {
		var parent, folder unix.Stat_t
		if err := errors.Join(unix.Stat(dir, &parent), unix.Lstat(filepath.Join(dir, name), &folder)); err != nil {
			return err
		}
		if folder.Dev != parent.Dev || folder.Mode&unix.S_IFMT != unix.S_IFDIR {
			return fmt.Errorf("its files may have writes that this group lacks, and %s is a link or a mount point: stop this node, move "+
				"everything out of %s and %s, and start it again", name, Raft, Data)
		}
	}
	return nil
}

// BeginMoveIntact makes FinishDiscard move the log and the state. They may still be open.
func BeginMoveIntact(dir string, node uint64) error {
	name := fmt.Sprintf("%s%016x", intactPrefix, node)
	for n := 2; Has(dir, name); n++ { // an operator has put a copy back
		name = fmt.Sprintf("%s%016x-%d", intactPrefix, node, n)
	}
	return WriteAtomic(filepath.Join(dir, settingAsideName), []byte(name))
}

func finishMoveIntact(dir string) error {
	text, err := os.ReadFile(filepath.Join(dir, settingAsideName))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	name := string(text)
	if err != nil || !strings.HasPrefix(name, intactPrefix) || filepath.Base(name) != name {
		return errors.Join(fmt.Errorf("%s in %s names no folder: move %s and %s away, and remove it",
			settingAsideName, dir, Raft, Data), err)
	}
	target := filepath.Join(dir, name)
	err = errors.Join(os.MkdirAll(target, 0o700), Sync(dir))
	for _, part := range []string{Raft, Data} {
		if empty, _ := Empty(filepath.Join(dir, part)); err == nil && !empty && Has(dir, part) {
			err = errors.Join(os.Rename(filepath.Join(dir, part), filepath.Join(target, part)), Sync(target), Sync(dir))
		}
	}
	if err != nil {
		return fmt.Errorf("cannot set the files aside: %w; move everything out of %s and %s, and start again", err, Raft, Data)
	}
	return Remove(dir, settingAsideName)
}

// IntactCopies returns the folders into which files were moved.
func IntactCopies(dir string) (paths []string) {
	entries, _ := os.ReadDir(dir)
	for _, e := range entries {
		if e.IsDir() && strings.HasPrefix(e.Name(), intactPrefix) {
			paths = append(paths, filepath.Join(dir, e.Name()))
		}
	}
	return paths
}
