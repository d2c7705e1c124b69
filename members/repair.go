package members

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/redoubt-db/redoubt/internal/client"
	"github.com/redoubt-db/redoubt/internal/datadir"
	"github.com/redoubt-db/redoubt/internal/health"
	"github.com/redoubt-db/redoubt/replica"
	"github.com/redoubt-db/redoubt/resp"
)

// A member with damaged files is replaced like one that has lost its disk. It cannot keep its ID,
// because it may have forgotten its votes and the entries that it has acknowledged.
//
// Its files may be the last copy of some writes. So it first has the group commit an entry while
// its own Raft is not running. Then a quorum of other members has that entry, and all before it.
// Watching the applied index would not prove that: the group may be applying earlier entries.
//
// Safety rests on that alone. Members also repair one at a time, to spare the leader, but that is
// not guaranteed if they cannot reach each other.

const (
	// repairIntervalMin is the time between two automatic repairs of a member. A broken disk would
	// otherwise make the leader send snapshots for ever.
	repairIntervalMin = time.Hour
	// repairSettleTime is how long a repair waits for a silent member that may begin its own.
	repairSettleTime = 3 * time.Second
	repairRetry      = 500 * time.Millisecond
	manualRepairMax  = 15 * time.Second // after which redoubt repair makes no further attempt
)

// Reasons for which a repair does not begin.
var (
	// ErrNoOtherMember is final: there is nothing to wait for.
	ErrNoOtherMember = errors.New("the directory names no group with other members from which the data could be copied")
	// errRepairQueued is also how members recognize each other's readiness for a repair.
	errRepairQueued = errors.New("members are repaired one at a time")
)

// repairer decides when a node that is not running may give up its files.
type repairer struct {
	*Group
	isManual bool
	// Either of these may be damaged. It is zero then, or has a wrong ID.
	identity replica.Identity
	file     membersFile

	contacts     []string
	firstInQueue time.Time // since when no other member is known to precede this one; zero if one is
}

// Repair waits until the group works without this node, and then sets the node's files aside. The
// next startup joins the group. The caller has locked the directory, and has not called Start.
//
// An automatic repair waits without a limit, and meanwhile gives the reason in each reply
// on the client port. A manual one gives up, and is allowed at any interval.
func (g *Group) Repair(reason string, isManual bool) error {
	r, err := g.newRepairer(isManual)
	if err != nil {
		return err
	}
	var obstacle atomic.Pointer[string]
	if !isManual {
		g.Log.Error("This member's files are damaged. It repairs itself once its group works without it", "reason", reason)
		listener, err := g.openBootstrapListener(func([][]byte) resp.Value {
			return resp.Error("LOADING this member is damaged, and waits for its repair" + *cmp.Or(obstacle.Load(), new(string)))
		})
		if err != nil {
			return err
		}
		defer listener.close()
	}
	for began := time.Now(); ; time.Sleep(repairRetry) {
		h, err := r.findWorkingGroup()
		switch {
		case err == nil:
			return r.setAside(h, reason)
		case isManual && time.Since(began) > manualRepairMax:
			return fmt.Errorf("nothing was changed: %w", err)
		case g.loggedErrors.isNew("repair", err):
			g.Log.Warn("The repair waits, and the files are kept", "reason", err)
			text := ": " + oneLine(err.Error())
			obstacle.Store(&text)
		}
	}
}

func (g *Group) newRepairer(isManual bool) (r *repairer, err error) {
	view := g.Conf.View()
	if g.OwnAddresses, err = ownAddresses(view); err != nil {
		return nil, err
	}
	r = &repairer{Group: g, isManual: isManual, file: membersFile{wantsToVote: view.String("join-as") != roleLearner}}
	if r.identity, _, err = replica.ReadIdentity(filepath.Join(g.DataDir, datadir.Raft)); errors.Is(err, replica.ErrNewer) {
		return nil, err
	}
	if file, _ := readMembersFile(g.DataDir); file != nil {
		r.file = *file
	}
	r.contacts = slices.Concat(addressList(view.String("join")), addressList(view.String("initial-cluster")))
	for _, m := range r.file.members {
		if m.NodeID != r.identity.NodeID {
			r.contacts = append(r.contacts, m.ClientAddress)
		}
	}
	if !isManual { // the tool may not have been given the node's port
		r.contacts = g.others(r.contacts)
	}
	slices.Sort(r.contacts)
	if r.contacts = slices.Compact(r.contacts); len(r.contacts) == 0 || r.identity.GroupID == 0 && r.file.groupID == 0 {
		return nil, ErrNoOtherMember
	}
	return r, nil
}

// checkRepairInterval returns an error if it is too early for another automatic repair.
func checkRepairInterval(last *datadir.Repair, now time.Time) error {
	if last == nil || now.Sub(last.Time).Abs() >= repairIntervalMin {
		return nil
	}
	return fmt.Errorf("it was repaired less than an hour ago, at %s: check its disk; to repair it now, stop it and run redoubt repair",
		last.Time.UTC().Format(time.RFC3339))
}

// findWorkingGroup returns the status of a member through which an entry was just committed.
func (r *repairer) findWorkingGroup() (*HelloReply, error) {
	if err := checkRepairInterval(datadir.LastRepair(r.DataDir), r.Clock.WallClock()); err != nil && !r.isManual {
		return nil, err
	}
	var reasons []string
	for _, contact := range r.contacts {
		h, err := r.commitThrough(contact)
		if err == nil || errors.Is(err, errRepairQueued) {
			return h, err
		}
		reasons = append(reasons, contact+": "+describeObstacle(err))
	}
	r.firstInQueue = time.Time{}
	return nil, errors.New("the group has committed nothing without it: " + strings.Join(reasons, "; "))
}

func describeObstacle(err error) string {
	switch code, _, _ := strings.Cut(err.Error(), " "); code {
	case "LOADING": // two damaged members must not quote each other's replies without end
		return "it is damaged too, or has not joined"
	case "NOAUTH", "WRONGPASS", "NOPERM":
		return code + ", so set masterauth, and masteruser if needed, to a user that may run RAFT"
	}
	return err.Error()
}

// commitThrough checks the group as one member sees it, and has that member commit an entry.
func (r *repairer) commitThrough(contact string) (*HelloReply, error) {
	c, err := r.dial(context.Background(), "", contact)
	if err != nil {
		return nil, err
	}
	defer c.Close()
	do := func(args ...string) (client.Reply, error) { return c.Do(ChangeMax, args...) }
	reply, err := do("RAFT", "HELLO")
	if err != nil {
		return nil, err
	}
	h, err := parseHello(reply)
	if err != nil {
		return nil, err
	}
	group, err := health.QueryGroup(do)
	if err != nil {
		return nil, err
	}
	if err := cmp.Or(r.checkGroup(h, &group), r.checkSemantics(h)); err != nil {
		return nil, err
	}
	if err := r.checkQueue(h); err != nil {
		return nil, err
	}
	// Adding a member again only rewrites its addresses in the log. It also shows that this node
	// has the permission to join.
	m := h.member(h.NodeID)
	_, err = do("RAFT", "ADD", FormatID(m.NodeID), m.RaftAddress, m.ClientAddress, m.Name)
	return h, err
}

// checkGroup returns an error unless a member's answers show a group that can replace this node.
func (r *repairer) checkGroup(h *HelloReply, group *health.Group) error {
	old := r.oldMember(h)
	switch {
	case h.GroupID != r.identity.GroupID && h.GroupID != r.file.groupID:
		return errors.New("it belongs to another group")
	case h.LeaderID == 0:
		return errors.New("it has no leader")
	case !h.KnowsCluster():
		return errors.New("it is starting")
	case old.NodeID == 0 && !r.isManual:
		return errors.New("it does not list this node as a member; to join nevertheless, stop this node and run redoubt repair")
	}
	for _, m := range group.Members {
		switch {
		case m.Reachable && m.ID == FormatID(old.NodeID): // this directory may be a copy
			return fmt.Errorf("member %s has answered it a moment ago", m.ID)
		case m.Reachable && health.IsRaised(group.Alarms, Corrupt, m.ID):
			return fmt.Errorf("%s has the alarm CORRUPT, so its data must not be copied", m.Address)
		}
	}
	return nil
}

// oldMember returns this node as the group knows it, or the zero value.
func (r *repairer) oldMember(h *HelloReply) Member {
	if m := h.member(r.identity.NodeID); m.NodeID != 0 || r.isManual {
		return m
	}
	for _, m := range h.Members {
		if m.ClientAddress == r.OwnAddresses.ClientAddress {
			return m
		}
	}
	return Member{}
}

// member returns the member with an ID, or the zero value.
func (h *HelloReply) member(node uint64) Member {
	if i := slices.IndexFunc(h.Members, func(m Member) bool { return m.NodeID == node }); i >= 0 {
		return h.Members[i]
	}
	return Member{}
}

// checkQueue returns errRepairQueued while another member is copying the data, or is ready for its
// repair and has a lower ID.
func (r *repairer) checkQueue(h *HelloReply) error {
	own, silent := r.oldMember(h).NodeID, ""
	for _, m := range h.Members {
		if m.NodeID == own || m.NodeID == h.NodeID {
			continue
		}
		other, err := r.requestHello("", m.ClientAddress)
		isCopying := err == nil && other.GroupID == h.GroupID && other.Loading && (other.NodeID != m.NodeID || m.Role == replica.Learner)
		if isCopying || err != nil && m.NodeID < own && strings.Contains(err.Error(), errRepairQueued.Error()) {
			r.firstInQueue = time.Time{}
			return fmt.Errorf("%w, and %s is first", errRepairQueued, m.ClientAddress)
		}
		if err != nil {
			silent = m.ClientAddress
		}
	}
	if r.firstInQueue.IsZero() {
		r.firstInQueue = time.Now()
	}
	if silent != "" && time.Since(r.firstInQueue) < repairSettleTime {
		return fmt.Errorf("%w, and %s may be first", errRepairQueued, silent)
	}
	return nil
}

// setAside turns the directory into that of a node which is about to join.
func (r *repairer) setAside(h *HelloReply, reason string) error {
	old := r.oldMember(h)
	file := membersFile{
		groupID: h.GroupID, scanSeed: h.ScanSeed, wantsToVote: r.file.wantsToVote || old.Role == replica.Voter, timing: r.file.timing,
	}
	for _, m := range h.Members {
		file.members = append(file.members, m.Member)
	}
	if err := file.write(r.DataDir); err != nil {
		return err
	}
	return datadir.SetAside(r.DataDir, datadir.Repair{Time: r.Clock.WallClock(), Reason: reason, OldNodeID: old.NodeID})
}
