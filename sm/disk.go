package sm

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/mvcc"
)

// The Machine's directory holds the file CURRENT, which names the store in use, and that store:
//
//	CURRENT      "store-3\n"
//	store-3/     the files of mvcc
//
// A snapshot is received into a new store next to the current one. Then CURRENT is replaced
// atomically. Open removes stores that CURRENT does not name, since they are left over from an
// incomplete snapshot, or from the state before a snapshot.
const (
	currentName  = "CURRENT"
	tempSuffix   = ".new"
	storePrefix  = "store-"
	storeFirst   = 1
	currentBytes = 64 // more than CURRENT ever holds

	// recoverBuffer saves mvcc's reader from asking for single bytes.
	recoverBuffer = 256 << 10
)

// ErrDamaged means that the directory is not as this program left it.
var ErrDamaged = errors.New("sm: the data directory is damaged")

// ErrNewer is part of each error about a row, an entry or a snapshot that only a newer program can
// read.
var ErrNewer = mvcc.ErrNewerFormat

// openStore is a store and the data read from it when it was opened. It is closed when neither the
// Machine nor a snapshot uses it any more.
type openStore struct {
	dirNumber          int
	store              *mvcc.Store
	space              *keyspace.Space
	members            []Member
	alarms             []Alarm
	replicationSource  ReplicationSource
	semantics          uint64
	refCount           atomic.Int32
	maintenance        sync.WaitGroup // the calls of withStore
	replacedBySnapshot bool           // a snapshot has replaced the store, so the last release removes its files
	removeFiles        func()         // removes the files
}

// Open opens the Machine in dir, which it creates if necessary. It returns the index of the last
// entry that is durable there. Later entries have to be applied again.
func (m *Machine) Open(dir string) (applied uint64, err error) {
	if m.currentStore.Load() != nil {
		return 0, fmt.Errorf("sm: %s is open", m.dir)
	}
	m.dir = dir
	if err := m.makeDir(dir); err != nil {
		return 0, fmt.Errorf("make the data directory: %w", err)
	}
	if m.IsInMemory() {
		if err := m.loadFromDisk(); err != nil {
			return 0, err
		}
	}
	number, err := m.readCurrent()
	if err != nil {
		return 0, err
	}
	if err := m.removeUnusedStores(number); err != nil {
		return 0, err
	}
	h, err := m.loadStore(max(number, storeFirst), number == 0)
	if err != nil {
		return 0, err
	}
	if number == 0 {
		if err := m.initCurrent(h); err != nil {
			return 0, errors.Join(err, h.store.Close())
		}
	}
	m.install(h)
	return h.store.Applied(), nil
}

// makeDir creates dir and syncs its parent. Otherwise a power loss could remove the directory with
// the files that were synced in it.
func (m *Machine) makeDir(dir string) error {
	fs := m.fs()
	if _, err := fs.Stat(dir); err == nil {
		return nil
	}
	parent := fs.PathDir(dir)
	if parent != dir {
		if err := m.makeDir(parent); err != nil {
			return err
		}
	}
	if err := fs.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	return m.syncDir(parent)
}

// initCurrent makes the first store the current one. CURRENT is written last, so a directory
// without it has no state.
func (m *Machine) initCurrent(h *openStore) error {
	if applied := h.store.Applied(); applied != 0 {
		return fmt.Errorf("%w: %s has %d entries and no %s names it", ErrDamaged, m.path(h.dirNumber), applied, currentName)
	}
	return m.setCurrent(h.dirNumber)
}

// readCurrent returns the number in CURRENT, or 0 if there is no such file.
func (m *Machine) readCurrent() (int, error) {
	f, err := m.fs().Open(m.fs().PathJoin(m.dir, currentName))
	if errors.Is(err, fs.ErrNotExist) {
		return 0, nil
	}
	if err != nil {
		return 0, err
	}
	b, err := io.ReadAll(io.LimitReader(f, currentBytes))
	if err := errors.Join(err, f.Close()); err != nil {
		return 0, err
	}
	number := storeNumber(strings.TrimSuffix(string(b), "\n"))
	if number == 0 {
		return 0, fmt.Errorf("%w: %s says %q", ErrDamaged, currentName, b)
	}
	if _, err := m.fs().Stat(m.path(number)); err != nil {
		return 0, fmt.Errorf("%w: %s names %s: %w", ErrDamaged, currentName, storeName(number), err)
	}
	return number, nil
}

func storeName(number int) string { return storePrefix + strconv.Itoa(number) }

// storeNumber returns the number in a store's name, or 0 for other names.
func storeNumber(name string) int {
	digits, ok := strings.CutPrefix(name, storePrefix)
	n, err := strconv.Atoi(digits)
	if !ok || err != nil || n < storeFirst || storeName(n) != name {
		return 0
	}
	return n
}

// RemoveUnusedStores frees the space of an interrupted Recover in dir, as Open would. No Machine
// may have it open.
func RemoveUnusedStores(dir string) error {
	m := &Machine{dir: dir}
	number, err := m.readCurrent()
	if err != nil || number == 0 {
		return err
	}
	return m.removeUnusedStores(number)
}

// removeUnusedStores removes stores that CURRENT does not name. If there is no CURRENT, only the
// first store may exist.
func (m *Machine) removeUnusedStores(current int) error {
	names, err := m.fs().List(m.dir)
	if err != nil {
		return err
	}
	for _, name := range names {
		n := storeNumber(filepath.Base(name))
		if n == 0 || n == max(current, storeFirst) {
			continue
		}
		if current == 0 {
			return fmt.Errorf("%w: %s exists without %s", ErrDamaged, storeName(n), currentName)
		}
		if err := m.fs().RemoveAll(m.path(n)); err != nil {
			return fmt.Errorf("remove a store no longer in use: %w", err)
		}
	}
	return nil
}

// setCurrent writes a store's name to CURRENT, durably.
func (m *Machine) setCurrent(number int) error {
	return m.replaceFile(currentName, []byte(storeName(number)+"\n"))
}

// replaceFile writes a file of the directory, atomically and durably.
func (m *Machine) replaceFile(name string, content []byte) error {
	fs := m.fs()
	temp := fs.PathJoin(m.dir, name+tempSuffix)
	f, err := fs.Create(temp, vfs.WriteCategoryUnspecified)
	if err != nil {
		return err
	}
	_, err = f.Write(content)
	if err == nil {
		err = f.Sync()
	}
	if err := errors.Join(err, f.Close()); err != nil {
		return err
	}
	if err := m.syncDir(m.dir); err != nil { // so that the store is found under its name after a power loss
		return err
	}
	if err := fs.Rename(temp, fs.PathJoin(m.dir, name)); err != nil {
		return err
	}
	return m.syncDir(m.dir)
}

func (m *Machine) syncDir(dir string) error {
	d, err := m.fs().OpenDir(dir)
	if err != nil {
		return err
	}
	return errors.Join(d.Sync(), d.Close())
}

// fs returns the file system of the stores.
func (m *Machine) fs() vfs.FS {
	if m.IsInMemory() {
		return m.o.Memory
	}
	return m.diskFS()
}

func (m *Machine) diskFS() vfs.FS {
	if m.o.StoreOptions.FS != nil {
		return m.o.StoreOptions.FS
	}
	return vfs.Default
}

func (m *Machine) path(number int) string { return m.fs().PathJoin(m.dir, storeName(number)) }

// loadStore opens a store, fills it if it is new, and reads the Machine's meta rows.
func (m *Machine) loadStore(number int, isNew bool) (*openStore, error) {
	o := m.o.StoreOptions
	o.Dir, o.FS = m.path(number), m.fs()
	o.MustExist, o.LogFileBytesMax = !isNew, m.logFileLimit
	o.AllowsLongReferences = m.allowsLongReferences
	store, err := mvcc.Open(o)
	if err != nil {
		return nil, err
	}
	if fill := m.o.LoadInitialKeys; isNew && fill != nil {
		if err := fill(store); err != nil {
			return nil, errors.Join(err, store.Close())
		}
	}
	s, err := decodeState(store.Meta(stateName))
	if err != nil {
		return nil, errors.Join(err, store.Close())
	}
	members, err := decodeMembers(store.Meta(membersName))
	if err != nil {
		return nil, errors.Join(err, store.Close())
	}
	alarms, err := decodeAlarms(store.Meta(alarmsName))
	if err != nil {
		return nil, errors.Join(err, store.Close())
	}
	version, err := m.decodeSemantics(store.Meta(semanticsName))
	if err != nil {
		return nil, errors.Join(err, store.Close())
	}
	source, err := decodeSource(store.Meta(sourceName))
	if err != nil {
		return nil, errors.Join(err, store.Close())
	}
	slots, err := decodeSlots(store.Meta(slotsName))
	if err != nil {
		return nil, errors.Join(err, store.Close())
	}
	m.state = s
	h := &openStore{dirNumber: number, store: store, space: keyspace.Open(store), members: members, alarms: alarms,
		replicationSource: source,
		semantics:         version}
	h.space.SetSemantics(keyspace.SemanticsVersion(version))
	h.space.SetSlots(slots)
	h.space.AccessTracking = m.o.AccessTracking
	h.refCount.Store(1)
	h.removeFiles = func() {
		_ = o.FS.RemoveAll(o.Dir) // the next Open removes what is left, and reports errors
	}
	return h, nil
}

// install makes h the Machine's state.
func (m *Machine) install(h *openStore) {
	m.lastExecutedIndex, m.committedCompactedRev = h.store.Applied(), h.store.Compacted()
	m.logTimeMillis.Store(m.state.logTimeMillis)
	m.semantics.Store(h.semantics)
	m.batch = nil
	m.uncommittedBatches = m.uncommittedBatches[:0]
	m.fatalErr = nil
	m.keyless.isPlaceholder = h.store.Meta(savedIndexName) != nil
	m.setSource(h.replicationSource)
	m.mu.Lock()
	m.currentStore.Store(h)
	m.mu.Unlock()
	m.setMembers(h.members)
	m.setAlarms(h.alarms)
	m.notifyUsers(h)
	m.publishSlots()
}

// detach waits for readers, and removes the state from the Machine. It returns that state.
func (m *Machine) detach() *openStore {
	m.closing.Store(true)
	defer m.closing.Store(false)
	m.mu.Lock()
	defer m.mu.Unlock()
	h := m.currentStore.Swap(nil)
	if h != nil {
		h.space.DropPinned()
	}
	return h
}

func (s *openStore) release() error {
	if s.refCount.Add(-1) > 0 {
		return nil
	}
	err := s.store.Close()
	if s.replacedBySnapshot {
		s.removeFiles()
	}
	return err
}

// Sync returns when everything applied is durable.
func (m *Machine) Sync() error {
	h := m.currentStore.Load()
	if h == nil {
		return errClosed
	}
	return h.store.Flush()
}

// FlushAsync is Sync without waiting: it closes the channel when everything is durable. It may run
// concurrently with Apply and Recover, but not with Close.
func (m *Machine) FlushAsync() (flushed <-chan struct{}, err error) {
	err = m.withStore(func(store *mvcc.Store) (err error) {
		flushed, err = store.FlushAsync()
		return err
	})
	return flushed, err
}

// Close flushes and closes the Machine. Each [SnapshotSource] must be closed first.
func (m *Machine) Close() error {
	h := m.detach()
	if h == nil {
		return nil
	}
	m.batch, m.uncommittedBatches = nil, m.uncommittedBatches[:0]
	return h.release()
}
