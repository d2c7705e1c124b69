package core

import (
	"slices"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/internal/nodeid"
	"github.com/redoubt-db/redoubt/replica/internal/raftmsg"
)

// newSnapshotSender returns a leader without Raft, whose learners have asked for snapshots.
func newSnapshotSender(learners ...uint64) *Core {
	c := &Core{cfg: Config{NodeID: 1, ElectionTimeout: time.Second}, now: time.Hour}
	c.setMembers(raftmsg.Membership{Voters: []uint64{1, 2, 3}, Learners: learners})
	for _, node := range learners {
		c.requestSnapshot(node)
	}
	return c
}

// passSecond is a tick after a second in which all members have answered.
func passSecond(c *Core) {
	c.now += time.Second
	for _, p := range c.peers {
		p.contactAt = c.now
	}
	c.startSnapshots()
}

func TestSlowSnapshotsKeepNobodyOut(t *testing.T) {
	var locals []uint64
	for i := range uint64(slowSnapshotsMax + 1) {
		locals = append(locals, nodeid.Local(i))
	}
	for name, x := range map[string]struct {
		bytesPerSecond, want int
		roundTrip            time.Duration
	}{
		"fast receivers":            {slowSnapshotBytesPerSecond / 2, concurrentSnapshotsMax, ms},
		"slightly slower ones":      {slowSnapshotBytesPerSecond/2 - 1, concurrentSnapshotsMax + 1, ms},
		"very slow ones":            {1000, slowSnapshotsMax, ms},
		"a full link at the leader": {1000, concurrentSnapshotsMax, slowLink},
	} {
		c := newSnapshotSender(locals...)
		c.peer(2).probes.took, c.peer(3).probes.took = x.roundTrip, x.roundTrip
		for range 60 {
			passSecond(c)
			for _, node := range c.Out.SnapshotsFor {
				c.SnapshotProgress(node, x.bytesPerSecond)
			}
		}
		if got := len(c.Out.SnapshotsFor); got != x.want {
			t.Errorf("%s: %d transfers have started, want %d", name, got, x.want)
		}
	}
}

func TestFailedSnapshotsBackOff(t *testing.T) {
	local, learner := nodeid.Local(1), uint64(4)
	c := newSnapshotSender(local, learner)
	c.SetSnapshotSpace(local, 800)
	passSecond(c)
	sentBytes := 1 << 30
	wantPauses := func(when string, node uint64, outcome SnapshotOutcome, meanwhile func(), want ...int) {
		t.Helper()
		got := make([]int, len(want))
		for i := range got {
			c.SnapshotProgress(node, sentBytes)
			c.SnapshotSent(c.now, node, outcome)
			c.peer(node).snapshot = snapshotTransfer{requestedAt: c.now}
			meanwhile()
			for ; !c.peer(node).snapshot.active && got[i] < 1000; got[i]++ {
				passSecond(c)
			}
		}
		if !slices.Equal(got, want) {
			t.Errorf("%s: pauses of %v seconds, want %v", when, got, want)
		}
	}
	nothing := func() {}
	wantPauses("a learner", learner, SnapshotFailed, nothing, 1, 1, 1)
	wantPauses("nothing was sent", local, SnapshotPostponed, nothing, 1, 1, 1)
	wantPauses("failures", local, SnapshotFailed, nothing, 1, 2, 4, 8, 16, 32, 64, 120, 120)
	wantPauses("a little more space", local, SnapshotFailed, func() { c.SetSnapshotSpace(local, 900) }, 120)
	wantPauses("much more space", local, SnapshotFailed, func() { c.SetSnapshotSpace(local, 2000) }, 1, 120)
	wantPauses("a restart", local, SnapshotFailed, func() { c.EndSnapshotPause(local) }, 1)
	wantPauses("a success", local, SnapshotDelivered, nothing, 1)
	wantPauses("new failures", local, SnapshotFailed, nothing, 1, 2)
	sentBytes = 2 * wastedBytesPerSecond
	wantPauses("a link that breaks early", local, SnapshotFailed, nothing, 2, 2, 2)
}
