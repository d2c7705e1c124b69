package replica

import (
	"errors"
	"io"
	"iter"
	"strings"
	"testing"
	"time"
)

// forgetful is a machine in memory that keeps one byte of each entry.
type forgetful struct {
	*counting
	send func() error // is called for each snapshot
}

func (forgetful) LoadKeyless() (uint64, error) { return 0, nil }
func (forgetful) SaveKeyless() error           { return nil }
func (forgetful) RemoveFromDisk() error        { return nil }

func (m forgetful) Apply(entries iter.Seq2[uint64, []byte]) error {
	for index, data := range entries {
		if err := m.apply(Entry{index, data[:1]}); err != nil {
			return err
		}
	}
	return nil
}

func (m forgetful) Prepare() (SnapshotSource, error) {
	source, err := m.counting.Prepare()
	return failingSource{source, m.send}, err
}

type failingSource struct {
	SnapshotSource
	send func() error
}

func (s failingSource) WriteTo(w io.Writer, stop <-chan struct{}) error {
	if err := s.send(); err != nil {
		return err
	}
	return s.SnapshotSource.WriteTo(w, stop)
}

// At full speed, the writes during each snapshot exceed the memory for the log, or that for the
// replaced values of the state.
func TestMemberInMemoryCatchesUpUnderHeavyWrites(t *testing.T) {
	const snapshotTime, limit, unlimited = 250 * time.Millisecond, 4 << 20, 1 << 40
	for _, test := range []struct {
		name                 string
		logBytes, stateBytes uint64
		isForwarded          bool
	}{
		{"log", limit, unlimited, false},
		{"state, and writes at another member", unlimited, limit, true},
	} {
		t.Run(test.name, func(t *testing.T) {
			var leader *Replica
			send := func() error {
				before := leader.AppliedBytes()
				if <-time.After(snapshotTime); leader.AppliedBytes()-before > test.stateBytes {
					return errors.New("too much was replaced")
				}
				return nil
			}
			options := func() Options {
				o := testOptions(t, forgetful{newCounting(), send})
				o.InMemory, o.SnapshotLogBytesMax = true, func() int64 { return int64(test.logBytes) }
				o.CompactAfterBytes, o.RetainedLogBytesMax = 1<<20, 1<<20
				return o
			}
			leader = mustOpen(t, options())
			addLearner := func() *Replica {
				r := openJoiner(t, leader, options())
				if err := leader.AddLearner(soon(t), r.ID()); err != nil {
					t.Fatal(err)
				}
				return r
			}
			writer, value := leader, strings.Repeat("x", 64<<10)
			if test.isForwarded {
				writer = addLearner()
			}
			for end := time.Now().Add(testTimeout); leader.Info().FirstLogIndex < 32; {
				if err := proposeNow(t, writer, value); time.Now().After(end) {
					t.Fatalf("the log was not trimmed; the last write got %v", err)
				}
			}
			member := addLearner()
			for end := time.Now().Add(testTimeout); member.Applied()+8 < leader.Applied(); {
				if err := proposeNow(t, writer, value); time.Now().After(end) {
					t.Fatalf("the member has applied %d of %d entries; the last write got %v", member.Applied(), leader.Applied(), err)
				}
			}
		})
	}
}

func TestSingleNodeInMemoryKeepsNoBacklog(t *testing.T) {
	options := func() Options {
		o := testOptions(t, forgetful{newCounting(), func() error { return nil }})
		o.InMemory = true
		o.SnapshotLogBytesMax = func() int64 { return 1 << 30 }
		return o
	}
	leader := mustOpen(t, options())
	entriesAfterCompaction := func() uint64 {
		for range 20 {
			if err := proposeNow(t, leader, "x"); err != nil {
				t.Fatal(err)
			}
		}
		if err := leader.Snapshot(); err != nil {
			t.Fatal(err)
		}
		return leader.Applied() + 1 - leader.Info().FirstLogIndex
	}
	if count := entriesAfterCompaction(); count > 1 {
		t.Errorf("a single node keeps %d entries", count)
	}
	if err := leader.AddLearner(soon(t), openJoiner(t, leader, options()).ID()); err != nil {
		t.Fatal(err)
	}
	if count := entriesAfterCompaction(); count < 20 {
		t.Errorf("a node with another member keeps only %d of 20 entries", count)
	}
}
