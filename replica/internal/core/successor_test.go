package core

import (
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/replica/internal/raftmsg"
)

func syncsIn(millis uint32) raftmsg.Report { return raftmsg.Report{SyncMicros: millis * 1000} }

func TestBestSuccessor(t *testing.T) {
	ranking := []candidate{
		{Report: syncsIn(99), isReady: true, matchIndex: 2},
		{Report: syncsIn(1), isReady: true, matchIndex: 1},
		{Report: syncsIn(1), matchIndex: 3},
		{Report: syncsIn(400), isReady: true, matchIndex: 4},
		{Report: raftmsg.Report{IsLoading: true}, isReady: true, matchIndex: 5},
		{Report: raftmsg.Report{IsStopping: true}, isReady: true, matchIndex: 6},
	}
	for i, better := range ranking {
		for _, worse := range ranking[i+1:] {
			if bestSuccessor([]candidate{better, worse}) != better || bestSuccessor([]candidate{worse, better}) != better {
				t.Errorf("%+v is preferred to %+v", worse, better)
			}
		}
	}
}

// TestEveryHandOverAvoidsUnfitVoter: the unfit voter is nearer, so it has the longer log.
func TestEveryHandOverAvoidsUnfitVoter(t *testing.T) {
	ask := func(m *member) { m.do(func(now time.Duration) { m.core.Transfer(now, AnyVoter) }) }
	for name, cause := range map[string]func(leader *member){
		"a request":           ask,
		"a forwarded request": func(m *member) { ask(m.member(2)) },
		"a removal":           func(m *member) { m.change(raftmsg.Remove, m.id) },
		"a slow disk":         func(m *member) { m.report = syncsIn(100) },
		"a hung disk":         func(m *member) { m.diskStalledUntil = m.now + time.Hour },
		"a hung store":        func(m *member) { m.applyStalledUntil = m.now + time.Hour },
	} {
		for _, unfit := range []raftmsg.Report{{IsStopping: true, SyncMicros: 1}, {IsLoading: true, SyncMicros: 1}} {
			g := newGroup(t, 1, 3, groupOptions{})
			old := g.member(1)
			g.member(2).report, g.member(3).report, g.delay = unfit, syncsIn(1), map[uint64]time.Duration{3: 5 * ms}
			g.run(election)
			g.mustWrite(old)
			cause(old)
			old.write('a', func(error) {})
			if g.runUntil(2*hungAfter, func() bool { return g.leader() != nil && g.leader() != old }); g.leader() != g.member(3) {
				g.fail("after %s, member 3 does not lead although member 2 reports %+v", name, unfit)
			}
		}
	}
}

func TestSlowDiskWatch(t *testing.T) {
	const applied = 2 * slowDiskLagMax
	for _, c := range []struct {
		own, other uint32
		lag        uint64
		handsOver  bool
	}{
		{99, 1, 0, false}, {100, 25, slowDiskLagMax, true}, {100, 26, 0, false}, {300, 0, 0, false}, {300, 1, slowDiskLagMax + 1, false},
	} {
		var w slowDiskWatch
		voters := []*peer{{id: 2, followerState: followerState{report: syncsIn(c.other), appliedIndex: applied - c.lag}}}
		for i := 1; i <= slowDiskChecks; i++ {
			if to := w.check(w.checkAt, syncsIn(c.own), applied, voters); (to == 2) != (c.handsOver && i == slowDiskChecks) {
				t.Errorf("%+v: check %d returns %d", c, i, to)
			}
		}
	}
}

func TestPlannedTransferWaitsForPreparation(t *testing.T) {
	g := newGroup(t, 1, 3, groupOptions{})
	next := g.member(2)
	g.member(1).preparedAt = g.now + 2*election
	next.do(func(now time.Duration) { next.core.Transfer(now, next.id) })
	if g.runUntil(2*election-ms, next.core.isLeader) || !g.runUntil(2*heartbeat, next.core.isLeader) {
		g.fail("the leader changes too early, or not at all")
	}
}
