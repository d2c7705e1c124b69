package replica

import (
	"errors"
	"io"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/redoubt-db/redoubt/replica/internal/raftmsg"
	"github.com/redoubt-db/redoubt/test/lib/memdisk"
	"github.com/redoubt-db/redoubt/test/lib/process"
)

// observedSyncs calls a function before each sync of the machine.
type observedSyncs struct {
	*counting
	before func()
}

func (m observedSyncs) Sync() error {
	m.before()
	return m.counting.Sync()
}

// TestPowerLossWhileReceivingASnapshot cuts a learner's power before each of its disk operations,
// from the first chunk until it has caught up, and once after that. The machine's sync is one of
// them. It must start, and get everything.
func TestPowerLossWhileReceivingASnapshot(t *testing.T) {
	leader := mustOpen(t, testOptions(t, newCounting()))
	want := numbers(3)
	proposeAll(t, leader, want)
	if err := leader.Base(); err != nil {
		t.Fatal(err)
	}
	for operation, isLast := int64(1), false; !isLast; operation++ {
		m, files := newCounting(), memdisk.New()
		var left atomic.Int64
		var isDead atomic.Bool
		var after *memdisk.Disk
		var cutting sync.Mutex // no operation begins while the power goes
		step := func() {
			cutting.Lock()
			defer cutting.Unlock()
			if left.Add(-1) == 0 {
				isDead.Store(true)
				m.freeze()
				after = files.AfterPowerLoss()
			}
		}
		files.Before = func(memdisk.Op) error { step(); return nil }
		o := testOptions(t, observedSyncs{m, step})
		o.RaftDir, o.FS = "/raft", files
		o.filterMessages = dropWhen(isDead.Load)
		learner := openJoiner(t, leader, o)
		left.Store(operation)
		if err := leader.AddLearner(soon(t), learner.ID()); err != nil {
			t.Fatal(err)
		}
		process.Eventually(t, func() error {
			if !isDead.Load() && learner.raftAppliedIndex.Load() < leader.raftAppliedIndex.Load() {
				return errors.New("the learner has not caught up")
			}
			return nil
		})
		for !isDead.Load() {
			isLast = true
			step()
		}
		if mustClose(t, learner); isLast && operation < 10 {
			t.Errorf("a snapshot takes only %d operations", operation)
		}
		o.FS, o.Machine, o.filterMessages = after, &counting{disk: m.disk}, nil
		learner = openJoiner(t, leader, o)
		awaitLog(t, learner, o.Machine.(*counting), want)
		mustClose(t, learner)
		if err := leader.Remove(soon(t), learner.ID()); err != nil {
			t.Fatal(err)
		}
	}
}

// dropWhen drops the messages of a node that is dead.
func dropWhen(isDead func() bool) func([]raftmsg.Message) []raftmsg.Message {
	return func(messages []raftmsg.Message) []raftmsg.Message {
		if isDead() {
			return nil
		}
		return messages
	}
}

// endlessRecovery installs a snapshot until the replica closes.
type endlessRecovery struct {
	*counting
	begun chan struct{}
}

func (r endlessRecovery) Recover(_ io.Reader, stop <-chan struct{}) error {
	close(r.begun)
	<-stop
	return errors.New("stopped")
}

// TestInterruptedInstallation: the next startup installs the file without any other member, and
// refuses to start if the file is gone.
func TestInterruptedInstallation(t *testing.T) {
	leader := mustOpen(t, testOptions(t, newCounting()))
	proposeAll(t, leader, numbers(3))
	if err := leader.Base(); err != nil {
		t.Fatal(err)
	}
	interrupted := endlessRecovery{newCounting(), make(chan struct{})}
	o := testOptions(t, interrupted)
	learner := openJoiner(t, leader, o)
	if err := leader.AddLearner(soon(t), learner.ID()); err != nil {
		t.Fatal(err)
	}
	await(t, interrupted.begun)
	mustClose(t, learner)
	mustClose(t, leader)

	m := newCounting()
	o.Machine = m
	learner, err := Open(o)
	if err != nil {
		t.Fatal(err)
	}
	if mustClose(t, learner); len(m.log()) != 3 || len(learner.Membership().Learners) != 1 {
		t.Errorf("the machine has %q, and the members are %+v", m.log(), learner.Membership())
	}
	files, err := filepath.Glob(filepath.Join(learner.snapshotFiles.dir, "*", "*"))
	if err != nil || len(files) != 1 {
		t.Errorf("the files are %q, %v; want the emptied one, which older releases need", files, err)
	}
	o.Machine = newCounting()
	if _, err := Open(o); !errors.Is(err, ErrDamaged) {
		t.Errorf("with an emptied file and an empty machine: %v", err)
	}
}
