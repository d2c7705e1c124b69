package members

import (
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/redoubt-db/redoubt/sm"
)

// Log time goes on from that of the group, and not from a single wall clock. So members ask each other for it at a start, and follow the median of their wall clocks.
const (
	clockVotersMax = 2 * time.Second // how long a new leader asks the others for the time if it does not know it
	clockKnownMax  = 5 * time.Second // how long a start waits for a member that knows the time
	clockLookEvery = 20 * time.Millisecond
)

// StartClock moves log time forward to wall time, so that a time to live counts through a downtime. It never moves it back. Where there are other voters, the leader does it in
// TakeOver.
func (g *Group) StartClock() error {
	if len(g.replica.Membership().Voters) > 1 || !g.Leads() {
		return nil
	}
	g.Clock.live.Store(true)
	wall := g.Clock.Wall()
	if wall.UnixMilli() <= g.Clock.Estimate() {
		return nil
	}
	g.Clock.push(wall.UnixNano()) // otherwise log time would lag by a fraction of a millisecond
	if err := g.Await(clockRequest(wall.UnixMilli())...); err != nil {
		return fmt.Errorf("set log time: %w", err)
	}
	return nil
}

// clockRequest moves log time to a time in milliseconds.
func clockRequest(now int64) [][]byte {
	return [][]byte{[]byte(sm.ClockCommand), strconv.AppendInt(nil, now, 10)}
}

// AwaitTime waits until this node knows log time, from a member that was there while the group worked, or from its own TakeOver. A write that came earlier would count its time to
// live from the end of the last process, and be over as soon as log time went on. Where no member answers, the start goes on after a while.
func (g *Group) AwaitTime() {
	for began := time.Now(); !g.learnTime() && time.Since(began) < clockKnownMax; {
		g.Look()
		time.Sleep(clockLookEvery)
	}
}

// KeepTime is called at equal intervals. The leader's estimate follows what most wall clocks show, and those of the others follow the leader's. Entries alone would not do, since
// they only push forward: log time would go as fast as the fastest clock of a member, and leap when a member that is ahead proposes an entry.
func (g *Group) KeepTime(every time.Duration) {
	g.learnTime()
	if target, ok := g.timeToFollow(); ok {
		g.Clock.slew(target, every)
	}
}

// learnTime takes log time from a member that knows it, if this node does not. It tells whether this node knows it then.
func (g *Group) learnTime() bool {
	if g.Clock.live.Load() {
		return true
	}
	if known, _ := g.heardTime(); known > 0 {
		g.Clock.Observe(known)
		g.Clock.live.Store(true)
	}
	return g.Clock.live.Load()
}

// timeToGoOn returns the log time from which a new leader goes on. A node that was there while the group worked knows it, or another member may. If all were down it is the
// median of the members' wall clocks, so that one clock that is wrong moves nothing.
func (g *Group) timeToGoOn() int64 {
	now := g.Clock.Estimate()
	if !g.Clock.live.Load() {
		g.Log.Info("This node leads a group that was down, and asks the others for the time")
		now = max(now, g.askTime())
	}
	return now
}

// askTime asks the other members until a quorum has answered, or for clockVotersMax.
func (g *Group) askTime() int64 {
	began := time.Now()
	for {
		now, walls := g.heardTime()
		if now == 0 {
			now = median(walls)
		}
		if len(walls) > len(g.replica.Membership().Voters)/2 || time.Since(began) > clockVotersMax || !g.Leads() {
			return now
		}
		g.Look()
		time.Sleep(roundEverySoon)
	}
}

// heardTime returns the furthest estimate of the members that know log time, or 0, and the wall clocks of all members.
func (g *Group) heardTime() (known int64, walls []int64) {
	walls = []int64{g.Clock.Wall().UnixMilli()}
	for _, voter := range g.replica.Membership().Voters {
		if h, ok := g.News(voter); ok && voter != g.replica.ID() {
			walls = append(walls, h.Wall+h.Age.Milliseconds())
			if h.Live {
				known = max(known, h.Estimate+h.Age.Milliseconds())
			}
		}
	}
	return known, walls
}

// timeToFollow returns the time towards which KeepTime moves the estimate. It is false where too few members answer, as one clock is no median.
func (g *Group) timeToFollow() (target time.Time, ok bool) {
	leader := g.replica.Leader()
	if !leader.Known {
		return target, false
	}
	if !leader.Self {
		h, ok := g.News(leader.ID)
		return time.UnixMilli(h.Estimate + h.Age.Milliseconds()).Add(time.Millisecond / 2), ok && h.Live // the estimate is cut off to milliseconds, which takes half a one on average
	}
	_, walls := g.heardTime()
	target = time.UnixMilli(median(walls))
	if own := g.Clock.Wall(); own.Sub(target).Abs() < 2*time.Millisecond {
		target = own // the same time, and not cut off to milliseconds
	}
	return target, len(walls) > len(g.replica.Membership().Voters)/2
}

// median returns the lower one of two in the middle: a key that lives too long does less harm than a key that ends too early.
func median(list []int64) int64 {
	slices.Sort(list)
	return list[(len(list)-1)/2]
}
