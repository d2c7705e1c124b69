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

func (l *File) open() (*os.File, error) {
	const flags = os.O_APPEND | os.O_WRONLY
	f, err := os.OpenFile(l.path, flags|os.O_CREATE|os.O_EXCL, l.perm)
	if err == nil {
		_ = f.Chmod(l.perm) // a file system without permissions has none to set
		return f, nil
	}
	return os.OpenFile(l.path, flags|os.O_CREATE, l.perm)
}

// Write appends b, which must consist of complete lines.
func (l *File) Write(b []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.isCurrent() {
		l.reopen()
	}
	return l.file.Write(b)
}

// Reopen opens the path again. It is called on a signal.
func (l *File) Reopen() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.reopen()
}

// reopen keeps the old file if the new one cannot be opened: a line in the wrong file is better
// than a lost line.
func (l *File) reopen() {
	if next, err := l.open(); err == nil {
		l.file.Close()
		l.file = next
	}
}

// isCurrent reports whether the path still refers to the open file.
func (l *File) isCurrent() bool {
	atPath, err := os.Stat(l.path)
	if err != nil {
		return false
	}
	opened, err := l.file.Stat()
	return err == nil && os.SameFile(opened, atPath)
}
