package datadir

import (
	"errors"
	"os"
	"path/filepath"
)

// TempFile is an open file that Replace gives its final name. It is an *os.File outside of tests.
type TempFile interface {
	Name() string
	Sync() error
	Close() error
}

// Replace calls write to fill temp, and then syncs it, closes it and renames it to path. After a
// crash path has either the new or the old content, never a part. check, unless it is nil, may
// still reject the closed file. After an error temp is removed.
//
// The caller creates temp, because its cleanup after a crash must know the name.
func Replace(path string, temp TempFile, write, check func() error) error {
	err := write()
	if err == nil {
		err = temp.Sync()
	}
	err = errors.Join(err, temp.Close())
	if err == nil && check != nil {
		err = check()
	}
	if err == nil {
		err = Rename(temp.Name(), path)
	}
	if err != nil {
		_ = os.Remove(temp.Name()) // err says more
	}
	return err
}

// Rename is the last step of Replace, for callers that sync several files before they rename the
// first. It syncs the folder of the new name.
func Rename(from, to string) error {
	if err := os.Rename(from, to); err != nil {
		return err
	}
	return Sync(filepath.Dir(to))
}

// WriteAtomic replaces a file by one with a text, which only its owner may read.
func WriteAtomic(file string, text []byte) error {
	temp, err := os.OpenFile(file+".tmp", os.O_CREATE|os.O_TRUNC|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	return Replace(file, temp, func() error {
		_, err := temp.Write(text)
		return err
	}, nil)
}
