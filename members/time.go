package members

import (
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/redoubt-db/redoubt/sm"
)

// Log time continues from the group's, not from a single wall clock. So members ask each other for
// it at startup, and slew toward the median of their wall clocks.
const (
	clockVotersMax    = 2 * time.Second // how long a new leader asks the others for the time if it does not know it
	clockKnownMax     = 5 * time.Second // how long startup waits for a member that knows the time
	clockPollInterval = 20 * time.Millisecond
)

// StartClock advances log time to wall time, so that TTLs count through a downtime. It never moves
// it back. If there are other voters, the leader does this in TakeOver.
func (g *Group) StartClock() error {
	if len(g.replica.Membership().Voters) > 1 || !g.IsLeader() {
		return nil
	}
	g.Clock.continuesGroupTime.Store(true)
	wall := g.Clock.WallClock()
	if wall.UnixMilli() <= g.Clock.Estimate() {
		return nil
	}
	g.Clock.advanceTo(wall.UnixNano()) // otherwise log time would lag by a fraction of a millisecond
	if err := g.SubmitAndWait(clockRequest(wall.UnixMilli())...); err != nil {
		return fmt.Errorf("set log time: %w", err)
	}
	return nil
}

// clockRequest returns the request that advances log time to now, in milliseconds.
func clockRequest(now int64) [][]byte {
	return [][]byte{[]byte(sm.ClockCommand), strconv.AppendInt(nil, now, 10)}
}

// AwaitTime waits until this node knows log time, either from a member that was up while the group
// was running, or from its own TakeOver. An earlier write would count its TTL from the end of the
// last process, and expire as soon as log time advanced. If no member answers, startup continues
// after a while.
func (g *Group) AwaitTime() {
	for start := time.Now(); !g.learnTime() && time.Since(start) < clockKnownMax; {
		g.RequestRound()
		time.Sleep(clockPollInterval)
	}
}

// SlewClock is called at regular intervals. The leader's estimate slews toward the median of the
// wall clocks, and the other members' estimates toward the leader's. Log entries are not enough,
// since they only move the estimate forward: log time would run as fast as the fastest member's
// clock, and jump when a member that is ahead proposes an entry.
func (g *Group) SlewClock(every time.Duration) {
	g.learnTime()
	if target, ok := g.slewTarget(); ok {
		g.Clock.slew(target, every)
	}
}

// learnTime takes log time from a member that knows it, if this node does not. It reports whether
// this node knows it afterwards.
func (g *Group) learnTime() bool {
	if g.Clock.continuesGroupTime.Load() {
		return true
	}
	if known, _ := g.reportedTimes(); known > 0 {
		g.Clock.Observe(known)
		g.Clock.continuesGroupTime.Store(true)
	}
	return g.Clock.continuesGroupTime.Load()
}

// resumeTime returns the log time from which a new leader continues. A node that was up while the
// group was running knows it, or another member may. If all were down it is the median of the
// members' wall clocks, so that one wrong clock has no effect.
func (g *Group) resumeTime() int64 {
	now := g.Clock.Estimate()
	if !g.Clock.continuesGroupTime.Load() {
		g.Log.Info("This node leads a group that was down, and asks the others for the time")
		now = max(now, g.queryTime())
	}
	return now
}

// queryTime asks the other members until a quorum has answered, or for clockVotersMax.
func (g *Group) queryTime() int64 {
	start := time.Now()
	for {
		now, walls := g.reportedTimes()
		if now == 0 {
			now = median(walls)
		}
		if len(walls) > len(g.replica.Membership().Voters)/2 || time.Since(start) > clockVotersMax || !g.IsLeader() {
			return now
		}
		g.RequestRound()
		time.Sleep(fastRoundInterval)
	}
}

// reportedTimes returns the latest estimate of the members that know log time, or 0, and the wall
// clocks of all members.
func (g *Group) reportedTimes() (known int64, walls []int64) {
	walls = []int64{g.Clock.WallClock().UnixMilli()}
	for _, voter := range g.replica.Membership().Voters {
		if h, ok := g.RecentStatus(voter); ok && voter != g.replica.ID() {
			walls = append(walls, h.WallClockMillis+h.Age.Milliseconds())
			if h.ContinuesGroupTime {
				known = max(known, h.LogTimeMillis+h.Age.Milliseconds())
			}
		}
	}
	return known, walls
}

// slewTarget returns the time toward which SlewClock moves the estimate. It returns false if too
// few members answer, since one clock gives no median.
func (g *Group) slewTarget() (target time.Time, ok bool) {
	leader := g.replica.Leader()
	if !leader.Known {
		return target, false
	}
	if !leader.IsSelf {
		h, ok := g.RecentStatus(leader.ID)
		// the estimate is truncated to milliseconds, which loses half a millisecond on average
		return time.UnixMilli(h.LogTimeMillis + h.Age.Milliseconds()).Add(time.Millisecond / 2), ok && h.ContinuesGroupTime
	}
	_, walls := g.reportedTimes()
	target = time.UnixMilli(median(walls))
	if own := g.Clock.WallClock(); own.Sub(target).Abs() < 2*time.Millisecond {
		target = own // the same time, but not truncated to milliseconds
	}
	return target, len(walls) > len(g.replica.Membership().Voters)/2
}

// median returns the lower of the two middle values: a key that lives too long does less harm than
// one that expires too early.
func median(list []int64) int64 {
	slices.Sort(list)
	return list[(len(list)-1)/2]
}
