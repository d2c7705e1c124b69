package redisfiles

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"

	"github.com/redoubt-db/redoubt/internal/datadir"
)

// This file preserves the files that a save replaces, unless the node has written them.

const asidePrefix = "redis-files-"

// setAside preserves the dump and the whole AOF. The folder is named after their contents, so a
// save that keeps failing does not fill the disk with copies.
//
// Linux refuses a link to the file of another user, such as a backup job. A copy of the dump might
// not fit, so the caller must then move it to dumpTarget.
func (k *Keeper) setAside(s settings, old []fileVersion) (dumpTarget string, err error) {
	files := slices.DeleteFunc(slices.Clone(old), func(f fileVersion) bool {
		isForeign := func(o fileVersion) bool { return s.isSameKind(o.Name, f.Name) && !k.isOwn(o) }
		return !slices.ContainsFunc(old, isForeign) || s.overwrites(f)
	})
	if len(files) == 0 {
		return "", nil
	}
	folder := fmt.Sprintf("%s%.4x", asidePrefix, sha256.Sum256(fmt.Append(nil, files)))
	for _, f := range files {
		source, target := s.path(f.Name), filepath.Join(s.dir, folder, f.Name)
		isLinked, err := k.linkAside(source, target, f.Fingerprint)
		switch {
		case err != nil || isLinked:
		case f.Name == s.dumpName:
			dumpTarget = target
		default:
			err = k.copyAside(s, f.Name, target)
		}
		if err != nil {
			return "", fmt.Errorf("cannot set %q aside: %w", source, err)
		}
	}
	aof := files
	if files[0].Name == s.dumpName {
		k.record.noteAside(s, files[0], folder)
		aof = files[1:]
	}
	k.record.noteAsideAOF(s, aof, folder)
	if len(k.changedAmong(files)) > 0 {
		k.record.UnservedIn = folder
	} else if k.record.HasSkipped {
		k.record.SkippedIn, k.record.HasSkipped = folder, false
	}
	k.log.Info("Redis' earlier files are set aside. Delete them when you no longer need them", "folder", s.path(folder))
	return dumpTarget, errors.Join(datadir.Sync(s.path(folder)), datadir.Sync(s.dir))
}

// overwrites reports whether a save sets no dump aside. The target of a link stays where it is.
// SAVE and BGSAVE replace a dump that the node may not read, as without keep-redis-files, since the
// node could never tell when to delete it from a folder.
func (s settings) overwrites(f fileVersion) bool {
	path := s.path(f.Name)
	return f.Name == s.dumpName && (isSymlink(path) || s.isDumpRequested && isForbidden(path))
}

// linkAside reports whether the target has the content of the source now. Otherwise it is missing.
func (k *Keeper) linkAside(source, target, sum string) (isLinked bool, err error) {
	file, err := os.Open(source)
	if err != nil {
		return false, err
	}
	defer file.Close()
	if err := os.MkdirAll(filepath.Dir(target), 0o700); err != nil {
		return false, err
	}
	if isSymlink(target) { // it may lead to other content by now
		_ = os.Remove(target)
	}
	if isSymlink(source) { // a save replaces only the link, so its file takes no space here
		_ = copySymlink(source, target)
	} else {
		_ = k.link(source, target)
	}
	if fingerprint(target) == sum && sum != unreadableFile {
		return true, datadir.Sync(filepath.Dir(target))
	}
	if datadir.Has(filepath.Split(target)) {
		return false, fmt.Errorf("%q has another content; move it away", target)
	}
	return false, nil
}

func (k *Keeper) copyAside(s settings, name, target string) error {
	if s.bytes(name) > max(0, k.node.SpareBytes()) {
		return ErrNoSpace
	}
	source, err := os.Open(s.path(name))
	if err != nil {
		return err
	}
	defer source.Close()
	temp, err := os.CreateTemp(s.dir, tempPattern)
	if err != nil {
		return err
	}
	defer os.Remove(temp.Name())
	_, err = io.Copy(temp, source)
	if err := errors.Join(err, temp.Sync(), temp.Close()); err != nil {
		return err
	}
	return rename(temp.Name(), target)
}

func copySymlink(source, target string) error {
	resolved, err := filepath.EvalSymlinks(source)
	if err != nil {
		return err
	}
	absolute, err := filepath.Abs(resolved)
	if err != nil {
		return err
	}
	return os.Symlink(absolute, target)
}

// moveAsideAndRename leaves the name without a file only between two system calls.
func moveAsideAndRename(temp, path, target string) error {
	if err := os.Rename(path, target); err != nil {
		return err
	}
	if err := os.Rename(temp, path); err != nil {
		return errors.Join(err, rename(target, path))
	}
	return errors.Join(datadir.Sync(filepath.Dir(target)), datadir.Sync(filepath.Dir(path)))
}
