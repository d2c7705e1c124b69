package conf

import (
	"os"
	"path/filepath"

	"github.com/redoubt-db/redoubt/internal/datadir"
)

// replaceFile writes text to a temporary file and renames that to path, so that a crash leaves
// either the old file or the new one. An existing file keeps its permissions. A new one is readable
// only by its owner, since it may contain a password.
//
// A file cannot be replaced if it is a mount point, as in containers, or if the process may not
// write to its folder. In that case it is overwritten in place.
func replaceFile(path, text string) error {
	err := writeAndRename(path, text)
	if err == nil {
		return nil
	}
	if _, statErr := os.Stat(path); statErr != nil || overwrite(path, text) != nil {
		return err
	}
	return nil
}

func writeAndRename(path, text string) error {
	f, err := os.CreateTemp(filepath.Dir(path), filepath.Base(path)+".rewrite-*")
	if err != nil {
		return err
	}
	return datadir.Replace(path, f, func() error {
		if info, err := os.Stat(path); err == nil {
			if err := f.Chmod(info.Mode().Perm()); err != nil {
				return err
			}
		}
		_, err := f.WriteString(text)
		return err
	}, nil)
}

// overwrite writes the new text before it truncates the file, so that the end of the old text
// survives a full disk.
func overwrite(path, text string) (err error) {
	f, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	if _, err = f.WriteString(text); err == nil {
		err = f.Truncate(int64(len(text)))
	}
	if err == nil {
		err = f.Sync()
	}
	if closeErr := f.Close(); err == nil {
		err = closeErr
	}
	return err
}
