package replica

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"testing"

	"github.com/redoubt-db/redoubt/test/lib/memdisk"
)

// replacingMachine is an InPlaceRecoverer whose steps fail on request.
type replacingMachine struct {
	*counting
	loadErr, inPlaceErr, syncErr error
	begun                        chan struct{} // unless it is nil, a load lasts until the shutdown
	hasDeletedState              bool
}

func (m *replacingMachine) RecoverIfFits(r io.Reader, stop <-chan struct{}, _ func(int64) bool) error {
	if m.begun != nil {
		return endlessRecovery{m.counting, m.begun}.Recover(r, stop)
	}
	if m.loadErr != nil {
		return m.loadErr
	}
	return m.Recover(r, stop)
}

func (m *replacingMachine) IsNoSpace(err error) bool { return errors.Is(err, syscall.ENOSPC) }

func (m *replacingMachine) RecoverInPlace(r io.Reader, stop <-chan struct{}) error {
	m.hasDeletedState = true
	if m.inPlaceErr != nil {
		return m.inPlaceErr
	}
	return m.Recover(r, stop)
}

func (m *replacingMachine) Sync() error {
	if m.syncErr != nil {
		return m.syncErr
	}
	return m.counting.Sync()
}

// Each startup finds the same snapshot, so the last one also shows that no failure has deleted the
// snapshot's file.
func TestOnlyLackOfSpaceDeletesTheOldState(t *testing.T) {
	leader := mustOpen(t, testOptions(t, newCounting()))
	proposeAll(t, leader, numbers(3))
	if err := leader.Base(); err != nil {
		t.Fatal(err)
	}
	interrupted := &replacingMachine{counting: newCounting(), begun: make(chan struct{})}
	o := testOptions(t, interrupted)
	o.RaftDir = "/raft"
	o.FS = memdisk.New()
	learner := openJoiner(t, leader, o)
	if err := leader.AddLearner(soon(t), learner.ID()); err != nil {
		t.Fatal(err)
	}
	await(t, interrupted.begun)
	mustClose(t, learner)
	mustClose(t, leader)
	if interrupted.hasDeletedState {
		t.Fatal("a shutdown has deleted the old state")
	}

	for _, startup := range []struct {
		name        string
		machine     replacingMachine
		wantErr     error
		wantDeleted bool
	}{
		{"the load fails", replacingMachine{loadErr: syscall.EIO}, syscall.EIO, false},
		{"the sync fails", replacingMachine{syncErr: syscall.EIO}, syscall.EIO, false},
		{"no space, and the second load fails", replacingMachine{loadErr: syscall.ENOSPC, inPlaceErr: syscall.EIO}, syscall.EIO, true},
		{"no space", replacingMachine{loadErr: syscall.ENOSPC}, nil, true},
	} {
		m := &startup.machine
		m.counting = newCounting()
		o.Machine = m
		learner, err := Open(o)
		if err == nil {
			mustClose(t, learner)
		}
		if !errors.Is(err, startup.wantErr) || m.hasDeletedState != startup.wantDeleted {
			t.Fatalf("%s: Open = %v, and the old state is deleted: %t", startup.name, err, m.hasDeletedState)
		}
		if err == nil && !slices.Equal(m.log(), numbers(3)) {
			t.Errorf("%s: the machine has %q", startup.name, m.log())
		}
	}
}

// brokenFlusher's flushes fail with err, or never end if that is nil.
type brokenFlusher struct {
	*counting
	err   error
	begun chan struct{}
}

func (m brokenFlusher) FlushAsync() (<-chan struct{}, error) {
	close(m.begun)
	return nil, m.err
}

func TestLogIsNotTrimmedWithoutAFlush(t *testing.T) {
	for name, flushErr := range map[string]error{"error": syscall.EIO, "shutdown": nil} {
		t.Run(name, func(t *testing.T) {
			m := brokenFlusher{newCounting(), flushErr, make(chan struct{})}
			o := testOptions(t, m)
			r := mustOpen(t, o)
			proposeAll(t, r, numbers(3))
			compacted := make(chan error, 1)
			go func() { compacted <- r.Base() }()
			await(t, m.begun)
			mustClose(t, r)
			if await(t, compacted) == nil {
				t.Error("the compaction has succeeded")
			}

			empty := newCounting()
			o.Machine = empty
			awaitLog(t, mustOpen(t, o), empty, numbers(3))
		})
	}
}

// A new identity would make the second startup take the log for the remains of a first startup.
func TestLogWithoutItsIdentityIsNotDeleted(t *testing.T) {
	o := testOptions(t, newCounting())
	r := mustOpen(t, o)
	proposeAll(t, r, numbers(3))
	mustClose(t, r)
	identity, away := filepath.Join(o.RaftDir, identityName), filepath.Join(t.TempDir(), identityName)
	if err := os.Rename(identity, away); err != nil {
		t.Fatal(err)
	}
	for range 2 {
		if _, err := Open(o); !errors.Is(err, ErrDamaged) {
			t.Fatalf("Open = %v, want ErrDamaged", err)
		}
	}
	if err := os.Rename(away, identity); err != nil {
		t.Fatal(err)
	}
	empty := newCounting()
	o.Machine = empty
	awaitLog(t, mustOpen(t, o), empty, numbers(3))
}
