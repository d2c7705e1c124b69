package members

import (
	"errors"
	"fmt"
	"time"
)

// clockErrorMax is by how much log time may differ from a wall clock without an alarm. Slewing
// corrects that much in an hour and a half.
const clockErrorMax = 5 * time.Second

// Offset returns by how much the wall clock is ahead of log time. It is 0 until this node knows log
// time.
func (c *LogClock) Offset() time.Duration {
	if !c.continuesGroupTime.Load() {
		return 0
	}
	return time.Duration(c.WallClock().UnixMilli()-c.Estimate()) * time.Millisecond
}

// Problem describes a large difference between log time and the wall clock, or returns "".
func (c *LogClock) Problem() string {
	const effect = "the group's clock is %s %s this machine's, so deadlines and the times of backups may be wrong, and no backup " +
		"expires; correct this machine's clock, or if that is right, %s"
	switch offset := c.Offset(); {
	case offset > clockErrorMax:
		return fmt.Sprintf(effect, offset.Round(time.Second), "behind", "run RAFT SYNC-CLOCK on the leader")
	case offset < -clockErrorMax:
		return fmt.Sprintf(effect, -offset.Round(time.Second), "ahead of", "see redoubt recover --reset-clock")
	}
	return ""
}

// SyncClock advances log time to the wall clock, if a majority of the voters agree on that. It
// renews shared leases, whose holders have missed no deadline. It does so again afterwards, since a
// holder may renew by the old time in between. The leader must revoke none meanwhile.
func (g *Group) SyncClock() error {
	_, walls := g.reportedTimes()
	now, agreeing := median(walls), 0
	for _, wall := range walls {
		if max(wall-now, now-wall) <= clockErrorMax.Milliseconds() {
			agreeing++
		}
	}
	switch {
	case agreeing <= len(g.replica.Membership().Voters)/2:
		return errors.New("a majority of the voters must answer, and their clocks must agree")
	case g.Clock.Estimate()-now > clockErrorMax.Milliseconds():
		return errors.New("the group's clock is ahead, and cannot go back while the group runs: see redoubt recover --reset-clock")
	case now <= g.Clock.Estimate():
		return nil
	}
	err := g.extendLeases(now)
	if err == nil {
		err = g.SubmitAndWait(clockRequest(now)...)
	}
	if err == nil {
		err = g.extendLeases(now)
	}
	if err != nil {
		return fmt.Errorf("%w: %w", ErrNoQuorum, err)
	}
	g.Clock.Observe(now)
	return nil
}
