// Package memdisk is a disk in memory for Raft's files, on which tests can block or fail
// operations and cut the power.
package memdisk

import (
	"io"
	"io/fs"
	"math"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/redoubt-db/redoubt/replica/disk"
)

// Op is a kind of operation that changes the disk.
type Op int

// The operations.
const (
	Write Op = iota + 1 // of a file or a directory
	Sync
)

// Disk implements disk.FS.
type Disk struct {
	// Before is called before each operation, which fails if it returns an error. It may be nil.
	Before func(Op) error

	files *vfs.MemFS
}

// New returns an empty disk.
func New() *Disk { return &Disk{files: vfs.NewCrashableMem()} }

// AfterPowerLoss returns a new disk with everything that is synced now.
func (d *Disk) AfterPowerLoss() *Disk { return &Disk{files: d.files.CrashClone(vfs.CrashCloneCfg{})} }

func (d *Disk) do(op Op, work func() error) error {
	if d.Before != nil {
		if err := d.Before(op); err != nil {
			return err
		}
	}
	return work()
}

// Create implements disk.FS.
func (d *Disk) Create(name string) (disk.File, error) {
	f := &file{disk: d}
	err := d.do(Write, func() (err error) {
		f.File, err = d.files.Create(name, vfs.WriteCategoryUnspecified)
		return err
	})
	if err != nil {
		return nil, err
	}
	return f, nil
}

// Open implements disk.FS.
func (d *Disk) Open(name string) (disk.File, error) {
	f, err := d.files.Open(name)
	if err != nil {
		return nil, err
	}
	return &file{f, d}, nil
}

// Rename implements disk.FS.
func (d *Disk) Rename(from, to string) error {
	return d.do(Write, func() error { return d.files.Rename(from, to) })
}

// Remove implements disk.FS.
func (d *Disk) Remove(name string) error {
	return d.do(Write, func() error { return d.files.Remove(name) })
}

// RemoveAll implements disk.FS.
func (d *Disk) RemoveAll(name string) error {
	return d.do(Write, func() error { return d.files.RemoveAll(name) })
}

// MkdirAll implements disk.FS.
func (d *Disk) MkdirAll(dir string) error {
	return d.do(Write, func() error { return d.files.MkdirAll(dir, 0o700) })
}

// List implements disk.FS.
func (d *Disk) List(dir string) ([]string, error) { return d.files.List(dir) }

// Stat implements disk.FS.
func (d *Disk) Stat(name string) (fs.FileInfo, error) { return d.files.Stat(name) }

// Lock implements disk.FS.
func (d *Disk) Lock(name string) (io.Closer, error) { return d.files.Lock(name) }

// FreeBytes implements disk.FS.
func (d *Disk) FreeBytes(string) (uint64, error) { return math.MaxUint64, nil }

type file struct {
	vfs.File
	disk *Disk
}

func (f *file) Stat() (fs.FileInfo, error) { return f.File.Stat() }
func (f *file) Sync() error                { return f.disk.do(Sync, f.File.Sync) }
func (f *file) SyncData() error            { return f.Sync() }

func (f *file) WriteAt(b []byte, offset int64) (n int, err error) {
	err = f.disk.do(Write, func() (err error) {
		n, err = f.File.WriteAt(b, offset)
		return err
	})
	return n, err
}
