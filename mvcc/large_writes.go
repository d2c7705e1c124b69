package mvcc

import (
	"errors"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// tableBuffer is how many bytes of a new table are written at once.
const tableBuffer = 128 << 10

// bufferedTableFS writes tables in large pieces. Pebble writes each block of some kilobytes by
// itself. That would be a system call for every ten to forty writes of a client, and again at every
// compaction.
type bufferedTableFS struct {
	vfs.FS
	onBeginTable func() // Options.BeforeTableWrite, may be nil
	barrier      *logBarrier
}

// Unwrap returns the file system below.
func (fs bufferedTableFS) Unwrap() vfs.FS { return fs.FS }

// Create implements vfs.FS.
func (fs bufferedTableFS) Create(name string, category vfs.DiskWriteCategory) (vfs.File, error) {
	table := isTableOrBlob(name)
	if table && fs.onBeginTable != nil {
		fs.onBeginTable()
	}
	if table {
		if err := fs.barrier.pass(); err != nil {
			return nil, err
		}
	}
	f, err := fs.FS.Create(name, category)
	if err != nil || !table {
		return f, err
	}
	return &bufferedTableFile{File: f, buffer: make([]byte, 0, tableBuffer)}, nil
}

// bufferedTableFile is written from front to back by one goroutine, and is not read before it is
// closed.
type bufferedTableFile struct {
	vfs.File
	buffer []byte
}

func (f *bufferedTableFile) Write(b []byte) (int, error) {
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

func (f *bufferedTableFile) flush() error {
	b := f.buffer
	f.buffer = f.buffer[:0]
	if len(b) == 0 {
		return nil
	}
	_, err := f.File.Write(b)
	return err
}

func (f *bufferedTableFile) Sync() error { return errors.Join(f.flush(), f.File.Sync()) }

func (f *bufferedTableFile) SyncData() error { return errors.Join(f.flush(), f.File.SyncData()) }

// SyncTo may sync more than length. It then reports that everything is synced.
func (f *bufferedTableFile) SyncTo(length int64) (bool, error) {
	if err := f.flush(); err != nil {
		return false, err
	}
	return f.File.SyncTo(length)
}

func (f *bufferedTableFile) Close() error { return errors.Join(f.flush(), f.File.Close()) }
