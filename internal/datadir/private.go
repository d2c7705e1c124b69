package datadir

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

const nonOwnerBits = 0o077

// RestrictPermissions removes group and world permissions from a node's files in a data directory.
// An older version, a copy or an unpacked archive may have left them set. The directory itself
// keeps its permissions, because it may contain other things.
func RestrictPermissions(dir string) error {
	var all error
	for _, name := range []string{Raft, Data, Members, Directives, Ballast, Damaged, PanicLog, LockFile, formatName} {
		root, err := filepath.EvalSymlinks(filepath.Join(dir, name)) // either directory may be a link to another disk
		if errors.Is(err, os.ErrNotExist) {
			continue
		}
		if err == nil {
			err = filepath.WalkDir(root, restrictOne)
		}
		all = errors.Join(all, err)
	}
	return all
}

func restrictOne(path string, d fs.DirEntry, err error) error {
	if err != nil || d.Type()&fs.ModeSymlink != 0 {
		return err
	}
	info, err := d.Info()
	if errors.Is(err, os.ErrNotExist) || err == nil && info.Mode()&nonOwnerBits == 0 {
		return nil
	}
	if err != nil {
		return err
	}
	return os.Chmod(path, info.Mode().Perm()&^nonOwnerBits)
}

// ownerAdvice returns the end of a message about a directory that this user may not write to. In a
// container without a shell, nothing else shows the user.
func ownerAdvice(dir string, err error) string {
	if !errors.Is(err, fs.ErrPermission) {
		return ""
	}
	if !mayChangeOwner(dir) {
		return fmt.Sprintf(". This process runs as user %d", os.Geteuid())
	}
	quoted := "'" + strings.ReplaceAll(dir, "'", `'\''`) + "'"
	command := fmt.Sprintf("chown -R %d:%d %s", os.Geteuid(), os.Getegid(), quoted)
	if !exists(dir) {
		command = "mkdir -p " + quoted + " && " + command
	}
	return fmt.Sprintf(". This process runs as user %d. Run it as the directory's owner, or, if no other process uses the "+
		"directory, give it to that user, in a container with the volume's path on the host: %s", os.Geteuid(), command)
}

// mayChangeOwner reports whether a directory may be a server's own: it is missing, private, or has
// the data of Redis or Redoubt. Any other is shared, such as /var/lib.
func mayChangeOwner(dir string) bool {
	entries, err := os.ReadDir(dir)
	return err != nil || exists(filepath.Join(dir, formatName)) || !slices.ContainsFunc(entries, func(e fs.DirEntry) bool {
		return !slices.Contains([]string{".rdb", ".aof", ".acl", ".conf", ".log"}, filepath.Ext(e.Name())) &&
			e.Name() != "appendonlydir" && e.Name() != "lost+found"
	})
}
