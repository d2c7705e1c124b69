// Package scratch gives a tool a private temporary folder that does not outlast it.
//
// One goroutine waits for SIGINT, SIGTERM and SIGHUP. It cannot simply remove the folder and exit,
// since the tool's goroutines may create it again in between. So it executes the program again,
// which stops them all, and ExitIfInterrupted removes the folder. The folder of a process that was
// killed is removed by the next one.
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

// interruptedVariable has the prefix of the folders in the environment of an interrupted process.
const interruptedVariable = "REDOUBT_INTERRUPTED"

// Folder is a temporary folder. Its owner holds a lock on it.
type Folder struct {
	Path string
	lock *os.File
}

// New creates a folder in TMPDIR whose name begins with prefix.
func New(prefix string) (*Folder, error) {
	program, err := os.Executable()
	if err != nil {
		return nil, err
	}
	removeAbandoned(prefix)
	path, err := os.MkdirTemp(parentFolder(), prefix)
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
		err := syscall.Exec(program, os.Args[:1], append(os.Environ(), interruptedVariable+"="+prefix))
		fmt.Fprintf(os.Stderr, "Interrupted; the same command removes %s and finishes the job: %v\n", path, err)
		os.Exit(1)
	}()
	return f, nil
}

// ExitIfInterrupted must be the first call of a program that uses New.
func ExitIfInterrupted() {
	prefix := os.Getenv(interruptedVariable)
	if prefix == "" {
		return
	}
	removeAbandoned(prefix)
	fmt.Fprintln(os.Stderr, "Interrupted; the same command finishes the job")
	os.Exit(1)
}

func parentFolder() string { return cmp.Or(os.Getenv("TMPDIR"), defaultParent) }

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

func removeAbandoned(prefix string) {
	parent := parentFolder()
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
