// Package disk is the file system as Raft's files use it. Tests replace it to simulate slow disks
// and power losses.
package disk

import (
	"errors"
	"io"
	"io/fs"
	"os"

	"golang.org/x/sys/unix"
)

// FS is a file system. Only the owner may access what it creates.
type FS interface {
	Create(name string) (File, error) // an empty file, in place of any existing one
	Open(name string) (File, error)   // a file for reading, or a directory for Sync
	Rename(from, to string) error
	Remove(name string) error
	RemoveAll(name string) error
	MkdirAll(dir string) error
	List(dir string) ([]string, error) // the names in a directory, in any order
	Stat(name string) (fs.FileInfo, error)
	// Lock keeps others from locking a file until the result is closed.
	Lock(name string) (io.Closer, error)
	// FreeBytes returns the space that is left on the disk of a directory.
	FreeBytes(dir string) (uint64, error)
}

// File is an open file. Those of the operating system also have the method Fd, which package aio
// needs.
type File interface {
	io.ReaderAt
	io.WriterAt
	io.Closer
	Stat() (fs.FileInfo, error)
	Sync() error
	SyncData() error // Sync without the metadata that reading does not need
}

// SyncDir makes the names in a directory durable.
func SyncDir(files FS, dir string) error {
	d, err := files.Open(dir)
	if err != nil {
		return err
	}
	return errors.Join(d.Sync(), d.Close())
}

// OS is the operating system's file system.
type OS struct{}

type osFile struct{ *os.File }

func openFile(name string, flags int) (File, error) {
	f, err := os.OpenFile(name, flags, 0o600)
	if err != nil {
		return nil, err
	}
	return osFile{f}, nil
}

// Create implements FS.
func (OS) Create(name string) (File, error) { return openFile(name, os.O_RDWR|os.O_CREATE|os.O_TRUNC) }

// Open implements FS.
func (OS) Open(name string) (File, error) { return openFile(name, os.O_RDONLY) }

// Rename implements FS.
func (OS) Rename(from, to string) error { return os.Rename(from, to) }

// Remove implements FS.
func (OS) Remove(name string) error { return os.Remove(name) }

// RemoveAll implements FS.
func (OS) RemoveAll(name string) error { return os.RemoveAll(name) }

// MkdirAll implements FS.
func (OS) MkdirAll(dir string) error { return os.MkdirAll(dir, 0o700) }

// Stat implements FS.
func (OS) Stat(name string) (fs.FileInfo, error) { return os.Stat(name) }

// List implements FS.
func (OS) List(dir string) ([]string, error) {
	d, err := os.Open(dir)
	if err != nil {
		return nil, err
	}
	defer d.Close()
	return d.Readdirnames(0)
}

// Lock implements FS with flock(2). Unlike a POSIX lock, that also separates two users in one
// process, and is not lost when another descriptor of the file is closed.
func (OS) Lock(name string) (io.Closer, error) {
	f, err := os.OpenFile(name, os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return nil, err
	}
	if err := unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB); err != nil {
		return nil, errors.Join(ErrLocked, err, f.Close())
	}
	return f, nil
}

// ErrLocked means that FS.Lock could open the file, but not lock it.
var ErrLocked = errors.New("disk: the file is locked")

// FreeBytes implements FS.
func (OS) FreeBytes(dir string) (uint64, error) {
	space, err := SpaceOf(dir)
	return uint64(max(0, space.FreeBytes)), err
}
