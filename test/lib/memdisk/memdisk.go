// Package memdisk is a disk in memory for Raft's files, on which tests can block or fail
// operations and cut the power. Its behavior depends only on the calls, so a seed repeats a run.
package memdisk

import (
	"io"
	"io/fs"
	"maps"
	"math"
	"path"
	"slices"
	"strings"
	"sync"
	"syscall"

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

	mu   sync.Mutex // guards all inodes
	root *inode
}

// New returns an empty disk.
func New() *Disk { return &Disk{root: newDir()} }

// AfterKill returns a copy without locks, in which the same writes are still unsynced.
func (d *Disk) AfterKill() *Disk {
	d.mu.Lock()
	defer d.mu.Unlock()
	return &Disk{root: d.root.clone(map[*inode]*inode{})}
}

// AfterPowerLoss returns a new disk with everything that is synced now.
func (d *Disk) AfterPowerLoss() *Disk { return d.AfterTornWrites(func() bool { return false }) }

// AfterTornWrites is AfterPowerLoss, but asks for each unsynced sector, and for each directory with
// unsynced names, whether it has reached the disk.
func (d *Disk) AfterTornWrites(survives func() bool) *Disk {
	d.mu.Lock()
	defer d.mu.Unlock()
	return &Disk{root: d.root.afterPowerLoss(survives)}
}

func (d *Disk) do(op Op, work func() error) error {
	if d.Before != nil {
		if err := d.Before(op); err != nil {
			return err
		}
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	return work()
}

func splitPath(name string) []string {
	return strings.FieldsFunc(path.Clean("/"+name), func(c rune) bool { return c == '/' })
}

func (d *Disk) find(name string) (*inode, error) {
	n := d.root
	for _, part := range splitPath(name) {
		if n = n.names[part]; n == nil {
			return nil, &fs.PathError{Op: "open", Path: name, Err: fs.ErrNotExist}
		}
	}
	return n, nil
}

// link gives an inode a name, or removes the name if n is nil.
func (d *Disk) link(name string, n *inode) error {
	dir, err := d.find(path.Dir(name))
	switch {
	case err != nil:
		return err
	case n == nil:
		delete(dir.names, path.Base(name))
	default:
		dir.names[path.Base(name)] = n
	}
	return nil
}

// Create implements disk.FS.
func (d *Disk) Create(name string) (disk.File, error) {
	n := new(inode)
	if err := d.do(Write, func() error { return d.link(name, n) }); err != nil {
		return nil, err
	}
	return &file{disk: d, inode: n, name: name}, nil
}

// Open implements disk.FS.
func (d *Disk) Open(name string) (disk.File, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	n, err := d.find(name)
	if err != nil {
		return nil, err
	}
	return &file{disk: d, inode: n, name: name}, nil
}

// Rename implements disk.FS.
func (d *Disk) Rename(from, to string) error {
	return d.do(Write, func() error {
		n, err := d.find(from)
		if err == nil {
			err = d.link(to, n)
		}
		if err != nil {
			return err
		}
		return d.link(from, nil)
	})
}

// Remove implements disk.FS.
func (d *Disk) Remove(name string) error {
	return d.do(Write, func() error {
		n, err := d.find(name)
		if err != nil {
			return err
		}
		if len(n.names) > 0 {
			return syscall.ENOTEMPTY
		}
		return d.link(name, nil)
	})
}

// RemoveAll implements disk.FS.
func (d *Disk) RemoveAll(name string) error {
	return d.do(Write, func() error {
		_ = d.link(name, nil) // it fails only if there is nothing to remove
		return nil
	})
}

// MkdirAll implements disk.FS.
func (d *Disk) MkdirAll(dir string) error {
	return d.do(Write, func() error {
		n := d.root
		for _, part := range splitPath(dir) {
			if n.names[part] == nil {
				n.names[part] = newDir()
			}
			n = n.names[part]
		}
		return nil
	})
}

// List implements disk.FS.
func (d *Disk) List(dir string) ([]string, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	n, err := d.find(dir)
	if err != nil {
		return nil, err
	}
	names := slices.Sorted(maps.Keys(n.names))
	slices.Reverse(names) // callers must not rely on sorted names
	return names, nil
}

// Stat implements disk.FS.
func (d *Disk) Stat(name string) (fs.FileInfo, error) {
	f, err := d.Open(name)
	if err != nil {
		return nil, err
	}
	return f.Stat()
}

// Lock implements disk.FS.
func (d *Disk) Lock(name string) (io.Closer, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if n, err := d.find(name); err == nil && n.isLocked {
		return nil, disk.ErrLocked
	}
	n := &inode{isLocked: true}
	return &file{disk: d, inode: n, holdsLock: true}, d.link(name, n)
}

// FreeBytes implements disk.FS.
func (d *Disk) FreeBytes(string) (uint64, error) { return math.MaxUint64, nil }
