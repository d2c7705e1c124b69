package replica

import (
	"errors"
	"testing"
)

// hungFlusher's flushes hang until the test ends them.
type hungFlusher struct {
	*counting
	started chan chan struct{}
}

func (m hungFlusher) Sync() error { return errors.New("the machine is synced while entries wait") }

func (m hungFlusher) FlushAsync() (<-chan struct{}, error) {
	flushed, err := make(chan struct{}), m.counting.Sync()
	m.started <- flushed
	return flushed, err
}

// The snapshot is recorded after the flush, and has no entry that was applied during it.
func TestNoWriteWaitsForTheFlushOfACompaction(t *testing.T) {
	m := hungFlusher{newCounting(), make(chan chan struct{}, 1)}
	r := mustOpen(t, testOptions(t, m))
	proposeAll(t, r, numbers(3))
	durable, compacted := r.Applied(), make(chan error, 1)
	go func() { compacted <- r.Snapshot() }()
	flushed := await(t, m.started)
	proposeAll(t, r, numbers(3))
	if index := r.raftLog.Summary().Snapshot.Index; index != 0 {
		t.Errorf("a snapshot of %d is recorded before its flush", index)
	}
	close(flushed)
	if err := await(t, compacted); err != nil || r.raftLog.Summary().Snapshot.Index != durable {
		t.Errorf("snapshot of %d, %v; want %d", r.raftLog.Summary().Snapshot.Index, err, durable)
	}
}
