package sm

import (
	"bufio"
	"fmt"
	"io"

	"github.com/redoubt-db/redoubt/mvcc"
)

// Source is a state pinned by Prepare.
type Source struct {
	home  *home
	sn    *mvcc.Snapshot
	shard bool
}

// Prepare pins the state as of the last Apply, or of one of the commits of an Apply that is under way. It is cheap. The Source must be closed.
func (m *Machine) Prepare() (*Source, error) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	h := m.home.Load()
	if h == nil {
		return nil, errClosed
	}
	sn, err := h.store.Snapshot()
	if err != nil {
		return nil, err
	}
	h.refs.Add(1)
	return &Source{h, sn, m.Slots() != nil}, nil
}

// WriteTo writes the state, also beside Apply and Recover. It returns an error once stop is closed.
func (s *Source) WriteTo(w io.Writer, stop <-chan struct{}) error { return s.sn.WriteTo(w, stop) }

// Close releases the state.
func (s *Source) Close() error {
	s.sn.Close()
	return s.home.release()
}

// Recover replaces the state by one that Source.WriteTo wrote, durably. Readers see the old state until the whole stream is on disk, and none while the
// new one is opened. After an error the Machine has the old state, or is closed if the stream was on disk already.
func (m *Machine) Recover(r io.Reader, stop <-chan struct{}) error {
	old := m.home.Load()
	if old == nil {
		return errClosed
	}
	next := old.number + 1
	if err := m.receive(next, r, stop); err != nil {
		return fmt.Errorf("recover from a snapshot: %w", err)
	}
	m.loading.Lock()
	defer m.loading.Unlock()
	m.leave()
	old.replaced = true
	if err := old.release(); err != nil {
		return fmt.Errorf("close the store that a snapshot replaced: %w", err)
	}
	h, err := m.enter(next, nil)
	if err != nil {
		return fmt.Errorf("open the store of a snapshot: %w", err)
	}
	m.use(h)
	return nil
}

// receive makes a store of the stream, and then writes its name to CURRENT.
func (m *Machine) receive(number int, r io.Reader, stop <-chan struct{}) error {
	path := m.path(number)
	if err := m.fs().RemoveAll(path); err != nil {
		return err
	}
	err := mvcc.Restore(m.at(path), bufio.NewReaderSize(r, recoverBuffer), stop)
	if err == nil {
		err = m.setCurrent(number)
	}
	return err
}
