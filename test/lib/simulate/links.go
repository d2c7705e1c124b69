package simulate

import (
	"errors"
	"sync"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/redoubt-db/redoubt/replica/disk"
)

// LinkingFS is the simulated disk of a store, with hard links to that of its log. A link is a copy
// that catches up whenever it is opened. So it survives a crash only as far as the store has synced
// it, which a real link guarantees too.
type LinkingFS struct {
	vfs.FS
	log     disk.FS
	mu      sync.Mutex
	sources map[string]disk.File
}

// NewLinkingFS returns the file system for one process.
func NewLinkingFS(store vfs.FS, log disk.FS) *LinkingFS {
	return &LinkingFS{FS: store, log: log, sources: map[string]disk.File{}}
}

// Link implements vfs.FS for a file of the log.
func (l *LinkingFS) Link(logPath, path string) error {
	source, err := l.log.Open(logPath)
	if err != nil {
		return err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.sources[path] = source
	f, err := l.Create(path, vfs.WriteCategoryUnspecified)
	if err != nil {
		return err
	}
	return f.Close()
}

// Open implements vfs.FS.
func (l *LinkingFS) Open(path string, options ...vfs.OpenOption) (vfs.File, error) {
	if err := l.catchUp(path); err != nil {
		return nil, err
	}
	return l.FS.Open(path, options...)
}

func (l *LinkingFS) catchUp(path string) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	source := l.sources[path]
	if source == nil {
		return nil
	}
	info, err := source.Stat()
	if _, removed := l.Stat(path); err != nil || removed != nil {
		return errors.Join(err, removed)
	}
	content := make([]byte, info.Size())
	if _, err := source.ReadAt(content, 0); err != nil {
		return err
	}
	f, err := l.OpenReadWrite(path, vfs.WriteCategoryUnspecified)
	if err != nil {
		return err
	}
	_, err = f.WriteAt(content, 0)
	return errors.Join(err, f.Close())
}
