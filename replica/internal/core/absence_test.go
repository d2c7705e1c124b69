package core

import (
	"errors"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/replica/internal/raftmsg"
)

// proposeWithToken returns the outcome of one proposal.
func (g *group) proposeWithToken(m *member, token Token) (outcome error) {
	isDone := false
	m.lastKey++
	e := raftmsg.Entry{Data: raftmsg.CommandData(m.lastKey, 1, []byte{'a'})}
	m.do(func(now time.Duration) {
		m.core.ProposeWithToken(now, e, token, 2*time.Second, func(err error) {
			isDone = true
			outcome = err
		})
	})
	if !g.runUntil(time.Minute, func() bool { return isDone }) {
		g.fail("the proposal has no outcome")
	}
	return outcome
}

func TestLeaderRefusesProposalsOnlyAfterAnAbsence(t *testing.T) {
	for name, c := range map[string]struct {
		paused    []uint64
		pause     time.Duration
		isRefused bool
	}{
		"the follower has paused":    {[]uint64{2}, 600 * ms, true},
		"only briefly":               {[]uint64{2}, 300 * ms, false},
		"another one has":            {[]uint64{3}, 2 * time.Second, false},
		"nobody could write without": {[]uint64{1, 2, 3}, 2 * time.Second, false},
	} {
		g := newGroup(t, 1, 3, groupOptions{})
		for _, id := range c.paused {
			g.member(id).pausedUntil = g.now + c.pause
		}
		g.run(c.pause + 4*election)
		follower := g.member(2)
		if err := g.proposeWithToken(follower, NoToken); err != nil {
			t.Errorf("%s: without a token: %v", name, err)
		}
		err := g.proposeWithToken(follower, FirstToken)
		refusal, isRefused := errors.AsType[AbsenceError](err)
		if isRefused {
			err = g.proposeWithToken(follower, refusal.Token)
		}
		if isRefused != c.isRefused || err != nil {
			t.Errorf("%s: refused is %t, and then the outcome is %v", name, isRefused, err)
		}
	}
}
