package members

import (
	"cmp"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"path/filepath"
	"slices"
	"strconv"
	"time"

	"github.com/redoubt-db/redoubt/internal/datadir"
	"github.com/redoubt-db/redoubt/internal/nodeid"
	"github.com/redoubt-db/redoubt/internal/nodestate"
	"github.com/redoubt-db/redoubt/members/internal/lifecycle"
	"github.com/redoubt-db/redoubt/members/internal/settings"
	"github.com/redoubt-db/redoubt/replica"
)

// JoinPlan describes how this node finds its group. It is decided before the state and the log are
// opened.
type JoinPlan struct {
	GroupID               uint64            // the group to join; 0 forms a new one, or resumes the directory's own
	IsFirstStartup        bool              // no startup on this directory was ever completed
	ScanSeed              uint64            // the seed of SCAN's order, for a store that is not created yet
	RaftAddressesByNode   map[uint64]string // Raft addresses by node
	MemberClientAddresses []string          // client addresses of members
	Timing                RaftTiming        // for Raft
	WantsToVote           bool              // this node wants to vote when it has caught up
	IsLocal               bool              // this node is a local member, or joins as one
	IsInitialMember       bool              // this startup has formed the group together with the others of initial-cluster
	IsPledged             bool              // its Raft must not reach its group: see pledge.go
	KeepsSettings         bool              // it proposes no directive and no user: it has restarted itself, or is local

	isJoining      bool     // it has not completed a startup in the group of GroupID
	neighborGroups []uint64 // had called when this node founded its group, and are not its own
}

// Find decides how this node finds its group. It inspects the data directory, and queries the
// members that --join or --initial-cluster name until it knows. isAutomatic says that the node has
// restarted itself.
func (g *Group) Find(isAutomatic bool) (err error) {
	g.Settings.ReadRecord(g.DataDir)
	if g.OwnAddresses, err = ownAddresses(g.Conf.View()); err != nil {
		return err
	}
	g.warnAboutTLS()
	o, err := g.Lifecycle.find()
	if err == nil {
		err = g.Settings.Plan(settings.Node{IsJoining: o.IsFirstStartup && o.GroupID != 0, IsInitialMember: o.IsInitialMember,
			HasPeers: len(o.RaftAddressesByNode) > 1 || o.IsLocal, IsLocal: o.IsLocal})
	}
	if p, _ := readResumePlan(g.DataDir); datadir.Has(g.DataDir, datadir.Resuming) {
		isAutomatic = p == nil || !p.IsKeyless // otherwise this continues the operator's startup, which has applied no edit yet
	}
	if o.KeepsSettings = !o.IsFirstStartup && isAutomatic; o.KeepsSettings {
		g.Settings.PostponeEdits()
	}
	o.KeepsSettings = o.KeepsSettings || o.IsLocal
	o.Timing = startTiming(g.Conf.View(), o.Timing, g.Settings.IsEdited)
	o.isJoining = o.IsFirstStartup && o.GroupID != 0 || g.Settings.IsJoining()
	g.JoinPlan = o
	if err == nil && g.Lifecycle.joinStatus() == lifecycle.JoinEdited {
		g.Log.Warn("No group answers at the addresses in join. This member serves its previous group until one does",
			"join", g.Conf.String("join"))
	}
	g.Lifecycle.findIntactCopies()
	return err
}

func (l *Lifecycle) find() (JoinPlan, error) {
	g := l.g
	o, self, err := l.inspect()
	if err != nil {
		return o, err
	}
	defer l.reset(lifecycle.Starting)
	d, err := l.awaitDecision(&o, self)
	if err != nil {
		return o, err
	}
	switch d.Action {
	case lifecycle.Run:
		if d.IgnoredContact != "" {
			g.Log.Warn("Another group answers at the addresses in join. This member stays in its own group: correct join, or start "+
				"with an empty directory to join the other group", "address", d.IgnoredContact)
		}
		o.GroupID = self.GroupID
		return o, nil
	case lifecycle.Join:
		h := l.hellos[d.Via]
		// It may have begun to form a group before the members of its old one called.
		o.IsInitialMember = o.IsInitialMember && len(parseRecords(h.SharedDirectives, h.GroupID).loss.Predecessors) == 0
		return o, g.adoptCluster(&o, h)
	case lifecycle.Found:
		if len(o.MemberClientAddresses) > 0 {
			g.Log.Info("This node forms a new group", "reason", d.Reason)
			l.founders, o.neighborGroups = d.Founders, d.Neighbors
		}
		if self.GroupID == 0 {
			return o, nil
		}
		g.Settings.ForgetRecord()
		clear(o.RaftAddressesByNode)
		l.hasLostAllData = g.Conf.Bool("resume-after-data-loss")
		return o, datadir.Remove(g.DataDir, datadir.Members)
	case lifecycle.Discard, lifecycle.SetAside:
		if err := cmp.Or(l.beginClearing(d, self.NodeID, o.WantsToVote), datadir.FinishDiscard(g.DataDir)); err != nil {
			return o, err
		}
		l.reset(lifecycle.Starting)
		return l.find()
	}
	return o, l.refusal(d, self.NodeID)
}

// inspect reads the configuration and the directory.
func (l *Lifecycle) inspect() (o JoinPlan, self lifecycle.Report, err error) {
	g, view := l.g, l.g.Conf.View()
	join, first := addressList(view.String("join")), addressList(view.String("initial-cluster"))
	if err := cmp.Or(checkAddresses("join", join, 1), checkAddresses("initial-cluster", first, 1)); err != nil {
		return o, self, err
	}
	id, _, err := replica.ReadIdentity(filepath.Join(g.DataDir, datadir.Raft))
	if err := cmp.Or(err, datadir.CheckCopy(g.DataDir, id.NodeID)); err != nil {
		return o, self, err
	}
	l.loadTicket()
	if err := l.loadPledge(id.GroupID, id.NodeID); err != nil {
		return o, self, err
	}
	file, err := readMembersFile(g.DataDir)
	if errors.Is(err, errMembersDamaged) && !id.IsFirstStartup {
		g.Log.Warn("The file MEMBERS is damaged, and will be written again with the addresses from the log")
	} else if err != nil {
		return o, self, err
	}
	o = JoinPlan{IsFirstStartup: id.IsFirstStartup, ScanSeed: rand.Uint64(), RaftAddressesByNode: map[uint64]string{},
		WantsToVote: view.String("join-as") != roleLearner, MemberClientAddresses: slices.Concat(join, first)}
	if file != nil {
		o.ScanSeed = file.scanSeed
		o.WantsToVote = file.wantsToVote
		o.Timing = file.timing
		for _, m := range file.members {
			o.RaftAddressesByNode[m.NodeID] = m.RaftAddress
			o.MemberClientAddresses = append(o.MemberClientAddresses, m.ClientAddress)
		}
	}
	o.IsLocal = l.decideRole(id, file)
	o.IsPledged = l.pledge.ID != 0
	o.WantsToVote = o.WantsToVote && !o.IsLocal
	o.MemberClientAddresses = g.others(o.MemberClientAddresses)
	self = lifecycle.Report{State: lifecycle.Closed, GroupID: id.GroupID, NodeID: id.NodeID, Members: file.lifecycleMembers()}
	switch {
	case id.IsRemoved && o.IsLocal: // only an operator's removal leaves that mark there
		return o, self, errRemoved
	case id.IsRemoved:
		self.State = lifecycle.Removed
	case !id.IsFirstStartup:
	case file != nil && datadir.HasFiles(g.DataDir): // opening them shows whether they are damaged
		self.GroupID = file.groupID
	case file != nil:
		self.State = lifecycle.Empty
		self.GroupID = file.groupID
		self.ScanSeed = file.scanSeed
	case len(join) > 0 && len(o.MemberClientAddresses) == 0:
		return o, self, fmt.Errorf("join names this node itself, which others reach at %s: name a member of the cluster",
			g.OwnAddresses.ClientAddress)
	case o.IsLocal && len(o.MemberClientAddresses) == 0:
		return o, self, errors.New("join-as local needs join, with the addresses of the voters")
	default:
		g.Settings.ForgetRecord() // an interrupted join may have left the file
		return o, lifecycle.Report{State: lifecycle.Empty}, g.checkReach(o.MemberClientAddresses)
	}
	return o, self, nil
}

// decideRole reports whether this node is a local member, and records that. Files keep the role in
// which they were written, since a local member may delete its files.
func (l *Lifecycle) decideRole(id replica.Identity, file *membersFile) (isLocal bool) {
	switch wasLocal := file != nil && file.isLocal; {
	case id.NodeID != 0 && (!id.IsFirstStartup || file != nil):
		isLocal = nodeid.IsLocal(id.NodeID)
	case file != nil && datadir.HasFiles(l.g.DataDir):
		isLocal = wasLocal
	default:
		isLocal = wasLocal || l.g.Conf.String("join-as") == roleLocal
	}
	l.isLocal.Store(isLocal)
	if file != nil {
		l.confirmedJoin.Store(&file.confirmedJoin)
	}
	return isLocal
}

// awaitDecision returns the first decision that is not Wait. Until then it serves the client port.
func (l *Lifecycle) awaitDecision(o *JoinPlan, self lifecycle.Report) (lifecycle.Decision, error) {
	defer l.g.State.Set(nodestate.AwaitingGroup, "")
	for {
		if err := l.g.ctx.Err(); err != nil {
			return lifecycle.Decision{}, err
		}
		before := l.last
		isAhead := self.State == lifecycle.Closed && datadir.IsAhead(l.g.DataDir, self.NodeID)
		d := l.decide(lifecycle.Situation{Self: self, IsAhead: isAhead})
		if err := l.checkEmptyGroup(d, &self); err != nil {
			return d, err
		}
		if o.IsInitialMember = o.IsInitialMember || d.IsForming; d.Action != lifecycle.Wait {
			return d, nil
		}
		l.g.State.Set(nodestate.AwaitingGroup, "it has not found its group")
		if err := l.g.OpenEarlyPort(); err != nil {
			return d, err
		}
		if d.Backs == before.Backs && slices.Equal(d.Found, before.Found) {
			time.Sleep(l.interval())
		}
	}
}

// checkEmptyGroup applies Options.CheckEmptyGroup to a decision. A node that has lost the data of
// a group that it knows is not new, and returns without an operator.
func (l *Lifecycle) checkEmptyGroup(d lifecycle.Decision, self *lifecycle.Report) error {
	isEmptyGroup := d.IsForming || d.Action == lifecycle.Found || d.Action == lifecycle.Join && l.hellos[d.Via].Revision == 0
	if !isEmptyGroup || self.State != lifecycle.Empty || self.GroupID != 0 || l.g.CheckEmptyGroup == nil {
		return nil
	}
	return l.g.CheckEmptyGroup()
}

// refusal returns the error with which the node exits.
func (l *Lifecycle) refusal(d lifecycle.Decision, node uint64) error {
	if d.Action == lifecycle.RefuseCopy && datadir.MarkCopy(l.g.DataDir, node) == nil {
		return cmp.Or(datadir.CheckCopy(l.g.DataDir, node), errors.New(d.Reason))
	}
	return errors.New(d.Reason)
}

// others returns the addresses that are not this node's, each once.
func (g *Group) others(contacts []string) (list []string) {
	for _, c := range contacts {
		if c != "" && !g.isSelf(c) && !slices.Contains(list, c) {
			list = append(list, c)
		}
	}
	return list
}

// isSelf reports whether an address is certainly this node's: either the advertised one, or its
// client port at a loopback address on which it listens.
func (g *Group) isSelf(address string) bool {
	if address == g.OwnAddresses.ClientAddress {
		return true
	}
	host, port, err := net.SplitHostPort(address)
	if err != nil || port != strconv.FormatInt(ClientPort(g.Conf.View()), 10) {
		return false
	}
	ip := net.ParseIP(host)
	if host != "localhost" && !ip.IsLoopback() {
		return false
	}
	return slices.ContainsFunc(bindHosts(g.Conf.View().List("bind")), func(bound bindHost) bool {
		own := net.ParseIP(bound.name)
		return own.IsUnspecified() || own != nil && own.Equal(ip) || isLocalhost(bound.name) && isLocalhost(host)
	})
}

// isLocalhost reports whether a host is localhost, or an address that this name stands for.
func isLocalhost(host string) bool {
	return host == "localhost" || host == "127.0.0.1" || host == "::1"
}

// mayBeSelf reports whether an address may be this node's, judging by its port. The answer from
// that address shows whether the host is this one.
func (g *Group) mayBeSelf(address string) bool {
	_, port, _ := net.SplitHostPort(address)
	_, announced, _ := net.SplitHostPort(g.OwnAddresses.ClientAddress)
	return port == announced || port == strconv.FormatInt(ClientPort(g.Conf.View()), 10)
}

// adoptCluster adopts what a member reported about its group.
func (g *Group) adoptCluster(o *JoinPlan, h *HelloReply) error {
	if err := g.checkSemantics(h); err != nil {
		return err
	}
	if err := g.Settings.Adopt(h.SharedDirectives); err != nil {
		return err
	}
	o.GroupID = h.GroupID
	o.ScanSeed = h.ScanSeed
	o.Timing = timingOf(g.Conf.View())
	file := g.Lifecycle.newMembersFile(h, o.WantsToVote, o.Timing)
	for _, m := range file.members {
		o.RaftAddressesByNode[m.NodeID] = m.RaftAddress
		o.MemberClientAddresses = append(o.MemberClientAddresses, m.ClientAddress)
	}
	o.MemberClientAddresses = g.others(o.MemberClientAddresses)
	g.Log.Info("Joining a cluster", "cluster", FormatID(h.GroupID), "members", len(h.Members), "announces", g.OwnAddresses.RaftAddress)
	return file.write(g.DataDir)
}
