// Package pidfile writes the process ID to a file for an operator's scripts. The file belongs to
// one process at a time: a second server started by mistake neither overwrites nor removes the file
// of the running one.
package pidfile

import (
	"errors"
	"fmt"
	"os"

	"golang.org/x/sys/unix"
)

// ErrInUse means that a running process has locked the file.
var ErrInUse = errors.New("the pidfile is another running server's")

// File is a pid file. It stays locked until Remove is called or the process exits.
type File struct{ file *os.File }

// Write locks the file and writes pid to it. The file gets exactly these permissions, regardless of
// the umask.
func Write(path string, pid int, perm os.FileMode) (*File, error) {
	for {
		f, err := os.OpenFile(path, os.O_CREATE|os.O_RDWR|unix.O_NONBLOCK, perm)
		if err != nil {
			return nil, err
		}
		if unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB) != nil {
			f.Close()
			return nil, fmt.Errorf("%s: %w", path, ErrInUse)
		}
		if !refersTo(path, f) { // the previous owner removed the file while this process opened it
			f.Close()
			continue
		}
		err = errors.Join(f.Chmod(perm), f.Truncate(0))
		if err == nil {
			_, err = fmt.Fprintln(f, pid)
		}
		if err != nil {
			f.Close()
			return nil, err
		}
		return &File{f}, nil
	}
}

// refersTo reports whether path still refers to the open file.
func refersTo(path string, f *os.File) bool {
	atPath, err := os.Stat(path)
	if err != nil {
		return false
	}
	opened, err := f.Stat()
	return err == nil && os.SameFile(opened, atPath)
}

// Remove removes the file and releases the lock. If another process has replaced the file, the new
// one stays.
func (f *File) Remove() {
	if refersTo(f.file.Name(), f.file) {
		os.Remove(f.file.Name())
	}
	f.file.Close()
}
