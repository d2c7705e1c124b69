package core

import (
	"fmt"
	"testing"

	"github.com/redoubt-db/redoubt/replica/internal/raftmsg"
	"github.com/redoubt-db/redoubt/test/lib/memdisk"
)

// rollback is a way in which voters lose committed entries that a learner has applied.
type rollback struct {
	lostElections, newElections int // after the copy of the disks, before and after the rollback
	newWrites                   int // before the learner is reached again
	hasOldLeader                bool
	restartsLearner             bool
}

const lostWrites = 10

func TestMemberAheadOfItsLeaderStops(t *testing.T) {
	for n := range 3 * 2 * 2 * 2 {
		r := rollback{lostElections: n % 3, newElections: 1 + n/3%2, newWrites: []int{1, 3 * lostWrites}[n/6%2], restartsLearner: n >= 12}
		if r.restartsLearner && r.lostElections > 0 && r.newWrites > lostWrites {
			continue // the two logs may have the same terms: see divergence.go
		}
		t.Run(fmt.Sprintf("%+v", r), r.check)
	}
	t.Run("release 0.11.0 leads", rollback{newElections: 1, newWrites: 1, hasOldLeader: true, restartsLearner: true}.check)
}

func (r rollback) check(t *testing.T) {
	g := newGroup(t, 1, 3, groupOptions{leases: true})
	g.onMessage = func(m *raftmsg.Message) {
		if r.hasOldLeader {
			m.TermStart, m.LeaderProcess = 0, 0
		}
		if r.hasOldLeader && m.Type == raftmsg.Ping && m.Hint == raftmsg.Ahead {
			m.Hint = 0
		}
	}
	voters, learner := g.members[:3], g.addMember()
	g.mustChange(voters[0], raftmsg.AddLearner, learner.id)
	g.run(election)
	var copies []*memdisk.Disk
	for _, m := range voters {
		copies = append(copies, m.disk.AfterPowerLoss())
	}
	electAndWrite := func(elections, writes int) {
		for range elections {
			for _, m := range voters {
				m.kill()
				m.start()
			}
			g.mustRead(voters[0])
		}
		for range writes {
			g.mustWrite(voters[0])
		}
		g.run(2 * election)
	}
	electAndWrite(r.lostElections, lostWrites)
	g.isolate(learner.id)
	if r.restartsLearner {
		learner.kill()
		learner.start()
	}
	g.run(2 * election)
	for i, m := range voters {
		m.kill()
		m.disk = copies[i]
	}
	g.lastCommand = 0
	clear(g.commands)
	clear(g.lastWrite)
	clear(g.leaderByTerm)
	electAndWrite(r.newElections, r.newWrites)

	learner.onFatal = func() { panic(ErrAhead) }
	defer func() {
		if reason := recover(); reason != nil && reason != ErrAhead {
			panic(reason)
		}
	}()
	clear(g.cut)
	for range 200 {
		learner.read(func(err error) {
			if err == nil && !r.restartsLearner { // a new process serves only after it has applied a write of its own
				g.fail("the learner serves a read")
			}
		})
		g.run(heartbeat)
	}
	g.fail("the learner has not stopped")
}
