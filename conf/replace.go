package conf

import (
	"os"
	"path/filepath"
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

func writeAndRename(path, text string) (err error) {
	f, err := os.CreateTemp(filepath.Dir(path), filepath.Base(path)+".rewrite-*")
	if err != nil {
		return err
	}
	defer func() {
		if err != nil {
			os.Remove(f.Name())
		}
	}()
	if info, statErr := os.Stat(path); statErr == nil {
		err = f.Chmod(info.Mode().Perm())
	}
	if err == nil {
		_, err = f.WriteString(text)
	}
	if err == nil {
		err = f.Sync()
	}
	if closeErr := f.Close(); err == nil {
		err = closeErr
	}
	if err == nil {
		err = os.Rename(f.Name(), path)
	}
	if err != nil {
		return err
	}
	return syncDir(filepath.Dir(path))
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

func syncDir(path string) error {
	dir, err := os.Open(path)
	if err != nil {
		return err
	}
	defer dir.Close()
	return dir.Sync()
}
