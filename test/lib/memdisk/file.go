package memdisk

import (
	"bytes"
	"io/fs"
	"maps"
	"path"
	"slices"
	"time"
)

const sectorBytes = 512 // written atomically

// inode is a file or a directory, as the kernel's cache has it and as the disk has it.
type inode struct {
	names, syncedNames map[string]*inode // nil for a file
	data, syncedData   []byte
	dirtySectors       []int // their offsets; one may appear twice
	isLocked           bool
}

func newDir() *inode { return &inode{names: map[string]*inode{}, syncedNames: map[string]*inode{}} }

// clone makes a deep copy. A renamed file has two names, so copies has those that are made already.
func (n *inode) clone(copies map[*inode]*inode) *inode {
	if c := copies[n]; c != nil {
		return c
	}
	c := &inode{
		names: maps.Clone(n.names), syncedNames: maps.Clone(n.syncedNames),
		data: slices.Clone(n.data), syncedData: slices.Clone(n.syncedData), dirtySectors: slices.Clone(n.dirtySectors),
	}
	copies[n] = c
	for _, names := range []map[string]*inode{c.names, c.syncedNames} {
		for name, child := range names {
			names[name] = child.clone(copies)
		}
	}
	return c
}

func (n *inode) afterPowerLoss(survives func() bool) *inode {
	data := slices.Clone(n.syncedData)
	for _, offset := range slices.Compact(slices.Sorted(slices.Values(n.dirtySectors))) {
		if survives() {
			data = writeAt(data, n.sector(offset), offset)
		}
	}
	names := maps.Clone(n.syncedNames)
	if !maps.Equal(names, n.names) && survives() {
		names = maps.Clone(n.names)
	}
	for _, name := range slices.Sorted(maps.Keys(names)) {
		names[name] = names[name].afterPowerLoss(survives)
	}
	return &inode{names: names, syncedNames: maps.Clone(names), data: data, syncedData: slices.Clone(data)}
}

func (n *inode) sector(offset int) []byte { return n.data[offset:min(offset+sectorBytes, len(n.data))] }

func writeAt(data, b []byte, offset int) []byte {
	data = append(data, make([]byte, max(0, offset+len(b)-len(data)))...)
	copy(data[offset:], b)
	return data
}

// file implements disk.File.
type file struct {
	*inode
	disk      *Disk
	name      string
	holdsLock bool
}

func (f *file) ReadAt(b []byte, offset int64) (int, error) {
	f.disk.mu.Lock()
	defer f.disk.mu.Unlock()
	return bytes.NewReader(f.data).ReadAt(b, offset)
}

func (f *file) WriteAt(b []byte, offset int64) (n int, err error) {
	err = f.disk.do(Write, func() error {
		f.data, n = writeAt(f.data, b, int(offset)), len(b)
		for at := int(offset - offset%sectorBytes); at < int(offset)+n; at += sectorBytes {
			f.dirtySectors = append(f.dirtySectors, at)
		}
		return nil
	})
	return n, err
}

func (f *file) Sync() error {
	return f.disk.do(Sync, func() error {
		for _, offset := range f.dirtySectors {
			f.syncedData = writeAt(f.syncedData, f.sector(offset), offset)
		}
		f.dirtySectors, f.syncedNames = f.dirtySectors[:0], maps.Clone(f.names)
		return nil
	})
}

func (f *file) SyncData() error { return f.Sync() }

func (f *file) Close() error {
	f.disk.mu.Lock()
	defer f.disk.mu.Unlock()
	if f.holdsLock {
		f.isLocked = false
	}
	return nil
}

func (f *file) Stat() (fs.FileInfo, error) {
	f.disk.mu.Lock()
	defer f.disk.mu.Unlock()
	if f.names != nil {
		return fileInfo{name: f.name, mode: fs.ModeDir | 0o700}, nil
	}
	return fileInfo{name: f.name, mode: 0o600, size: int64(len(f.data))}, nil
}

type fileInfo struct {
	name string
	mode fs.FileMode
	size int64
}

func (i fileInfo) Name() string       { return path.Base(i.name) }
func (i fileInfo) Size() int64        { return i.size }
func (i fileInfo) Mode() fs.FileMode  { return i.mode }
func (i fileInfo) IsDir() bool        { return i.mode.IsDir() }
func (i fileInfo) ModTime() time.Time { return time.Time{} }
func (i fileInfo) Sys() any           { return nil }
