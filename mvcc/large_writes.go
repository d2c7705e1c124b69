package mvcc

import (
	"errors"
	"strings"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// tableBuffer is how many bytes of a new table are written at once.
const tableBuffer = 128 << 10

// largeWrites writes tables in large pieces. Pebble writes each block of some kilobytes by itself.
// That would be a system call for every ten to forty writes of a client, and again at every
// compaction.
type largeWrites struct {
	vfs.FS
	begin func() // Options.BeginTable, may be nil
}

// Unwrap returns the file system below.
func (fs largeWrites) Unwrap() vfs.FS { return fs.FS }

// Create implements vfs.FS.
func (fs largeWrites) Create(name string, category vfs.DiskWriteCategory) (vfs.File, error) {
	table := strings.HasSuffix(name, ".sst")
	if table && fs.begin != nil {
		fs.begin()
	}
	f, err := fs.FS.Create(name, category)
	if err != nil || !table {
		return f, err
	}
	return &tableFile{File: f, buffer: make([]byte, 0, tableBuffer)}, nil
}

// tableFile is written from front to back by one goroutine, and is not read before it is closed.
type tableFile struct {
	vfs.File
	buffer []byte
}

func (f *tableFile) Write(b []byte) (int, error) {
	if len(f.buffer)+len(b) > cap(f.buffer) {
		if err := f.flush(); err != nil {
			return 0, err
		}
	}
	if len(b) >= cap(f.buffer) {
		return f.File.Write(b)
	}
	f.buffer = append(f.buffer, b...)
	return len(b), nil
}

func (f *tableFile) flush() error {
	b := f.buffer
	f.buffer = f.buffer[:0]
	if len(b) == 0 {
		return nil
	}
	_, err := f.File.Write(b)
	return err
}

func (f *tableFile) Sync() error { return errors.Join(f.flush(), f.File.Sync()) }

func (f *tableFile) SyncData() error { return errors.Join(f.flush(), f.File.SyncData()) }

// SyncTo may sync more than length. It then reports that everything is synced.
func (f *tableFile) SyncTo(length int64) (bool, error) {
	if err := f.flush(); err != nil {
		return false, err
	}
	return f.File.SyncTo(length)
}

func (f *tableFile) Close() error { return errors.Join(f.flush(), f.File.Close()) }
