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
	"strings"
	"time"

	"github.com/redoubt-db/redoubt/internal/client"
	"github.com/redoubt-db/redoubt/members/internal/settings"
	"github.com/redoubt-db/redoubt/replica"
)

const (
	joinRetry  = 200 * time.Millisecond // between two rounds of attempts
	joinReport = 5 * time.Second        // between two log lines that name the nodes which do not answer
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
	IsInitialMember       bool              // this startup has formed the group together with the others of initial-cluster
}

// Find decides how this node finds its group. It inspects the data directory, and queries the
// members that --join or --initial-cluster name until it knows.
func (g *Group) Find() (err error) {
	g.Settings.ReadRecord(g.DataDir)
	if g.OwnAddresses, err = ownAddresses(g.Conf.View()); err != nil {
		return err
	}
	g.warnAboutTLS()
	o, err := g.find()
	if err == nil {
		err = g.Settings.Plan(settings.Node{IsJoining: o.IsFirstStartup && o.GroupID != 0, IsInitialMember: o.IsInitialMember,
			HasPeers: len(o.RaftAddressesByNode) > 1})
	}
	o.Timing = startTiming(g.Conf.View(), o.Timing, g.Settings.IsEdited)
	g.JoinPlan = o
	return err
}

func (g *Group) find() (JoinPlan, error) {
	view := g.Conf.View()
	join, first := addressList(view.String("join")), addressList(view.String("initial-cluster"))
	if err := cmp.Or(checkAddresses("join", join, 1), checkAddresses("initial-cluster", first, 1)); err != nil {
		return JoinPlan{}, err
	}
	id, _, err := replica.ReadIdentity(filepath.Join(g.DataDir, "raft"))
	if err != nil && !errors.Is(err, replica.ErrRemoved) {
		return JoinPlan{}, err
	}
	file, err := readMembersFile(g.DataDir)
	if errors.Is(err, errMembersDamaged) && !id.IsFirstStartup {
		g.Log.Warn("The file MEMBERS is damaged, and will be written again with the addresses from the log")
	} else if err != nil {
		return JoinPlan{}, err
	}
	o := JoinPlan{IsFirstStartup: id.IsFirstStartup, ScanSeed: rand.Uint64(), RaftAddressesByNode: map[uint64]string{},
		WantsToVote: view.String("join-as") != roleLearner}
	o.MemberClientAddresses = slices.Concat(join, first)
	if file != nil {
		o.ScanSeed = file.scanSeed
		o.WantsToVote = file.wantsToVote
		o.Timing = file.timing
		for _, m := range file.members {
			o.RaftAddressesByNode[m.NodeID] = m.RaftAddress
			o.MemberClientAddresses = append(o.MemberClientAddresses, m.ClientAddress)
		}
	}
	o.MemberClientAddresses = g.others(o.MemberClientAddresses)
	if !id.IsFirstStartup || file != nil {
		o.GroupID = id.GroupID
		if id.IsFirstStartup {
			o.GroupID = file.groupID
		}
		return o, g.checkSameCluster(o.GroupID, join)
	}
	g.Settings.ForgetRecord() // an interrupted join may have left the file
	if err := g.checkReach(o.MemberClientAddresses); err != nil {
		return o, err
	}
	switch {
	case len(join) > 0 && len(o.MemberClientAddresses) == 0:
		return o, fmt.Errorf("join names this node itself, which others reach at %s: name a member of the cluster",
			g.OwnAddresses.ClientAddress)
	case len(join) > 0:
		return o, g.findCluster(&o)
	case len(first) > 0:
		return o, g.formTogether(&o, first)
	}
	return o, nil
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

// checkSameCluster rejects a directory whose node belongs to a different group than the members
// that --join names. Members that do not answer are ignored.
func (g *Group) checkSameCluster(own uint64, join []string) error {
	for _, contact := range join {
		h, err := g.requestHello("", contact)
		if err == nil && h.State != stateForming && h.GroupID != own {
			return fmt.Errorf("the data directory belongs to cluster %s and %s to cluster %s: start with an empty directory to "+
				"join that one",
				FormatID(own), contact, FormatID(h.GroupID))
		}
	}
	return nil
}

// findCluster retries until a member answers, and saves the answer, so that a restart needs no
// --join.
func (g *Group) findCluster(o *JoinPlan) error {
	report := time.Now()
	for {
		var last error
		for _, contact := range o.MemberClientAddresses {
			h, err := g.requestHello("", contact)
			if err == nil && h.KnowsCluster() {
				return g.adoptCluster(o, h)
			}
			if isPermanent(err) {
				return fmt.Errorf("cannot join: %w", err)
			}
			last = err
		}
		if time.Since(report) > joinReport {
			g.Log.Warn("Waiting for a member of the cluster to be joined", "asked", strings.Join(o.MemberClientAddresses, " "), "err", last)
			report = time.Now()
		}
		time.Sleep(joinRetry)
	}
}

// isPermanent reports whether retrying cannot change the answer, as with WRONGPASS.
func isPermanent(err error) bool {
	refusal := client.ErrorReply("")
	return errors.As(err, &refusal) && !strings.HasPrefix(string(refusal), "LOADING") || errors.Is(err, errNotRedoubt)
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
	file := membersFile{groupID: h.GroupID, scanSeed: h.ScanSeed, wantsToVote: o.WantsToVote, timing: o.Timing}
	for _, m := range h.Members {
		o.RaftAddressesByNode[m.NodeID] = m.RaftAddress
		o.MemberClientAddresses = append(o.MemberClientAddresses, m.ClientAddress)
		file.members = append(file.members, m.Member)
	}
	o.MemberClientAddresses = g.others(o.MemberClientAddresses)
	g.Log.Info("Joining a cluster", "cluster", FormatID(h.GroupID), "members", len(h.Members))
	return file.write(g.DataDir)
}
