// Package logfile writes a log to a file that others may rename, remove or replace. Before it writes a line, it opens the path anew if another file
// is there, or none. So logrotate needs neither a signal nor copytruncate.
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

// Open appends to the file, or makes it with these permissions, whatever the umask is.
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

// Write appends b, which is whole lines.
func (l *File) Write(b []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.named() {
		l.reopen()
	}
	return l.file.Write(b)
}

// Reopen opens the path anew. Signals ask for it.
func (l *File) Reopen() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.reopen()
}

// reopen keeps the old file where there can be no new one: a line at the wrong place is better than none.
func (l *File) reopen() {
	if next, err := l.open(); err == nil {
		l.file.Close()
		l.file = next
	}
}

// named tells whether the name is still that of the open file.
func (l *File) named() bool {
	there, err := os.Stat(l.path)
	if err != nil {
		return false
	}
	own, err := l.file.Stat()
	return err == nil && os.SameFile(own, there)
}
