package sm

import (
	"bufio"
	"errors"
	"fmt"
	"io"

	"github.com/redoubt-db/redoubt/mvcc"
)

// SnapshotSource is a state pinned by Prepare.
type SnapshotSource struct {
	machine     *Machine
	pinnedStore *openStore
	snapshot    *mvcc.Snapshot
	isShard     bool
}

// Prepare pins the state as of the last Apply, or of one of the commits of an Apply in progress. It
// is cheap. The SnapshotSource must be closed.
func (m *Machine) Prepare() (*SnapshotSource, error) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	h := m.currentStore.Load()
	if h == nil {
		return nil, errClosed
	}
	sn, err := h.store.Snapshot()
	if err != nil {
		return nil, err
	}
	h.refCount.Add(1)
	return &SnapshotSource{m, h, sn, m.Slots() != nil}, nil
}

// WriteTo writes the state. It may run concurrently with Apply and Recover. It returns an error
// once stop is closed.
func (s *SnapshotSource) WriteTo(w io.Writer, stop <-chan struct{}) error {
	return s.machine.Guard("a snapshot", func() error { return s.snapshot.WriteTo(w, stop) })
}

// Close releases the state.
func (s *SnapshotSource) Close() error {
	s.snapshot.Close()
	return s.pinnedStore.release()
}

// Recover durably replaces the state with one that SnapshotSource.WriteTo wrote. Readers see the
// old state until the whole stream is on disk, and no state while the new one is opened. After an
// error the Machine has the old state, or is closed if the stream was already on disk.
func (m *Machine) Recover(r io.Reader, stop <-chan struct{}) error {
	return m.RecoverIfFits(r, stop, nil)
}

// RecoverIfFits is Recover with the limit of mvcc.RestoreIfFits.
func (m *Machine) RecoverIfFits(r io.Reader, stop <-chan struct{}, fits func(bytes int64) bool) error {
	old := m.currentStore.Load()
	if old == nil {
		return errClosed
	}
	next := old.dirNumber + 1
	if err := m.receive(next, r, stop, fits); err != nil {
		return fmt.Errorf("recover from a snapshot: %w", err)
	}
	return m.replace(old, next, func() error { return nil })
}

// IsNoSpace reports whether RecoverIfFits has given up, and kept the old state.
func (m *Machine) IsNoSpace(err error) bool { return errors.Is(err, mvcc.ErrNoSpace) }

// RecoverInPlace is Recover for a disk without space for both states. It durably replaces the state
// by an empty one first, so the caller must keep the stream, and recover from it again after a
// crash. Readers see no state meanwhile. The files of the old state stay until its last
// SnapshotSource is closed.
func (m *Machine) RecoverInPlace(r io.Reader, stop <-chan struct{}) error {
	old := m.currentStore.Load()
	if old == nil {
		return errClosed
	}
	empty, next := old.dirNumber+1, old.dirNumber+2
	if err := m.createEmpty(empty); err != nil {
		return fmt.Errorf("discard the state before a snapshot: %w", err)
	}
	return m.replace(old, next, func() error {
		old.maintenance.Wait() // it keeps the old files, and could not finish once the new ones have filled the disk
		if err := m.receive(next, r, stop, nil); err != nil {
			return fmt.Errorf("recover from a snapshot: %w", err)
		}
		return m.fs().RemoveAll(m.path(empty))
	})
}

// createEmpty creates a store without entries, and then writes its name to CURRENT.
func (m *Machine) createEmpty(number int) error {
	if err := m.fs().RemoveAll(m.path(number)); err != nil {
		return err
	}
	store, err := mvcc.Open(m.storeOptions(m.path(number)))
	if err != nil {
		return err
	}
	if err := store.Close(); err != nil {
		return err
	}
	return m.setCurrent(number)
}

// replace removes a store that CURRENT no longer names, calls build, and opens the next store.
func (m *Machine) replace(old *openStore, next int, build func() error) error {
	m.snapshotLoadMu.Lock()
	defer m.snapshotLoadMu.Unlock()
	m.detach()
	counters := old.space.Counters // copied, so that the old state can be collected while the new one loads
	old.replacedBySnapshot = true
	if err := old.release(); err != nil {
		return fmt.Errorf("close the store that a snapshot replaced: %w", err)
	}
	if err := build(); err != nil {
		return err
	}
	h, err := m.loadStore(next, false)
	if err != nil {
		return fmt.Errorf("open the store of a snapshot: %w", err)
	}
	h.space.Counters = counters
	m.install(h)
	m.updateKeyless(true)
	return nil
}

// receive builds a store from the stream, and then writes its name to CURRENT.
func (m *Machine) receive(number int, r io.Reader, stop <-chan struct{}, fits func(bytes int64) bool) error {
	path := m.path(number)
	if err := m.fs().RemoveAll(path); err != nil {
		return err
	}
	err := mvcc.RestoreIfFits(m.storeOptions(path), bufio.NewReaderSize(r, recoverBuffer), stop, fits)
	if err == nil {
		err = m.setCurrent(number)
	}
	return err
}
