package simnode

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"

	"github.com/redoubt-db/redoubt/replica/disk"
)

// Disk is a data directory. As the file system of Raft's files, it knows how to undo their unsynced
// writes. Names, and the files of other packages, count as durable at once.
type Disk struct {
	disk.OS
	world *World
	dir   string

	mu       sync.Mutex
	unsynced map[uint64][]overwritten // by inode, oldest first
}

// overwritten is what a write has replaced.
type overwritten struct {
	offset, fileBytes int64
	data              []byte
}

func (w *World) newDisk() *Disk {
	return &Disk{world: w, dir: w.NewDir(), unsynced: map[uint64][]overwritten{}}
}

func inodeOf(info fs.FileInfo) uint64 { return info.Sys().(*syscall.Stat_t).Ino }

// Dir returns the path of the directory.
func (d *Disk) Dir() string { return d.dir }

// Create implements disk.FS.
func (d *Disk) Create(name string) (disk.File, error) {
	f, err := d.track(d.OS.Create(name))
	if err == nil {
		err = f.Sync() // the inode may have been that of another file
	}
	return f, err
}

// Open implements disk.FS.
func (d *Disk) Open(name string) (disk.File, error) { return d.track(d.OS.Open(name)) }

func (d *Disk) track(f disk.File, err error) (disk.File, error) {
	if err != nil {
		return nil, err
	}
	info, err := f.Stat()
	if err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return &trackedFile{f, d, inodeOf(info)}, nil
}

type trackedFile struct {
	disk.File
	disk  *Disk
	inode uint64
}

func (f *trackedFile) WriteAt(b []byte, offset int64) (int, error) {
	info, err := f.Stat()
	if err != nil {
		return 0, err
	}
	old := overwritten{offset, info.Size(), make([]byte, max(0, min(int64(len(b)), info.Size()-offset)))}
	if _, err := f.ReadAt(old.data, offset); err != nil && err != io.EOF {
		return 0, err
	}
	f.disk.mu.Lock()
	defer f.disk.mu.Unlock()
	f.disk.unsynced[f.inode] = append(f.disk.unsynced[f.inode], old)
	return f.File.WriteAt(b, offset)
}

func (f *trackedFile) Sync() error {
	f.disk.mu.Lock()
	defer f.disk.mu.Unlock()
	delete(f.disk.unsynced, f.inode)
	return nil
}

func (f *trackedFile) SyncData() error { return f.Sync() }

// walk visits everything below the directory, parents first.
func (d *Disk) walk(visit func(path string, info fs.FileInfo) error) {
	d.world.check(filepath.Walk(d.dir, func(path string, info fs.FileInfo, err error) error {
		if err != nil || path == d.dir {
			return err
		}
		return visit(path, info)
	}))
}

// clone preserves hard links, and which writes are unsynced.
func (d *Disk) clone() *Disk {
	clone, copies := d.world.newDisk(), map[uint64]string{}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.walk(func(path string, info fs.FileInfo) error {
		target, inode := clone.dir+strings.TrimPrefix(path, d.dir), inodeOf(info)
		if info.IsDir() {
			return os.Mkdir(target, 0o700)
		}
		if first := copies[inode]; first != "" {
			return os.Link(first, target)
		}
		copies[inode] = target
		data, err := os.ReadFile(path)
		if err == nil {
			err = os.WriteFile(target, data, info.Mode())
		}
		if err != nil || d.unsynced[inode] == nil {
			return err
		}
		copied, err := os.Stat(target)
		if err == nil {
			clone.unsynced[inodeOf(copied)] = slices.Clone(d.unsynced[inode])
		}
		return err
	})
	return clone
}

func (d *Disk) loseUnsynced() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.walk(func(path string, info fs.FileInfo) error {
		writes := d.unsynced[inodeOf(info)]
		if writes == nil || info.IsDir() {
			return nil
		}
		f, err := os.OpenFile(path, os.O_WRONLY, 0)
		if err != nil {
			return err
		}
		for _, old := range slices.Backward(writes) {
			_, writeErr := f.WriteAt(old.data, old.offset)
			err = errors.Join(err, writeErr)
		}
		return errors.Join(err, f.Truncate(writes[0].fileBytes), f.Close())
	})
	clear(d.unsynced)
}
