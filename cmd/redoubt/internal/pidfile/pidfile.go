// Package pidfile writes the file that tells the scripts of an operator which process to signal. It belongs to one process at a time: a
// second start by mistake neither overwrites nor removes the file of a server that runs.
package pidfile

import (
	"errors"
	"fmt"
	"os"

	"golang.org/x/sys/unix"
)

// ErrInUse means that the process named in the file is alive and holds it.
var ErrInUse = errors.New("the pidfile is another running server's")

// File is held, by a lock, until Remove or the end of the process.
type File struct{ file *os.File }

// Write takes the file for this process. It has these permissions, whatever the umask is.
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
		if !names(path, f) { // its process removed it while this one opened it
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

// names reports whether the path is still that of the open file.
func names(path string, f *os.File) bool {
	there, err := os.Stat(path)
	if err != nil {
		return false
	}
	own, err := f.Stat()
	return err == nil && os.SameFile(own, there)
}

// Remove removes the file and ends its lock. A file that somebody else has put in its place stays.
func (p *File) Remove() {
	if names(p.file.Name(), p.file) {
		os.Remove(p.file.Name())
	}
	p.file.Close()
}
