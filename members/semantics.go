package members

import (
	"errors"
	"fmt"
	"strconv"

	"github.com/redoubt-db/redoubt/sm"
)

// RaiseSemantics raises the group's semantics version when all members know a later one: see
// sm.Machine.Semantics. A member that has not answered recently may be of any version, so the group
// waits for it.
func (g *Group) RaiseSemantics() {
	if !g.IsLeader() {
		return
	}
	all := g.machine.KnownSemantics()
	for _, m := range g.AllMembers() {
		if m.NodeID == g.replica.ID() {
			continue
		}
		h, ok := g.RecentStatus(m.NodeID)
		if !ok {
			return
		}
		all = min(all, h.NewestSemantics)
	}
	if all > g.machine.Semantics() {
		g.Log.Info("All members know a later semantics version: it is in force from now on", "version", all)
		g.Submit(semanticsRequest(all), nil)
	}
}

// RaiseSemanticsIfSingleNode raises the semantics version of a single node to that of its program,
// before the node serves clients. If that fails, RaiseSemantics does it later.
func (g *Group) RaiseSemanticsIfSingleNode() {
	m, known := g.replica.Membership(), g.machine.KnownSemantics()
	if len(m.Voters)+len(m.Learners)+len(m.Locals) == 1 && known > g.machine.Semantics() {
		_ = g.SubmitAndWait(semanticsRequest(known)...)
	}
}

func semanticsRequest(version uint64) [][]byte {
	return [][]byte{[]byte(sm.SemanticsCommand), strconv.AppendUint(nil, version, 10)}
}

// checkSemantics refuses to join a group whose semantics version this program does not know, or
// through a member of a release before oldestRollingRelease.
func (g *Group) checkSemantics(h *HelloReply) error {
	if reason := g.olderReason(h.member(h.NodeID).ClientAddress, h); reason != "" {
		return errors.New("cannot join: " + reason)
	}
	if h.GroupSemantics > g.NewestSemantics {
		return fmt.Errorf("cannot join: the cluster is at semantics version %d, and this program knows %d; start a newer one",
			h.GroupSemantics, g.NewestSemantics)
	}
	return nil
}
