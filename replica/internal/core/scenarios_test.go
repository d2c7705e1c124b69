package core

import (
	"slices"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/replica/internal/raftmsg"
)

// These tests aim at moments that random faults rarely hit.

// TestCandidateSavesItsTermFirst: the votes of the others could elect it before its term is on
// disk.
func TestCandidateSavesItsTermFirst(t *testing.T) {
	g := newGroup(t, 1, 3, groupOptions{})
	candidate, requests := g.member(2), 0
	g.onMessage = func(m *raftmsg.Message) {
		if m.Type != raftmsg.Vote {
			return
		}
		if requests++; candidate.log.Summary().State.Term < m.Term {
			g.fail("a request for votes in term %d precedes its save", m.Term)
		}
	}
	candidate.diskStalledUntil = g.now + election/2
	candidate.do(func(now time.Duration) { candidate.core.Transfer(now, candidate.id) })
	if g.run(election); g.leader() != candidate || requests == 0 {
		g.fail("the transfer did not happen")
	}
}

// TestSoleVoterReadsAfterRestart: the commit index on disk is behind the acknowledged writes.
func TestSoleVoterReadsAfterRestart(t *testing.T) {
	for delay := time.Duration(0); delay < 30*ms; delay += ms {
		g := newGroup(t, 1, 1, groupOptions{diskTime: 10 * ms})
		voter, learner := g.member(1), g.addMember()
		g.mustChange(voter, raftmsg.AddLearner, learner.id)
		g.run(election)
		g.isolate(learner.id)
		g.mustWrite(voter)
		voter.kill()
		clear(g.cut)
		voter.start()
		g.run(delay)
		learner.read(func(error) {})
		g.mustRead(voter)
		g.mustRead(learner)
	}
}

// TestRestartedVoterKeepsItsPromise: after a restart Raft would vote at once, for a candidate that
// has been waiting, while the leader still has a lease.
func TestRestartedVoterKeepsItsPromise(t *testing.T) {
	for phase := time.Duration(0); phase < election; phase += heartbeat {
		g := newGroup(t, 1, 3, groupOptions{leases: true})
		g.cut[[2]uint64{1, 3}] = true
		g.run(3*election + phase)
		g.isolate(1)
		g.member(2).kill()
		g.member(2).start()
		for end := g.now + election; g.now < end; g.run(5 * ms) {
			g.member(3).write('a', func(error) {})
			g.member(1).read(func(error) {})
		}
		g.mustWrite(g.member(3))
	}
}

func TestLeaderWithHungDiskIsReplaced(t *testing.T) {
	for _, leases := range []bool{false, true} {
		g := newGroup(t, 1, 3, groupOptions{leases: leases})
		g.member(1).diskStalledUntil = g.now + time.Hour
		for end := g.now + 4*election; g.now < end; g.run(heartbeat) {
			g.member(2).write('a', func(error) {})
		}
		if leader := g.leader(); leader == nil || leader.id == 1 {
			g.fail("there is no new leader")
		}
		g.mustWrite(g.member(3))
	}
}

// TestLeaderOfTwoIsRemoved kills one or both voters after each event of the removal, and perhaps
// again after a later one. Whatever is left must serve.
func TestLeaderOfTwoIsRemoved(t *testing.T) {
	for _, victims := range [][]uint64{{1}, {2}, {1, 2}} {
		for events := range 60 {
			g := newGroup(t, uint64(events), 2, groupOptions{latency: ms, diskTime: 4 * ms})
			g.member(1).change(raftmsg.Remove, 1)
			for round := range 2 {
				for range []int{events, g.rand.IntN(100)}[round] {
					g.step(g.now + election)
				}
				for _, id := range victims {
					g.member(id).kill()
					g.after(time.Duration(g.rand.IntN(3))*election, g.member(id).start)
				}
			}
			g.run(10 * election)
			g.mustChange(g.member(2), raftmsg.Remove, 1)
			g.mustWrite(g.member(2))
		}
	}
}

// TestLeaderIsLostAfterPowerLoss: a follower loses power, then the leader is lost for good, and the
// follower returns. The two serve if the term had ended in between, and otherwise say why they do
// not.
func TestLeaderIsLostAfterPowerLoss(t *testing.T) {
	for gap, serves := range map[time.Duration]bool{newTermAfter / 2: false, 2 * newTermAfter: true} {
		g := newGroup(t, 1, 3, groupOptions{deferSyncs: true})
		g.mustWrite(g.member(1))
		g.mustWrite(g.member(1))
		g.member(3).cutPower()
		g.run(gap)
		lost := g.leader()
		lost.kill()
		g.member(3).start()
		survivor := g.member(3 - lost.id)
		served := g.tryWrite(survivor, 10*election)
		if _, stopped := survivor.core.Recovery(survivor.clock()); served != serves || stopped == serves {
			g.fail("after %v: served %v, reported as stopped %v", gap, served, stopped)
		}
		lost.start()
		g.mustWrite(survivor)
		if _, stopped := survivor.core.Recovery(survivor.clock()); stopped {
			g.fail("the group serves, and is reported as stopped")
		}
	}
}

func TestSyncsAreDeferredOnlyWhileAllVotersAreHealthy(t *testing.T) {
	g := newGroup(t, 1, 3, groupOptions{deferSyncs: true})
	third := g.member(3)
	for _, step := range []struct {
		name   string
		happen func()
		want   bool
	}{
		{"all answer", func() {}, true},
		{"one is silent", third.kill, false},
		{"it is back", third.start, true},
		{"its disk hangs", func() {
			third.diskStalledUntil = g.now + 3*election
			g.member(2).write('a', func(error) {})
			g.run(election)
		}, false},
		{"its disk works again", func() { g.run(3 * election) }, true},
		{"there are two voters", func() { g.mustChange(g.member(1), raftmsg.Remove, 3) }, false},
	} {
		step.happen()
		g.run(election)
		for _, m := range g.members[:2] {
			if got := m.clock() < m.core.Status().MayDeferUntil; got != step.want {
				g.fail("%s: member %d may defer: %v", step.name, m.id, got)
			}
		}
	}
}

func TestRoundTrips(t *testing.T) {
	const roundTrip = 10 * ms
	for _, leases := range []bool{false, true} {
		g := newGroup(t, 1, 3, groupOptions{leases: leases, latency: roundTrip / 2})
		for id, want := range []time.Duration{1: 1, 2: 2}[1:] {
			m := g.member(uint64(id + 1))
			g.mustRead(m) // it learns the voters
			g.run(election)
			start := g.now
			if g.mustWrite(m); (g.now-start)/roundTrip != want {
				t.Errorf("leases %v: a write at member %d takes %v, want %d round trips", leases, m.id, g.now-start, want)
			}
			if took := g.mustRead(m); leases && took > 0 || took > roundTrip {
				t.Errorf("leases %v: a read at member %d takes %v", leases, m.id, took)
			}
		}
	}
}

// TestReadDoesNotWaitForTheNextSave: a follower learns of a commit while it saves the next entry.
func TestReadDoesNotWaitForTheNextSave(t *testing.T) {
	g := newGroup(t, 1, 3, groupOptions{latency: ms})
	leader, follower := g.member(1), g.member(2)
	g.mustRead(follower)
	g.run(election)
	leader.write('a', func(error) {})
	g.run(ms + ms/2) // the followers have saved it
	for _, m := range g.members {
		m.diskStalledUntil = g.now + election/2
	}
	leader.write('b', func(error) {})
	g.run(ms)
	if took := g.mustRead(follower); took > 3*ms || follower.machine.lastWrite[0] != g.lastCommand {
		g.fail("the read took %v", took)
	}
}

// TestMessagesPerEntry counts the messages of entries that follow each other closely, and checks
// that the last commit is announced at once.
func TestMessagesPerEntry(t *testing.T) {
	const entries = 100
	for _, c := range []struct {
		writer uint64
		want   int
	}{{1, 6}, {2, 7}} { // entry, acknowledgement and commit for each follower; one that writes also sends the entry
		g := newGroup(t, 1, 3, groupOptions{})
		messages := 0
		g.onMessage = func(m *raftmsg.Message) {
			if m.Type != raftmsg.Heartbeat && m.Type != raftmsg.HeartbeatResp {
				messages++
			}
		}
		for range entries {
			g.mustWrite(g.member(c.writer))
		}
		if messages/entries != c.want {
			t.Errorf("writes at member %d take %d messages for %d entries, want %d each", c.writer, messages, entries, c.want)
		}
		if g.run(2 * ms); g.member(3).machine.index != g.lastCommand {
			g.fail("member 3 has not applied the last write")
		}
	}
}

// TestReadsWithoutQuorum: a read that joins an unanswered request fails no later than it would on
// its own.
func TestReadsWithoutQuorum(t *testing.T) {
	const reads, apart = 20, 10 * time.Millisecond
	for _, id := range []uint64{1, 2} { // the leader and a follower
		g := newGroup(t, 1, 3, groupOptions{})
		m, failed := g.member(id), 0
		timeout := m.config().ReadTimeout
		g.isolate(id)
		for i := range reads {
			began := m.clock()
			m.read(func(err error) {
				if took := m.clock() - began; err != ErrNoQuorum || (took-timeout).Abs() > election {
					t.Errorf("read %d at member %d: %v after %v, want %v after %v", i, id, err, took, ErrNoQuorum, timeout)
				}
				failed++
			})
			g.run(apart)
		}
		if !g.runUntil(2*timeout, func() bool { return failed == reads }) {
			g.fail("%d of %d reads have ended", failed, reads)
		}
	}
}

func TestIdleSingleNodeHasNoTimer(t *testing.T) {
	g := newGroup(t, 1, 1, groupOptions{leases: true})
	if at := g.member(1).core.Deadline(); at != Never {
		t.Errorf("Deadline = %v", at)
	}
}

func TestPausedFollowerKeepsItsLeader(t *testing.T) {
	g := newGroup(t, 1, 3, groupOptions{})
	m := g.member(2)
	m.core.Timer(m.clock() + 4*election) // before it has read the heartbeats
	if m.core.leader.ID != 1 {
		g.fail("the follower has forgotten its leader")
	}
}

// FuzzReceive gives a leader and a follower arbitrary messages. They may disturb the group, since
// Raft trusts its members, and a member may stop with a reason. But nothing may panic.
func FuzzReceive(f *testing.F) {
	change := raftmsg.EntryData(raftmsg.EntryChange, 1, 0, raftmsg.Change{Kind: raftmsg.Remove, Node: 1}.Encode())
	for _, pair := range messageTypes {
		for _, entries := range [][]raftmsg.Entry{nil, {{}}, {{Term: 2, Index: 8, Data: change}}, {{Data: change[:len(change)-3]}}} {
			m := raftmsg.Message{Type: pair.wire, From: 3, To: 1, Term: 2, LogTerm: 2, Index: 7, Hint: 3, Entries: entries}
			f.Add(raftmsg.AppendBatch(nil, 1, []raftmsg.Message{m}))
		}
	}
	f.Fuzz(func(t *testing.T, payload []byte) {
		messages, _, err := raftmsg.DecodeBatch(nil, payload)
		if err != nil {
			return
		}
		g := newGroup(t, 1, 3, groupOptions{leases: true})
		for _, m := range g.members[:2] {
			for i := range messages {
				messages[i].To = m.id
			}
			receiveOrStop(m, slices.Clone(messages))
		}
	})
}

func receiveOrStop(m *member, messages []raftmsg.Message) {
	type stop struct{}
	defer func() {
		if p := recover(); p != nil && p != (stop{}) {
			panic(p)
		}
	}()
	m.onFatal = func() { panic(stop{}) }
	m.core.Receive(m.clock(), messages)
}
