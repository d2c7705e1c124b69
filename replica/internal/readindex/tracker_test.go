package readindex

import (
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/replica/internal/raftmsg"
)

const (
	heartbeat = 50 * time.Millisecond
	election  = 500 * time.Millisecond
)

// simGroup is Trackers on a simulated clock. The test plays Raft. Member 1 leads term 1, and all
// members have applied entry 1.
type simGroup struct {
	*testing.T
	now        time.Duration
	members    map[uint64]*simMember
	inFlight   []raftmsg.Message
	cutOff     map[uint64]bool
	membership raftmsg.Membership
}

type simMember struct {
	*Tracker
	group     *simGroup
	fallbacks int
	wantsPoll bool
	raftGot   []raftmsg.Message
}

func newSimGroup(t *testing.T, leases bool, voters []uint64, learners ...uint64) *simGroup {
	g := &simGroup{T: t, now: time.Hour, members: map[uint64]*simMember{}, cutOff: map[uint64]bool{}}
	g.membership = raftmsg.Membership{Voters: voters, Learners: learners}
	for _, id := range slices.Concat(voters, learners) {
		g.start(id, 0).SetLeases(leases)
		g.members[id].Stepped(raftmsg.HardState{Term: 1, Commit: 1}, 1, []raftmsg.Entry{{Term: 1, Index: 1}})
		g.members[id].apply(1)
		if id != 1 {
			g.acknowledge(id, 1)
		}
	}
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

func (m *simMember) apply(index uint64) { m.Applied(index, &m.group.membership) }

func (g *simGroup) start(id uint64, earlierPromise time.Duration) *simMember {
	return g.startWithLog(id, earlierPromise, 1)
}

func (g *simGroup) startWithLog(id uint64, earlierPromise time.Duration, lastIndex uint64) *simMember {
	m := &simMember{group: g}
	m.Tracker = New(Options{
		SelfID: id, HeartbeatInterval: heartbeat, ElectionTimeout: election, InheritedPromiseMax: earlierPromise,
		Now:       func() time.Duration { return g.now },
		ProcessID: uint64(g.now) + id, LastIndex: lastIndex, AppliedIndex: 1,
		Finish:            func(done func(error)) { done(nil) },
		Send:              func(msg raftmsg.Message) { g.inFlight = append(g.inFlight, msg) },
		FallbackReadIndex: func(func(error)) { m.fallbacks++ },
		Footprint:         simFootprint,
		RequestPoll:       func() { m.wantsPoll = true },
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
				to.raftGot = append(to.raftGot, to.Received([]raftmsg.Message{msg})...)
			}
		}
	}
	return hops
}

// send is a message of a member's Raft.
func (g *simGroup) send(msg raftmsg.Message) {
	if msg.Type == raftmsg.VoteResp {
		g.members[msg.From].Stepped(raftmsg.HardState{Term: msg.Term}, 0, nil)
	}
	if g.members[msg.From].Sending(&msg) {
		g.inFlight = append(g.inFlight, msg)
	}
	g.deliver()
}

func (g *simGroup) heartbeats(n int) {
	for range n {
		g.now += heartbeat
		g.members[1].Renew()
		g.send(raftmsg.Message{Type: raftmsg.Heartbeat, From: 1, To: 2, Term: 1})
	}
}

// lead is a step of the leader's Raft.
func (g *simGroup) lead(commit uint64, appended ...raftmsg.Entry) {
	g.members[1].Stepped(raftmsg.HardState{Term: 1, Commit: commit}, 1, appended)
	g.deliver()
}

func changeAt(index uint64) raftmsg.Entry {
	return raftmsg.Entry{Term: 1, Index: index, Data: raftmsg.EntryData(raftmsg.EntryChange, 0, 0, nil)}
}

func (g *simGroup) acknowledge(id, index uint64) {
	g.members[id].Saved(0, []raftmsg.Entry{{Term: 1, Index: index}})
	g.send(raftmsg.Message{Type: raftmsg.AppendResp, From: id, To: 1, Term: 1, Index: index})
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
		if m.Type == raftmsg.AppendResp {
			index = max(index, m.Index)
		}
	}
	return index
}

func (g *simGroup) hasVote(id uint64) bool {
	return slices.ContainsFunc(g.members[id].raftGot, func(m raftmsg.Message) bool { return m.Type == raftmsg.VoteResp })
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
	g := newSimGroup(t, false, []uint64{1, 2, 3})
	g.lead(2)
	finished := g.read(2)
	if g.deliver(); *finished {
		t.Error("the read did not wait for entry 2")
	}
	if g.members[2].apply(2); !*finished {
		t.Error("the read still waits after entry 2 was applied")
	}
}

// TestGrantCoversUnsavedEntries: the followers alone may commit an entry that the leader is still
// saving, so a new holder has to wait for it.
func TestGrantCoversUnsavedEntries(t *testing.T) {
	g := newSimGroup(t, true, []uint64{1, 2, 3})
	g.members[3].SetLeases(false)
	g.lead(1, raftmsg.Entry{Term: 1, Index: 2})
	g.members[3].SetLeases(true)
	for range 3 {
		g.heartbeats(1)
		g.wantCurrent("only the new holder waits for entry 2", 1, 2)
	}
	if !g.members[3].HasLease() {
		t.Error("member 3 has no lease")
	}
}

func TestUnconfirmedReadFallsBack(t *testing.T) {
	for name, event := range map[string]func(g *simGroup){
		"a quorum is in a later term": func(g *simGroup) {
			for id := uint64(3); id <= 5; id++ {
				g.members[id].Stepped(raftmsg.HardState{Term: 2}, 0, nil)
			}
		},
		"a quorum has just started":  func(g *simGroup) { g.start(3, 0); g.start(4, 0); g.start(5, 0) },
		"the leader does not answer": func(g *simGroup) { g.cutOff[1] = true },
		"the membership is changing": func(g *simGroup) {
			g.lead(1, changeAt(2))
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
	g.send(raftmsg.Message{Type: raftmsg.VoteResp, From: 2, To: 3, Term: 2})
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
	if g.send(raftmsg.Message{Type: raftmsg.VoteResp, From: 2, To: 3, Term: 2}); g.hasVote(3) {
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
	g.lead(2)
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
		g.members[1].Renew()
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
	g.send(raftmsg.Message{Type: raftmsg.TimeoutNow, From: 1, To: 3, Term: 1})
	g.wantCurrent("during a transfer")
	if g.send(raftmsg.Message{Type: raftmsg.VoteResp, From: 2, To: 3, Term: 2}); !g.hasVote(3) {
		t.Error("a vote waits although all leases have ended")
	}

	g = newSimGroup(t, true, []uint64{1, 2, 3}, 4)
	g.cutOff[4] = true
	g.send(raftmsg.Message{Type: raftmsg.TimeoutNow, From: 1, To: 3, Term: 1})
	if g.send(raftmsg.Message{Type: raftmsg.VoteResp, From: 2, To: 3, Term: 2}); g.hasVote(3) {
		t.Error("a vote left while a learner has a lease")
	}
}

func TestMembershipChangeEndsLeases(t *testing.T) {
	g := newSimGroup(t, true, []uint64{1, 2, 3})
	g.cutOff[3] = true
	g.lead(1, changeAt(2))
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
	g.members[2].apply(2)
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
			g.send(raftmsg.Message{Type: raftmsg.Ping, From: to%3 + 1, To: to, Payload: b})
		}
	})
}
