// Package scratch gives a tool a private temporary folder that does not outlast it.
//
// One goroutine waits for SIGINT, SIGTERM and SIGHUP, removes the folder, and ends the process.
// The folder of a process that was killed is removed by the next one.
package scratch

import (
	"cmp"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"
)

// defaultParent is on a disk, while /tmp is in memory on many systems.
const defaultParent = "/var/tmp"

// markerName is a file that New creates once it has the lock. No other folder is ever removed.
const markerName = "TEMPORARY"

// Folder is a temporary folder. Its owner holds a lock on it.
type Folder struct {
	Path string
	lock *os.File
}

// New creates a folder in TMPDIR whose name begins with prefix.
func New(prefix string) (*Folder, error) {
	parent := cmp.Or(os.Getenv("TMPDIR"), defaultParent)
	removeAbandoned(parent, prefix)
	path, err := os.MkdirTemp(parent, prefix)
	if err != nil {
		return nil, err
	}
	f, err := lock(path)
	if err == nil {
		err = os.WriteFile(filepath.Join(path, markerName), nil, 0o600)
	}
	if err != nil {
		_ = os.RemoveAll(path) // err says more
		return nil, err
	}
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, syscall.SIGINT, syscall.SIGTERM)
	if !signal.Ignored(syscall.SIGHUP) { // as under nohup
		signal.Notify(signals, syscall.SIGHUP)
	}
	go func() {
		<-signals
		f.Remove()
		fmt.Fprintln(os.Stderr, "Interrupted; the same command finishes the job")
		os.Exit(1)
	}()
	return f, nil
}

func lock(path string) (*Folder, error) {
	file, err := os.OpenFile(path, os.O_RDONLY|unix.O_DIRECTORY|unix.O_NOFOLLOW, 0)
	if err != nil {
		return nil, err
	}
	if err := unix.Flock(int(file.Fd()), unix.LOCK_EX|unix.LOCK_NB); err != nil {
		file.Close()
		return nil, fmt.Errorf("lock %s: %w", path, err)
	}
	return &Folder{Path: path, lock: file}, nil
}

func removeAbandoned(parent, prefix string) {
	entries, _ := os.ReadDir(parent) // New reports a missing parent
	for _, e := range entries {
		path := filepath.Join(parent, e.Name())
		if !strings.HasPrefix(e.Name(), prefix) {
			continue
		}
		if f, err := lock(path); err == nil {
			if _, err := os.Stat(filepath.Join(path, markerName)); err == nil {
				f.Remove()
			}
			f.lock.Close()
		}
	}
}

// Remove deletes the folder. It tries again if another goroutine has created a file meanwhile.
func (f *Folder) Remove() {
	const attempts = 10
	for range attempts {
		if os.RemoveAll(f.Path) == nil {
			return
		}
	}
}
