package core

import (
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/replica/internal/raftmsg"
)

func TestLeaderIsComparedWithFollowers(t *testing.T) {
	for _, c := range []struct {
		name        string
		disk, store time.Duration // of the stall
		members     int           // that have it, beginning with the leader
		stays       bool
	}{
		{"a short stall of its disk", 800 * ms, 0, 1, true},
		{"its disk", 3 * time.Second, 0, 1, false},
		{"all disks", 3 * time.Second, 0, 3, true},
		{"its store", 0, time.Minute, 1, false},
		{"a request that takes long everywhere", 0, time.Minute, 3, true},
	} {
		g := newGroup(t, 1, 3, groupOptions{})
		leader := g.member(1)
		term := leader.core.state.Term
		for _, m := range g.members[:c.members] {
			m.diskStalledUntil, m.applyStalledUntil = g.now+c.disk, g.now+c.store
		}
		leader.write('a', func(error) {})
		g.run(8 * time.Second)
		if stall := leader.core.Stall(leader.clock()); stall.Log != 0 || stall.Store > 0 != (c.store > 0) {
			g.fail("%s: Stall = %+v", c.name, stall)
		}
		if stays := leader.core.isLeader() && leader.core.state.Term == term; stays != c.stays {
			g.fail("%s: the leader stays: %v", c.name, stays)
		}
	}
}

func TestMemberWithHungStorePassesTheLeadershipOn(t *testing.T) {
	g := newGroup(t, 1, 3, groupOptions{})
	m := g.member(2)
	m.applyStalledUntil = g.now + time.Hour
	g.mustWrite(g.member(1))
	g.run(2 * hungAfter)
	m.do(func(now time.Duration) { m.core.Transfer(now, m.id) })
	if !g.runUntil(election, m.core.isLeader) || !g.runUntil(election, func() bool { return !m.core.isLeader() }) {
		g.fail("the member does not get the leadership, or keeps it")
	}
}

func TestIsolatedLeaderWithHungDiskStepsDown(t *testing.T) {
	g := newGroup(t, 1, 3, groupOptions{})
	m := g.member(1)
	m.diskStalledUntil = g.now + time.Hour
	m.write('a', func(error) {})
	g.run(election)
	g.isolate(1)
	if g.run(2 * hungAfter); m.core.isLeader() || m.core.Stall(m.clock()).Log == 0 {
		g.fail("it still leads, or reports no stall")
	}
}

// TestFailedTransferKeepsForwardedWrite: the successor is lost at the last moment.
func TestFailedTransferKeepsForwardedWrite(t *testing.T) {
	g := newGroup(t, 1, 3, groupOptions{})
	g.isolate(3)
	g.member(1).do(func(now time.Duration) { g.member(1).core.Transfer(now, 3) })
	written := false
	g.member(2).write('a', func(err error) { written = err == nil })
	if !g.member(1).core.isTransferring() || !g.runUntil(2*election, func() bool { return written }) {
		g.fail("no transfer has begun, or the write is lost")
	}
}

func TestNoEntriesAreStreamedAfterALoss(t *testing.T) {
	g := newGroup(t, 1, 3, groupOptions{})
	leader, sent := g.member(1), 0
	g.isolate(3)
	leader.do(func(now time.Duration) { leader.core.Dropped(now, 3) })
	g.onMessage = func(m *raftmsg.Message) {
		if m.To == 3 {
			sent += len(m.Entries)
		}
	}
	for range 10 {
		g.mustWrite(leader)
	}
	if sent != 1 {
		g.fail("%d entries were sent, want one probe", sent)
	}
}

// TestDivergentTermIsSkipped: the old leader has 50 entries that the others have replaced.
func TestDivergentTermIsSkipped(t *testing.T) {
	g := newGroup(t, 1, 3, groupOptions{})
	g.isolate(1)
	for range 50 {
		g.member(1).write('a', func(error) {})
	}
	for range 50 {
		g.mustWrite(g.member(2))
	}
	leader, rejections := g.leader(), 0
	leader.do(func(now time.Duration) { leader.core.Transfer(now, AnyVoter) }) // the next one probes from the end
	g.run(election)
	g.onMessage = func(m *raftmsg.Message) {
		if m.Type == raftmsg.AppendResp && m.Reject {
			rejections++
		}
	}
	clear(g.cut)
	if g.mustWrite(g.member(1)); rejections == 0 || rejections > 2 {
		g.fail("it took %d rejections to find the common entry", rejections)
	}
}

// TestOldEntriesAreReadInTheBackground: a new member needs entries that are only on disk.
func TestOldEntriesAreReadInTheBackground(t *testing.T) {
	g := newGroup(t, 1, 3, groupOptions{})
	leader, learner := g.member(1), g.addMember()
	leader.readStalledUntil = g.now + 10*election
	g.mustChange(leader, raftmsg.AddLearner, learner.id)
	if g.run(4 * election); !g.tryWrite(leader, heartbeat) || learner.core.lastIndex != 0 {
		g.fail("writes wait for the read, or the leader has read the disk within a step")
	}
	g.mustWrite(learner)
}

func TestSnapshotOfForgottenLeader(t *testing.T) {
	g := newGroup(t, 1, 3, groupOptions{})
	g.isolate(3)
	g.mustWrite(g.member(1))
	g.run(4 * election)
	s, _ := g.member(1).core.AppliedSnapshot()
	m := g.member(3)
	if m.core.leader.ID != 0 || m.core.ReceiveSnapshot(m.clock(), 2, s) || !m.core.ReceiveSnapshot(m.clock(), 1, s) {
		g.fail("the member must take the snapshot of its term's leader, and no other")
	}
}
