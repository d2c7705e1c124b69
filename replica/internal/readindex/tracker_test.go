package readindex

import (
	"reflect"
	"slices"
	"testing"
	"time"

	pb "github.com/lni/dragonboat/v4/raftpb"
)

const (
	heartbeat = 50 * time.Millisecond
	election  = 500 * time.Millisecond
)

// simGroup is Trackers on a simulated clock. The test plays Raft. Member 1 leads term 1, and all
// members have applied entry 1.
type simGroup struct {
	*testing.T
	now      time.Duration
	members  map[uint64]*simMember
	inFlight []pb.Message
	cutOff   map[uint64]bool
}

type simMember struct {
	*Tracker
	applied, applying uint64
	fallbacks         int
	raftGot           []pb.Message
}

func newSimGroup(t *testing.T, leases bool, voters []uint64, learners ...uint64) *simGroup {
	g := &simGroup{T: t, now: time.Hour, members: map[uint64]*simMember{}, cutOff: map[uint64]bool{}}
	for _, id := range slices.Concat(voters, learners) {
		g.start(id, 0).SetLeases(leases)
		g.members[id].Saved(&pb.Update{LeaderUpdate: pb.LeaderUpdate{Term: 1, LeaderID: 1}, EntriesToSave: []pb.Entry{{Term: 1, Index: 1}}})
		if id != 1 {
			g.acknowledge(id, 1)
		}
	}
	g.members[1].SetMembers(1, voters, learners)
	if leases {
		g.heartbeats(3)
		return g
	}
	for id := range g.members { // the first reads learn the voters, and that confirmation works
		for range 2 {
			g.now += probeInterval
			g.read(id)
			g.deliver()
		}
		g.members[id].fallbacks = 0
	}
	return g
}

func (g *simGroup) start(id uint64, earlierPromise time.Duration) *simMember {
	m := &simMember{applied: 1}
	m.Tracker = New(Options{
		SelfID: id, HeartbeatInterval: heartbeat, ElectionTimeout: election, InheritedPromiseMax: earlierPromise,
		Now:               func() time.Duration { return g.now },
		HasApplied:        func(index uint64) bool { return m.applied >= index },
		ApplyingIndex:     func() uint64 { return m.applying },
		Send:              func(msg pb.Message) { g.inFlight = append(g.inFlight, msg) },
		FallbackReadIndex: func(func(error)) { m.fallbacks++ },
		Footprint:         simFootprint,
		OnReader:          func(uint64) {}, RequestPoll: func() {}, RequestMembers: func() {},
	})
	g.members[id] = m
	return m
}

// deliver delivers messages until there are none. It returns how many there were in sequence.
func (g *simGroup) deliver() (hops int) {
	for ; len(g.inFlight) > 0; hops++ {
		list := g.inFlight
		g.inFlight = nil
		for _, msg := range list {
			if to := g.members[msg.To]; !g.cutOff[msg.From] && !g.cutOff[msg.To] {
				to.raftGot = append(to.raftGot, to.Received([]pb.Message{msg})...)
			}
		}
	}
	return hops
}

// send is a message of a member's Raft.
func (g *simGroup) send(msg pb.Message) {
	if g.members[msg.From].Sending(&msg) {
		g.inFlight = append(g.inFlight, msg)
	}
	g.deliver()
}

func (g *simGroup) heartbeats(n int) {
	for range n {
		g.now += heartbeat
		g.send(pb.Message{Type: pb.Heartbeat, From: 1, To: 2, Term: 1})
	}
}

func (g *simGroup) acknowledge(id, index uint64) {
	g.members[id].Saved(&pb.Update{EntriesToSave: []pb.Entry{{Term: 1, Index: index}}})
	g.send(pb.Message{Type: pb.ReplicateResp, From: id, To: 1, Term: 1, LogIndex: index})
}

// read starts a read, and returns whether it has finished.
func (g *simGroup) read(id uint64) *bool {
	finished := new(bool)
	g.members[id].Read(func(error) { *finished = true })
	return finished
}

// acknowledged returns the highest index that the leader's Raft has heard of.
func (g *simGroup) acknowledged() (index uint64) {
	for _, m := range g.members[1].raftGot {
		if m.Type == pb.ReplicateResp {
			index = max(index, m.LogIndex)
		}
	}
	return index
}

func (g *simGroup) hasVote(id uint64) bool {
	return slices.ContainsFunc(g.members[id].raftGot, func(m pb.Message) bool { return m.Type == pb.RequestVoteResp })
}

func (g *simGroup) wantCurrent(when string, want ...uint64) {
	g.Helper()
	var got []uint64
	for id, m := range g.members {
		if m.IsCurrent() {
			got = append(got, id)
		}
	}
	if slices.Sort(got); !slices.Equal(got, want) {
		g.Errorf("%s: members %v read locally, want %v", when, got, want)
	}
}

func TestOneRoundTripAtEveryMember(t *testing.T) {
	for _, voters := range [][]uint64{{1, 2}, {1, 2, 3}, {1, 2, 3, 4, 5}} {
		g := newSimGroup(t, false, voters, 9)
		for id, m := range g.members {
			finished := g.read(id)
			if hops := g.deliver(); hops != 2 || !*finished || m.fallbacks != 0 {
				t.Errorf("%d voters, member %d: %d hops, finished %v, %d fallbacks; want one round trip",
					len(voters), id, hops, *finished, m.fallbacks)
			}
		}
	}
}

func TestReadWaitsForTheLeadersIndex(t *testing.T) {
	for name, commit := range map[string]func(g *simGroup){
		"announced": func(g *simGroup) { g.send(pb.Message{Type: pb.Replicate, From: 1, To: 3, Term: 1, Commit: 2}) },
		"applying":  func(g *simGroup) { g.members[1].applying = 2 },
	} {
		g := newSimGroup(t, false, []uint64{1, 2, 3})
		commit(g)
		finished := g.read(2)
		if g.deliver(); *finished {
			t.Errorf("%s: the read did not wait for entry 2", name)
		}
		g.members[2].applied = 2
		if g.members[2].Applied(); !*finished {
			t.Errorf("%s: the read still waits after entry 2 was applied", name)
		}
	}
}

func TestUnconfirmedReadFallsBack(t *testing.T) {
	for name, event := range map[string]func(g *simGroup){
		"a quorum is in a later term": func(g *simGroup) {
			for id := uint64(3); id <= 5; id++ {
				g.members[id].Saved(&pb.Update{State: pb.State{Term: 2}})
			}
		},
		"a quorum has just started":  func(g *simGroup) { g.start(3, 0); g.start(4, 0); g.start(5, 0) },
		"the leader does not answer": func(g *simGroup) { g.cutOff[1] = true },
		"the membership is changing": func(g *simGroup) {
			g.members[1].Saved(&pb.Update{EntriesToSave: []pb.Entry{{Term: 1, Index: 2, Type: pb.ConfigChangeEntry}}})
		},
	} {
		g := newSimGroup(t, false, []uint64{1, 2, 3, 4, 5})
		event(g)
		finished := g.read(2)
		g.deliver()
		g.now += FallbackAfter + 1
		if g.members[2].Poll(); *finished || g.members[2].fallbacks != 1 {
			t.Errorf("%s: finished %v with %d fallbacks, want only one fallback", name, *finished, g.members[2].fallbacks)
		}
	}
}

// TestOldLeaderDelaysOneRead: after one read has timed out, the next ones fall back at once.
func TestOldLeaderDelaysOneRead(t *testing.T) {
	g := newSimGroup(t, false, []uint64{1, 2, 3})
	g.cutOff[1] = true
	g.read(2)
	g.now += FallbackAfter + 1
	g.members[2].Poll()
	for range 5 {
		g.read(2)
	}
	if got := g.members[2].fallbacks; got != 6 {
		t.Errorf("%d of 6 reads fell back", got)
	}
}

func TestLeasesEndBeforePromises(t *testing.T) {
	g := newSimGroup(t, true, []uint64{1, 2, 3}, 4)
	g.wantCurrent("at first", 1, 2, 3, 4)
	start := g.now
	g.send(pb.Message{Type: pb.RequestVoteResp, From: 2, To: 3, Term: 2})
	g.now = start + 300*time.Millisecond
	g.wantCurrent("300 ms after the last renewal")
	g.now = start + 400*time.Millisecond - 1
	g.members[2].Poll()
	if g.deliver(); g.hasVote(3) {
		t.Error("a vote left during the promise")
	}
	g.now++
	g.members[2].Poll()
	if g.deliver(); !g.hasVote(3) {
		t.Error("the vote did not leave after the promise")
	}
}

func TestRestartKeepsThePromise(t *testing.T) {
	g := newSimGroup(t, true, []uint64{1, 2, 3})
	g.start(2, PromiseFor(election))
	if g.send(pb.Message{Type: pb.RequestVoteResp, From: 2, To: 3, Term: 2}); g.hasVote(3) {
		t.Error("a member voted right after its restart")
	}
}

func TestCommitWaitsForHolders(t *testing.T) {
	g := newSimGroup(t, true, []uint64{1, 2, 3})
	if g.acknowledge(2, 2); g.acknowledged() != 1 {
		t.Error("Raft can commit an entry that a holder lacks")
	}
	g.wantCurrent("member 2 has not applied its log", 1, 3)
	if g.acknowledge(3, 2); g.acknowledged() != 2 {
		t.Error("Raft cannot commit an entry that all have")
	}
	g.send(pb.Message{Type: pb.Replicate, From: 1, To: 2, Term: 1, Commit: 2})
	g.wantCurrent("nobody has applied the commit")

	g.cutOff[3] = true
	g.acknowledge(2, 3)
	for start := g.now; g.acknowledged() != 3; g.heartbeats(1) {
		if g.now-start > PromiseFor(election)+heartbeat {
			t.Fatal("writes still wait for a holder that is gone")
		}
	}
	if g.members[3].HasLease() {
		t.Error("an entry was committed without a member that has a lease")
	}
}

func TestSlowMemberLosesItsLease(t *testing.T) {
	g := newSimGroup(t, true, []uint64{1, 2, 3})
	for index := uint64(2); index < 40; index++ {
		g.acknowledge(2, index)
		g.now += heartbeat / 2
		g.acknowledge(3, index)
		g.heartbeats(1)
	}
	if g.acknowledge(2, 40); g.acknowledged() != 40 || g.members[3].HasLease() {
		t.Error("writes still wait for a slow member")
	}
	g.acknowledge(3, 40)
	if g.heartbeats(20); !g.members[3].HasLease() {
		t.Error("a member that keeps up again has no lease")
	}
}

func TestDistantMemberLosesItsLease(t *testing.T) {
	g := newSimGroup(t, true, []uint64{1, 2, 3})
	for range 20 {
		g.now += heartbeat / 2
		g.members[1].Sending(&pb.Message{Type: pb.Heartbeat, From: 1, To: 2, Term: 1})
		toDistant := g.inFlight[1]
		g.inFlight = g.inFlight[:1]
		g.deliver()
		g.now += heartbeat / 2
		g.inFlight = append(g.inFlight, toDistant)
		g.deliver()
	}
	g.wantCurrent("member 3 answers 25 ms after member 2", 1, 2)
}

func TestTransferReleasesPromises(t *testing.T) {
	g := newSimGroup(t, true, []uint64{1, 2, 3}, 4)
	g.send(pb.Message{Type: pb.TimeoutNow, From: 1, To: 3, Term: 1})
	g.wantCurrent("during a transfer")
	if g.send(pb.Message{Type: pb.RequestVoteResp, From: 2, To: 3, Term: 2}); !g.hasVote(3) {
		t.Error("a vote waits although all leases have ended")
	}

	g = newSimGroup(t, true, []uint64{1, 2, 3}, 4)
	g.cutOff[4] = true
	g.send(pb.Message{Type: pb.TimeoutNow, From: 1, To: 3, Term: 1})
	if g.send(pb.Message{Type: pb.RequestVoteResp, From: 2, To: 3, Term: 2}); g.hasVote(3) {
		t.Error("a vote left while a learner has a lease")
	}
}

func TestMembershipChangeEndsLeases(t *testing.T) {
	g := newSimGroup(t, true, []uint64{1, 2, 3})
	g.cutOff[3] = true
	g.send(pb.Message{Type: pb.Replicate, From: 1, To: 2, Term: 1, Entries: []pb.Entry{{Term: 1, Index: 2, Type: pb.ConfigChangeEntry}}})
	g.cutOff[3] = false
	g.wantCurrent("member 3 missed the revocation", 3)
	g.acknowledge(2, 2)
	if g.acknowledge(3, 2); g.acknowledged() != 1 {
		t.Error("Raft can commit a membership change during a lease")
	}
	if g.heartbeats(1); g.acknowledged() != 2 {
		t.Error("Raft cannot commit the change after all leases were revoked")
	}
}

func TestMembersWithoutTheOption(t *testing.T) {
	g := newSimGroup(t, true, []uint64{1, 2, 3})
	g.members[3].SetLeases(false)
	g.deliver()
	if g.acknowledge(2, 2); g.acknowledged() != 2 {
		t.Error("a write waits for a member that gave up its lease")
	}
	g.members[2].applied = 2
	g.heartbeats(10)
	g.wantCurrent("a quorum has the option", 1, 2)
	g.members[2].SetLeases(false)
	g.heartbeats(10)
	g.wantCurrent("only the leader has the option")
}

func FuzzMessage(f *testing.F) {
	f.Add((&message{kind: kindAnswer, flags: flagLeader, term: 1, readSeq: 3, indexToApply: 4, voters: []uint64{1, 2, 3}}).encode())
	f.Add((&message{kind: kindRenew, term: 1, roundSentAt: 2 * time.Hour, noVoteDuration: 1, holderClockAtAck: 2,
		leaseDuration: 3}).encode())
	f.Add((&message{kind: kindAck, flags: flagPromised, term: 1, roundSentAt: time.Hour}).encode())
	f.Fuzz(func(t *testing.T, b []byte) {
		if m, ok := decode(b); ok {
			if again, ok := decode(m.encode()); !ok || !reflect.DeepEqual(again, m) {
				t.Errorf("decode(encode(%+v)) = %+v", m, again)
			}
		}
		g := newSimGroup(t, true, []uint64{1, 2, 3})
		for to := range g.members {
			g.send(pb.Message{Type: pb.Ping, From: to%3 + 1, To: to, Entries: []pb.Entry{{Cmd: b}}})
		}
	})
}
