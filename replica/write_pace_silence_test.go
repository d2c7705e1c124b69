package replica

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestSilentMemberSlowsNoWrites(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const member = 2
		c := &logCompactor{replica: &Replica{opts: Options{InMemory: true}}}
		c.replica.opts.setDefaults()
		c.replica.log = c.replica.opts.Logger
		c.pace.nextRatesByNode = map[uint64]float64{member: pacedBytesPerSecondMin}
		c.replica.appliedIndex.Store(10)
		c.retainFor(member)
		isSlowed := func() bool {
			c.proposalDelay(pacedBytesPerSecondMin)
			return c.proposalDelay(1) > 0
		}
		<-time.After(paceSilenceMax)
		if !isSlowed() {
			t.Error("a member that catches up does not slow the writes")
		}
		<-time.After(time.Millisecond)
		if isSlowed() {
			t.Error("a silent member slows the writes")
		}
		c.recordApplied(member, 1)
		if !isSlowed() {
			t.Error("a member that answers again does not slow the writes")
		}
	})
}
