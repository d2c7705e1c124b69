// Package logfile writes a log to a file that other programs may rename, remove or replace. Before
// each write it reopens the path if that no longer refers to the open file, so logrotate needs
// neither a signal nor copytruncate.
package logfile

import (
	"os"
	"sync"
)

// File is an open log. Any goroutine may use it.
type File struct {
	path string
	perm os.FileMode

	mu   sync.Mutex
	file *os.File
}

// Open opens the file for appending. A new file gets exactly these permissions, regardless of the
// umask.
func Open(path string, perm os.FileMode) (*File, error) {
	l := &File{path: path, perm: perm}
	var err error
	l.file, err = l.open()
	return l, err
}

func (fi *File) open() (*os.File, error) {
	const flags = os.O_APPEND | os.O_WRONLY
	f, err := os.OpenFile(fi.path, flags|os.O_CREATE|os.O_EXCL, fi.perm)
	if err == nil {
		_ = f.Chmod(fi.perm) // a file system without permissions has none to set
		return f, nil
	}
	return os.OpenFile(fi.path, flags|os.O_CREATE, fi.perm)
}

// Write appends b, which must consist of complete lines.
func (fi *File) Write(b []byte) (int, error) {
	fi.mu.Lock()
	defer fi.mu.Unlock()
	if !fi.isCurrent() {
		fi.reopen()
	}
	return fi.file.Write(b)
}

// Reopen opens the path again. It is called on a signal.
func (fi *File) Reopen() {
	fi.mu.Lock()
	defer fi.mu.Unlock()
	fi.reopen()
}

// reopen keeps the old file if the new one cannot be opened: a line in the wrong file is better
// than a lost line.
func (fi *File) reopen() {
	if next, err := fi.open(); err == nil {
		fi.file.Close()
		fi.file = next
	}
}

// isCurrent reports whether the path still refers to the open file.
func (fi *File) isCurrent() bool {
	atPath, err := os.Stat(fi.path)
	if err != nil {
		return false
	}
	opened, err := fi.file.Stat()
	return err == nil && os.SameFile(opened, atPath)
}
