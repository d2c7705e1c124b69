package readindex

import (
	"math/bits"
	"testing"

	"github.com/redoubt-db/redoubt/replica/internal/raftmsg"
)

// The models show that the rules suffice. These tests show that a Tracker follows them.

func TestLeaseNeedsAQuorumOfAnyVoters(t *testing.T) {
	for silent := range uint(16) {
		g := newSimGroup(t, true, []uint64{1, 2, 3, 4, 5})
		for id := uint64(2); id <= 5; id++ {
			g.cutOff[id] = silent>>(id-2)&1 != 0
		}
		g.heartbeats(int(election / heartbeat))
		for id, m := range g.members {
			if m.HasLease() != (bits.OnesCount(silent) <= 2 && !g.cutOff[id]) {
				t.Errorf("with %v cut off, HasLease of member %d is %v", g.cutOff, id, m.HasLease())
			}
		}
	}
}

func TestLearnerOfASoleVoterGetsNoLease(t *testing.T) {
	g := newSimGroup(t, true, []uint64{1}, 2)
	g.wantCurrent("at first", 1)
	g.cutOff[2] = true
	g.heartbeats(int(election / heartbeat))
	g.wantCurrent("without the learner", 1)
}

func TestEveryVoterIsBoundUntilItsRelease(t *testing.T) {
	for _, voter := range []uint64{1, 2} {
		g := newSimGroup(t, true, []uint64{1, 2, 3})
		if g.send(raftmsg.Message{Type: raftmsg.VoteResp, From: voter, To: 3, Term: 2}); g.hasVote(3) {
			t.Errorf("member %d votes during its promise", voter)
		}
		if g.send(raftmsg.Message{Type: raftmsg.TimeoutNow, From: 1, To: 3, Term: 1}); !g.hasVote(3) {
			t.Errorf("member %d does not vote after its release", voter)
		}
	}
}

func TestLeaderWithoutLeasesRevokesAtOnce(t *testing.T) {
	g := newSimGroup(t, true, []uint64{1, 2, 3})
	g.members[1].SetLeases(false)
	g.deliver()
	g.wantCurrent("after the revocation")
	if g.acknowledge(2, 2); g.acknowledged() != 2 {
		t.Error("a write waits for a former holder")
	}
	g.send(raftmsg.Message{Type: raftmsg.TimeoutNow, From: 1, To: 3, Term: 1})
	if g.send(raftmsg.Message{Type: raftmsg.VoteResp, From: 2, To: 3, Term: 2}); !g.hasVote(3) {
		t.Error("a transfer without holders releases no promise")
	}
}

func TestLeaseEndsAtItsDeadline(t *testing.T) {
	g := newSimGroup(t, true, []uint64{1, 2, 3})
	m := g.members[2]
	g.now = m.followerLease.expiresAt - 1
	for _, want := range []bool{true, false} {
		if _, current := m.IsCurrentFor(0, nil); current != want || m.IsCurrent() != want {
			t.Errorf("IsCurrentFor = %v and IsCurrent = %v, want %v", current, m.IsCurrent(), want)
		}
		g.now++
	}
}

// receive gives a follower an entry that it does not apply.
func (m *simMember) receive(index uint64, keys string) {
	entries := []raftmsg.Entry{{Term: 1, Index: index, Data: raftmsg.EntryData(raftmsg.EntryCommand, 0, 0, []byte(keys))}}
	m.Stepped(raftmsg.HardState{Term: 1}, 1, entries)
	m.Saved(0, entries)
}

func TestTrackerPollsOnlyWhileSomethingWaits(t *testing.T) {
	for name, begin := range map[string]func(m *simMember){
		"read":       func(m *simMember) { m.Read(func(error) {}) },
		"local read": func(m *simMember) { m.ReadLocal(func(error) {}) },
		"vote":       func(m *simMember) { m.group.send(raftmsg.Message{Type: raftmsg.VoteResp, From: 2, To: 3, Term: 2}) },
	} {
		g := newSimGroup(t, true, []uint64{1, 2, 3})
		m, finished := g.members[2], 0
		m.Read(func(error) { finished++ })
		if m.ReadLocal(func(error) { finished++ }); m.wantsPoll || finished != 2 {
			t.Fatalf("with all entries applied, %d reads finish at once, and wantsPoll = %v", finished, m.wantsPoll)
		}
		m.receive(2, "a")
		if begin(m); !m.wantsPoll || !m.Poll() {
			t.Errorf("a %s waits without a timer", name)
		}
		if g.now += 2 * attemptMax; m.Poll() {
			t.Errorf("the timer outlasts a %s", name)
		}
	}
}

func TestCloseEndsAllReads(t *testing.T) {
	g := newSimGroup(t, true, []uint64{1, 2, 3})
	m, finished := g.members[2], false
	m.receive(2, "a")
	g.read(2)
	m.ReadLocal(func(error) { finished = true })
	if m.Close(); m.HasLease() || m.fallbacks != 1 || !finished {
		t.Errorf("lease %v, %d fallbacks, local read finished %v", m.HasLease(), m.fallbacks, finished)
	}
}

func TestRefusedReadFallsBackAtOnce(t *testing.T) {
	g := newSimGroup(t, false, []uint64{1, 2, 3})
	g.lead(1, changeAt(2))
	if g.read(2); len(g.inFlight) != 1 {
		t.Errorf("a follower sends %d requests, although it is a quorum with the leader", len(g.inFlight))
	}
	if g.deliver(); g.members[2].fallbacks != 1 {
		t.Error("the read waits for its timeout")
	}
}

func TestLocalReadSeesEveryWriteOfItsKey(t *testing.T) {
	m := newSimGroup(t, false, []uint64{1, 2, 3}).members[2]
	key := [][]byte{[]byte("a")}
	for i, keys := range []string{"a", "a", ""} { // before any local read, after one, and with unknown keys
		index := uint64(i + 2)
		if m.receive(index, keys); m.IsFreshFor(0, key) {
			t.Errorf("a read passes entry %d", index)
		}
		if m.apply(index); !m.IsFreshFor(0, key) {
			t.Errorf("a read waits after entry %d", index)
		}
	}
}
