package core

import (
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/replica/internal/raftmsg"
)

// The timeout of these proposals is 2 s. A full link delays everything that travels with entries.
func TestOnlyLostProposalsTimeOut(t *testing.T) {
	const s = time.Second
	for name, c := range map[string]struct {
		proposer, fullFrom uint64
		delay              time.Duration
		isLost, isOld      bool
		want               error
		wantAfter          time.Duration
	}{
		"the leader's entry waits":      {proposer: 1, fullFrom: 1, delay: 9 * s, wantAfter: 9 * s},
		"a follower's entry waits":      {proposer: 2, fullFrom: 1, delay: 9 * s, wantAfter: 9 * s},
		"a proposal waits":              {proposer: 2, fullFrom: 2, delay: 5 * s, wantAfter: 5 * s},
		"a proposal is lost":            {proposer: 2, isLost: true, want: ErrUnknown, wantAfter: 2 * s},
		"an old leader ignores a probe": {proposer: 2, isLost: true, isOld: true, want: ErrUnknown, wantAfter: 6 * s},
	} {
		g := newGroup(t, 1, 2, groupOptions{})
		began, isDone := g.now, false
		var queued []raftmsg.Message
		g.onMessage = func(m *raftmsg.Message) {
			isProbe := m.Type == raftmsg.Ping && m.Hint == raftmsg.LinkProbe
			waits := g.now < began+c.delay && m.From == c.fullFrom && (isProbe || m.Type == raftmsg.Append || m.Type == raftmsg.Propose)
			if waits {
				queued = append(queued, *m)
			}
			g.cut[[2]uint64{m.From, m.To}] = waits || c.isLost && m.Type == raftmsg.Propose || c.isOld && isProbe
		}
		if c.delay > 0 {
			g.after(c.delay, func() {
				to := g.member(queued[0].To)
				to.do(func(now time.Duration) { to.core.Receive(now, queued) })
			})
		}
		g.member(c.proposer).write('a', func(err error) {
			if isDone = true; err != c.want || (g.now-began-c.wantAfter).Abs() > c.wantAfter/4 { // clocks drift
				t.Errorf("%s: %v after %v, want %v after %v", name, err, g.now-began, c.want, c.wantAfter)
			}
		})
		if !g.runUntil(time.Minute, func() bool { return isDone }) {
			t.Errorf("%s: there is no outcome", name)
		}
	}
}
