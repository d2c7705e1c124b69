package powerloss

import (
	"math/rand/v2"
	"sync"
	"sync/atomic"

	pebblevfs "github.com/cockroachdb/pebble/v2/vfs"

	"github.com/redoubt-db/redoubt/replica/disk"
	"github.com/redoubt-db/redoubt/test/lib/memdisk"
)

// moment is when the power goes. It is the same moment for both file systems, at a chosen operation
// on either of them.
//
// Both are copied, which takes a while. So operations that change the store have to wait meanwhile,
// even those that have begun, and the log is copied first. Otherwise the store's copy might be
// older than a flush, and the log's newer. Then the log would have a snapshot with an index that
// the store does not reach. The replica rightly refuses that, and no real disk causes it.
type moment struct {
	sync.RWMutex // shared by operations that change the store

	on     *disks
	rng    *rand.Rand
	before func() // called first: what clients know by then must survive
	once   sync.Once
	gone   chan struct{}
	after  *disks // what survived

	operations atomic.Int64 // number left until the power goes; below 1 it stays on
	atSync     atomic.Int64 // value for operations when a snapshot of the log begins
}

func newMoment(on *disks, seed uint64, before func()) *moment {
	return &moment{on: on, rng: rand.New(rand.NewPCG(seed, 2)), before: before, gone: make(chan struct{})}
}

// cut is the power loss. A random part of the store's unsynced bytes survives.
func (m *moment) cut() {
	m.once.Do(func() {
		m.Lock()
		defer m.Unlock()
		m.before()
		log := m.on.raft.AfterPowerLoss()
		store := m.on.store.CrashClone(pebblevfs.CrashCloneCfg{UnsyncedDataPercent: m.rng.IntN(101), RNG: m.rng})
		m.after = &disks{raft: log, store: store}
		close(m.gone)
	})
}

// operation is called before each change on either file system.
func (m *moment) operation() {
	if m.operations.Load() > 0 && m.operations.Add(-1) == 0 {
		m.cut()
	}
}

// flush is called when the machine has to become durable before the log is cut.
func (m *moment) flush() {
	if n := m.atSync.Swap(0); n > 0 {
		m.operations.Store(n)
	}
}

func (m *moment) raft() disk.FS {
	m.on.raft.Before = func(memdisk.Op) error {
		m.operation()
		return nil
	}
	return m.on.raft
}

func (m *moment) store() pebblevfs.FS { return storeFS{m.on.store, m} }

// change runs an operation on the store.
func (m *moment) change(op func()) {
	m.operation()
	m.RLock()
	defer m.RUnlock()
	op()
}

// storeFS is the store's file system as its node sees it.
type storeFS struct {
	pebblevfs.FS
	m *moment
}

func (fs storeFS) file(open func() (pebblevfs.File, error)) (f pebblevfs.File, err error) {
	fs.m.change(func() { f, err = open() })
	if err != nil {
		return nil, err
	}
	return storeFile{f, fs.m}, nil
}

func (fs storeFS) Create(name string, category pebblevfs.DiskWriteCategory) (pebblevfs.File, error) {
	return fs.file(func() (pebblevfs.File, error) { return fs.FS.Create(name, category) })
}

func (fs storeFS) OpenReadWrite(
	name string, category pebblevfs.DiskWriteCategory, opts ...pebblevfs.OpenOption,
) (pebblevfs.File, error) {
	return fs.file(func() (pebblevfs.File, error) { return fs.FS.OpenReadWrite(name, category, opts...) })
}

func (fs storeFS) OpenDir(name string) (pebblevfs.File, error) {
	return fs.file(func() (pebblevfs.File, error) { return fs.FS.OpenDir(name) })
}

func (fs storeFS) ReuseForWrite(old, name string, category pebblevfs.DiskWriteCategory) (pebblevfs.File, error) {
	return fs.file(func() (pebblevfs.File, error) { return fs.FS.ReuseForWrite(old, name, category) })
}

func (fs storeFS) Link(old, name string) (err error) {
	fs.m.change(func() { err = fs.FS.Link(old, name) })
	return err
}

func (fs storeFS) Remove(name string) (err error) {
	fs.m.change(func() { err = fs.FS.Remove(name) })
	return err
}

func (fs storeFS) RemoveAll(name string) (err error) {
	fs.m.change(func() { err = fs.FS.RemoveAll(name) })
	return err
}

func (fs storeFS) Rename(old, name string) (err error) {
	fs.m.change(func() { err = fs.FS.Rename(old, name) })
	return err
}

func (fs storeFS) Unwrap() pebblevfs.FS { return fs.FS }

// storeFile is a file that may change.
type storeFile struct {
	pebblevfs.File
	m *moment
}

func (f storeFile) Write(b []byte) (n int, err error) {
	f.m.change(func() { n, err = f.File.Write(b) })
	return n, err
}

func (f storeFile) WriteAt(b []byte, at int64) (n int, err error) {
	f.m.change(func() { n, err = f.File.WriteAt(b, at) })
	return n, err
}

func (f storeFile) Sync() (err error) {
	f.m.change(func() { err = f.File.Sync() })
	return err
}

func (f storeFile) SyncData() (err error) {
	f.m.change(func() { err = f.File.SyncData() })
	return err
}

func (f storeFile) SyncTo(length int64) (full bool, err error) {
	f.m.change(func() { full, err = f.File.SyncTo(length) })
	return full, err
}
