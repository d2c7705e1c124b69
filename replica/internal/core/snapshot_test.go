package core

import (
	"slices"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/internal/nodeid"
	"github.com/redoubt-db/redoubt/replica/internal/raftmsg"
)

func TestSnapshotsGoToFewMembersAtATime(t *testing.T) {
	const voter, learner = 2, 3
	a, b, d, e, f := nodeid.Local(1), nodeid.Local(2), nodeid.Local(3), nodeid.Local(4), nodeid.Local(5)
	c := &Core{cfg: Config{NodeID: 1, ElectionTimeout: time.Second}, now: time.Hour}
	c.setMembers(raftmsg.Membership{Voters: []uint64{1, voter}, Learners: []uint64{learner, a, b, d, e, f}})
	wantStarted := func(when string, want ...uint64) {
		t.Helper()
		if c.startSnapshots(); !slices.Equal(c.Out.SnapshotsFor, want) {
			t.Errorf("%s, transfers start to %x, want %x", when, c.Out.SnapshotsFor, want)
		}
		c.Out.SnapshotsFor = nil
	}
	for _, node := range []uint64{a, b, f, e, d, learner, voter} {
		c.now++
		c.peer(node).contactAt = c.now
		c.requestSnapshot(node)
	}
	wantStarted("at first", a, b, learner, voter)
	c.SnapshotSent(c.now, a, SnapshotDelivered)
	c.SnapshotSent(c.now, learner, SnapshotFailed)
	wantStarted("while two are under way")
	c.SnapshotSent(c.now, voter, SnapshotDelivered)
	wantStarted("after those", f)
	c.peer(b).contactAt, c.peer(e).contactAt = 1, 1
	wantStarted("when a receiver and a waiting member are silent", d)
}

func TestJoiningVoterWaitsForNoSlowLearner(t *testing.T) {
	learners := []uint64{2, 3, 4}
	c := &Core{cfg: Config{NodeID: 1, ElectionTimeout: time.Second}, now: time.Hour}
	c.setMembers(raftmsg.Membership{Voters: []uint64{1}, Learners: learners})
	for _, node := range learners {
		c.peer(node).contactAt = c.now
		c.requestSnapshot(node)
	}
	if !slices.Equal(c.Out.SnapshotsFor, learners) {
		t.Errorf("transfers start to %v", c.Out.SnapshotsFor)
	}
}
