package members

import (
	"fmt"
	"slices"
	"time"

	"github.com/redoubt-db/redoubt/internal/tick"
)

// The alarm CORRUPT is not enough for a repair. It names all members if there is no majority, and
// the majority of those that answered need not be a quorum. So a member with the alarm compares its
// data again, and gives it up only if a quorum of the voters agree on another hash.

// corruptRecheckFactor limits the cost of an alarm that leads to no repair: the pause after a
// comparison is this many times its duration.
const corruptRecheckFactor = 20

// WatchForCorruption finds out whether this node is outvoted, if the leader could not tell. It
// calls onOutvoted when the node should be repaired for that. It watches until then, or until Stop.
func (g *Group) WatchForCorruption(onOutvoted func(reason string)) {
	g.updateOutvoted() // before the node serves
	g.done.Go(func() {
		timer := time.NewTimer(roundInterval)
		defer timer.Stop()
		for {
			select {
			case <-timer.C:
			case <-g.ctx.Done():
				return
			}
			began := time.Now()
			mayRepair := g.Conf.Bool("auto-repair") && checkRepairInterval(g.lastRepair.Load(), g.Clock.WallClock()) == nil
			if slices.Contains(g.Corrupted(), g.replica.ID()) && (mayRepair || !g.IsOutvoted(g.replica.ID())) {
				c, found := g.findDifferenceFromQuorum()
				if found && mayRepair {
					g.HandOver()
					onOutvoted(fmt.Sprintf("its data differs from that of a quorum at revision %d (%s)", c.revision, c.text()))
					return
				}
				if found {
					g.recordOutvoted(g.replica.ID(), true)
				}
			}
			timer.Reset(tick.Near(max(roundInterval, corruptRecheckFactor*time.Since(began))))
		}
	})
}

// findDifferenceFromQuorum compares the chain hashes, and then the content of all keys.
func (g *Group) findDifferenceFromQuorum() (hashComparison, bool) {
	isOutvoted := func(c hashComparison) bool { return g.isOutvotedIn(c, g.replica.ID()) }
	if c := compareHashes(g.reportedMilestones()); isOutvoted(c) {
		return c, true
	}
	cc := &contentChecker{Group: g}
	cc.beginPass()
	for cc.currentPart.Index = 0; cc.currentPart.Index < cc.partsLeft && g.ctx.Err() == nil; cc.currentPart.Index++ {
		if c := cc.compare(); isOutvoted(c) && isOutvoted(cc.compare()) { // twice, as in checkNextPart
			return c, true
		}
	}
	return hashComparison{}, false
}

// isOutvoted reports whether a quorum of the voters have the same hash, and a node has another.
func (c hashComparison) isOutvoted(node uint64, voters []uint64) bool {
	own, compared := c.hashesByNode[node]
	votes := map[uint64]int{}
	for _, voter := range voters {
		if hash, ok := c.hashesByNode[voter]; ok && compared && hash != own {
			if votes[hash]++; votes[hash] > len(voters)/2 {
				return true
			}
		}
	}
	return false
}
