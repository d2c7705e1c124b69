package replica

import (
	"fmt"
	"io"
	"iter"
	"sync/atomic"

	"github.com/lni/dragonboat/v4/statemachine"
)

// Machine is the state machine of a replica: sm.Machine, or the counting machine of this package's
// tests. Calls of Apply, Sync, Prepare, Recover and Close do not overlap. A SnapshotSource's
// WriteTo runs concurrently with all of them except Close.
type Machine interface {
	// Open opens the machine's own directory and returns the last durable
	// applied index, 0 for a new one. It is called once, before any other method.
	Open(dir string) (applied uint64, err error)
	// Apply applies committed entries in order, each given by its index and its data. The data
	// belong to the log and must not be kept after Apply returns. An error stops the node, since a
	// replica must not skip a committed entry.
	Apply(entries iter.Seq2[uint64, []byte]) error
	// Sync returns when everything applied is durable.
	Sync() error
	// Prepare pins the current state for a snapshot. It is cheap.
	Prepare() (SnapshotSource, error)
	// Recover replaces the state by one that SnapshotSource.WriteTo wrote. It may return an error
	// once stop is closed.
	Recover(r io.Reader, stop <-chan struct{}) error
	// Close flushes and closes.
	Close() error
}

// SnapshotSource is a state pinned by Machine.Prepare.
type SnapshotSource interface {
	// WriteTo writes the pinned state, concurrently with Apply. It may return an error once stop is
	// closed.
	WriteTo(w io.Writer, stop <-chan struct{}) error
	// Close releases the pinned state. It is called exactly once.
	Close() error
}

// Flusher is implemented by machines that can write their memory to disk without stalling Apply.
// Before the log is compacted the replica waits for such a flush. The Sync that follows, which does
// stall Apply, is then short.
type Flusher interface {
	FlushAsync() (<-chan struct{}, error)
}

// Footprinter is implemented by machines that can tell which keys an entry may change before they
// apply it: see Replica.IsCurrentFor.
type Footprinter interface {
	// Footprint calls touch with each such key, and returns a time beyond which the entry does not
	// advance log time. If known is false, the entry may change anything. It runs concurrently with
	// the other methods, and must not block.
	Footprint(entry []byte, touch func(key []byte)) (logTimeMillis int64, known bool)
}

// machineAdapter is the machine as dragonboat sees it.
//
// The Replica opens and closes the machine, not the adapter. So errors of Open or Close are
// returned to the Replica's caller, whereas dragonboat would panic.
type machineAdapter struct {
	machine      Machine
	indexAtOpen  uint64
	appliedIndex *atomic.Uint64

	applyingIndex      *atomic.Uint64 // the last entry passed to the machine
	installingSnapshot *atomic.Bool
	onBatch            func(last uint64, bytes int)
	crashMarker        *applyCrashMarker
	onOpen             func()
}

var _ statemachine.IOnDiskStateMachine = (*machineAdapter)(nil)

func (d *machineAdapter) Open(<-chan struct{}) (uint64, error) {
	d.onOpen()
	return d.indexAtOpen, nil
}

func (d *machineAdapter) Update(entries []statemachine.Entry) ([]statemachine.Entry, error) {
	if len(entries) == 0 {
		return entries, nil
	}
	last := entries[len(entries)-1].Index
	d.applyingIndex.Store(last)
	err := d.machine.Apply(func(yield func(uint64, []byte) bool) {
		for i := range entries {
			d.crashMarker.begin(entries[i].Index, entries[i].Cmd)
			if !yield(entries[i].Index, entries[i].Cmd) {
				return
			}
		}
	})
	if err != nil {
		return nil, fmt.Errorf("apply entries up to %d: %w", last, err)
	}
	d.crashMarker.end(last)
	d.appliedIndex.Store(last)
	bytes := 0
	for i := range entries {
		bytes += len(entries[i].Cmd)
	}
	d.onBatch(last, bytes)
	return entries, nil
}

func (d *machineAdapter) Lookup(any) (any, error) {
	panic("replica: the machine is read directly, never through Lookup")
}

func (d *machineAdapter) Sync() error { return d.machine.Sync() }

func (d *machineAdapter) PrepareSnapshot() (any, error) { return d.machine.Prepare() }

func (d *machineAdapter) SaveSnapshot(source any, w io.Writer, stop <-chan struct{}) error {
	src := source.(SnapshotSource)
	err := src.WriteTo(w, stop)
	if closeErr := src.Close(); err == nil {
		err = closeErr
	}
	if err == nil {
		return nil
	}
	if stopped(stop) {
		return statemachine.ErrSnapshotStopped
	}
	return err
}

func (d *machineAdapter) RecoverFromSnapshot(r io.Reader, stop <-chan struct{}) error {
	d.installingSnapshot.Store(true)
	defer d.installingSnapshot.Store(false)
	err := d.machine.Recover(r, stop)
	if err != nil && stopped(stop) {
		return statemachine.ErrSnapshotStopped
	}
	return err
}

func (d *machineAdapter) Close() error { return nil }

func stopped(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}
