package members

import (
	"context"
	"fmt"
	"time"

	"github.com/redoubt-db/redoubt/internal/datadir"
)

// This file has what a member does after a repair, under its new ID.

// retireOldID removes the ID that this node had before its repair, and that ID's alarms. Add has
// removed it already, unless the node has another address now.
func (g *Group) retireOldID() error {
	last := g.lastRepair.Load()
	if last == nil || last.OldNodeID == 0 || last.OldNodeID == g.replica.ID() {
		return nil
	}
	if _, answers := g.recentAddresses(last.OldNodeID); answers { // the repaired directory was a copy
		return nil
	}
	membership := g.replica.Membership()
	if _, isMember := membership.Role(last.OldNodeID); isMember {
		ctx, cancel := context.WithTimeout(g.ctx, ChangeMax)
		defer cancel()
		if err := g.Remove(ctx, last.OldNodeID); err != nil {
			return err
		}
	}
	for _, a := range g.machine.Alarms() {
		if a.NodeID == last.OldNodeID && (a.Name == Corrupt || a.Name == NoSpace) { // the others are about the group
			if err := g.SetAlarm(a.Name, a.NodeID, false); err != nil {
				return err
			}
		}
	}
	return nil
}

// finishRepair starts retireOldID in the background, and reports whether it has succeeded.
func (g *Group) finishRepair() bool {
	if g.lastRepair.Load() == nil || g.oldIDRetired.Load() {
		return true
	}
	if g.retiringOldID.CompareAndSwap(false, true) {
		g.done.Go(func() {
			defer g.retiringOldID.Store(false)
			err := g.retireOldID()
			if g.oldIDRetired.Store(err == nil); g.loggedErrors.isNew("retire the old ID", err) {
				g.Log.Warn("The ID that this node had before its repair is not removed yet; retrying", "err", err)
			}
		})
	}
	return false
}

// RepairedReason returns the reason of this node's alarm REPAIRED, or "".
func (g *Group) RepairedReason() string {
	last := g.lastRepair.Load()
	if last == nil {
		return ""
	}
	return fmt.Sprintf("this member set its files aside at %s, to copy the data again: %s; check its disk and memory, and then run "+
		"RAFT ALARM DISARM REPAIRED on this member, which deletes those files", last.Time.UTC().Format(time.RFC3339), oneLine(last.Reason))
}

// ForgetRepair clears the alarm REPAIRED, and deletes the damaged copy. It reports whether the
// alarm was raised.
func (g *Group) ForgetRepair() (bool, error) {
	if err := g.retireOldID(); err != nil {
		return false, err
	}
	if err := datadir.ForgetRepair(g.DataDir); err != nil {
		return false, err
	}
	return g.lastRepair.Swap(nil) != nil, nil
}
