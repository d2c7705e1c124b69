package replica

import (
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/test/lib/memdisk"
)

// gate is a disk whose syncs wait while it is shut.
type gate struct {
	shut    atomic.Bool
	reached chan struct{}
	opens   chan struct{}
}

// disk returns an empty disk behind the gate.
func (g *gate) disk() *memdisk.Disk {
	d := memdisk.New()
	d.Before = func(op memdisk.Op) error {
		if op == memdisk.Sync && g.shut.Swap(false) {
			close(g.reached)
			<-g.opens
		}
		return nil
	}
	return d
}

// TestSingleNode: a node answers reads by itself only when it has applied everything from before
// its start, and no longer once it has another member.
func TestSingleNode(t *testing.T) {
	o := testOptions(t, newCounting())
	r := mustOpen(t, o)
	proposeAll(t, r, []string{"a"})
	if mustClose(t, r); r.IsSingleNode() {
		t.Error("a closed node reads")
	}
	m := newCounting()
	reached, proceed := make(chan struct{}), make(chan struct{})
	o.Machine, m.onApply = m, func(Entry) { close(reached); <-proceed }
	r, err := Open(o)
	if err != nil {
		t.Fatal(err)
	}
	defer mustClose(t, r)
	if await(t, reached); r.IsSingleNode() {
		t.Error("a node reads while it replays its log")
	}
	close(proceed)
	if err := readNow(t, r); err != nil || !r.IsSingleNode() {
		t.Fatalf("after a read: %v, IsSingleNode = %v", err, r.IsSingleNode())
	}
	if err := errors.Join(r.AddLearner(soon(t), 7), r.Remove(soon(t), 7)); err != nil || r.IsSingleNode() {
		t.Errorf("after another member: %v, IsSingleNode = %v", err, r.IsSingleNode())
	}
}

// TestLearnerAwaitsTheOnlyVoter checks that an entry is committed only when the sole voter has it
// on disk. A learner that applied it earlier would show its clients a write that a power loss rolls
// back.
func TestLearnerAwaitsTheOnlyVoter(t *testing.T) {
	const instant = 100 * time.Millisecond // a learner needs a few milliseconds
	disk := &gate{reached: make(chan struct{}), opens: make(chan struct{})}
	m1, m2 := newCounting(), newCounting()
	o1, o2 := testOptions(t, m1), testOptions(t, m2)
	o1.RaftDir, o1.FS = "/raft", disk.disk()
	voter := mustOpen(t, o1)
	o2.JoinGroupID = voter.Cluster()
	learner, err := Open(o2)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = learner.Close() })
	introduce(voter, learner)
	if err := errors.Join(voter.AddLearner(soon(t), learner.ID()), learner.AwaitLeader(soon(t))); err != nil {
		t.Fatal(err)
	}
	proposeAll(t, learner, []string{"a"})
	result := make(chan error, 1)
	disk.shut.Store(true)
	learner.propose([]byte("b"), false, testTimeout, func(err error) { result <- err })
	await(t, disk.reached)
	select {
	case err := <-result:
		t.Errorf("the learner's client is told %v, and the entry is on no voter's disk", err)
		close(disk.opens)
		return
	case <-time.After(instant):
	}
	close(disk.opens)
	if err := await(t, result); err != nil {
		t.Error(err)
	}
	awaitLog(t, voter, m1, []string{"a", "b"})
}
