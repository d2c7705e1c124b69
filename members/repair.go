package members

import (
	"cmp"
	"errors"
	"fmt"
	"path/filepath"
	"time"

	"github.com/redoubt-db/redoubt/internal/datadir"
	"github.com/redoubt-db/redoubt/internal/nodestate"
	"github.com/redoubt-db/redoubt/members/internal/lifecycle"
	"github.com/redoubt-db/redoubt/replica"
)

const (
	// repairIntervalMin is the time between two automatic repairs of a member. A broken disk would
	// otherwise make the leader send snapshots for ever.
	repairIntervalMin = time.Hour
	repairRetry       = 500 * time.Millisecond
	manualRepairMax   = 15 * time.Second // after which redoubt repair makes no further attempt
)

// ErrNoOtherMember means that a repair has nothing to wait for.
var ErrNoOtherMember = errors.New("the directory names no group with other members from which the data could be copied")

// Repair waits until lifecycle.Decide allows it, and then sets the node's files aside. The next
// startup joins the group. The caller has locked the directory, and has not called Start.
//
// An automatic repair waits without a limit, and meanwhile gives the reason in each reply
// on the client port. A manual one gives up, and is allowed at any interval.
func (g *Group) Repair(reason string, isManual bool) error {
	l := g.Lifecycle
	s, file, err := l.inspectDamaged(isManual)
	if err != nil {
		return err
	}
	if !isManual {
		g.Log.Error("This member cannot use its files. It repairs itself once its group works without it", "reason", reason)
		g.State.Set(nodestate.AwaitingGroup, "it is damaged")
		defer g.State.Set(nodestate.AwaitingGroup, "")
		if err := g.OpenEarlyPort(); err != nil {
			return err
		}
	}
	for began := time.Now(); !isManual || time.Since(began) < manualRepairMax; time.Sleep(repairRetry) {
		s.RecentRepair = ""
		if err := checkRepairInterval(datadir.LastRepair(g.DataDir), g.Clock.WallClock()); err != nil {
			s.RecentRepair = err.Error()
		}
		switch d := l.decide(s); d.Action {
		case lifecycle.Refuse:
			return errors.New(d.Reason)
		case lifecycle.Repair:
			if h := l.hellos[d.Via]; d.Via != "" {
				if hasRemovedLocal(h.SharedDirectives, s.Self.NodeID) {
					return errRemoved
				}
				if err := l.commitThrough(d.Via, h); err != nil {
					l.setWaitReason("the group has committed nothing without it: " + d.Via + ": " + err.Error())
					continue
				}
				file = l.newMembersFile(h, file.wantsToVote || h.member(d.OldNodeID).Role == replica.Voter, file.timing)
			}
			if err := file.write(g.DataDir); err != nil {
				return err
			}
			return datadir.SetAside(g.DataDir, datadir.Repair{Time: g.Clock.WallClock(), Reason: reason, OldNodeID: d.OldNodeID})
		}
	}
	return errors.New("nothing was changed: " + l.WaitReason())
}

// MayRepairNow reports whether an automatic repair of this running member would not have to wait:
// the last one is long ago, and the other voters that serve are a quorum.
func (l *Lifecycle) MayRepairNow() bool {
	g := l.g
	voters, serving := 0, 0
	for _, m := range g.Members() {
		if m.Role != replica.Voter {
			continue
		}
		voters++
		if status, ok := g.RecentStatus(m.NodeID); ok && !status.Loading && m.NodeID != g.replica.ID() {
			serving++
		}
	}
	return serving > voters/2 && checkRepairInterval(datadir.LastRepair(g.DataDir), g.Clock.WallClock()) == nil
}

// inspectDamaged reads the identity and the file MEMBERS. Either may be missing or wrong.
func (l *Lifecycle) inspectDamaged(isManual bool) (s lifecycle.Situation, file *membersFile, err error) {
	g, view := l.g, l.g.Conf.View()
	if !isManual { // the tool may not have been given the node's port
		if g.OwnAddresses, err = ownAddresses(view); err != nil {
			return s, nil, err
		}
	}
	id, _, err := replica.ReadIdentity(filepath.Join(g.DataDir, datadir.Raft))
	if errors.Is(err, replica.ErrNewer) {
		return s, nil, err
	}
	file, _ = readMembersFile(g.DataDir)
	if l.decideRole(id, file); file == nil {
		file = &membersFile{groupID: id.GroupID, wantsToVote: view.String("join-as") != roleLearner}
	}
	s = lifecycle.Situation{Settings: l.settings(), IsManualRepair: isManual, FileGroupID: file.groupID}
	s.Self = l.publish(lifecycle.Report{
		State: lifecycle.Damaged, GroupID: cmp.Or(id.GroupID, file.groupID), NodeID: id.NodeID, Members: file.lifecycleMembers(),
	})
	if len(s.Contacts()) == 0 || s.Self.GroupID == 0 {
		return s, nil, ErrNoOtherMember
	}
	return s, file, nil
}

// checkRepairInterval returns an error if it is too early for another automatic repair.
func checkRepairInterval(last *datadir.Repair, now time.Time) error {
	if last == nil || now.Sub(last.Time).Abs() >= repairIntervalMin {
		return nil
	}
	return fmt.Errorf("it was repaired less than an hour ago, at %s: check its disk; to repair it now, stop it and run redoubt repair",
		last.Time.UTC().Format(time.RFC3339))
}

// commitThrough has the member that has given an answer commit an entry.
func (l *Lifecycle) commitThrough(contact string, h *HelloReply) error {
	if err := l.g.checkSemantics(h); err != nil {
		return err
	}
	c, err := l.g.dialToJoin(dialTarget{address: contact, skip: l.skipsByContact[contact]}, h.NodeID)
	if err != nil {
		return err
	}
	defer c.Close()
	// Adding a member again only rewrites its addresses in the log. It also shows that this node
	// has the permission to join.
	m := h.member(h.NodeID)
	_, err = c.Do(ChangeMax, "RAFT", "ADD", FormatID(m.NodeID), m.RaftAddress, m.ClientAddress, m.Name)
	return err
}
