package members

import (
	"cmp"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/redoubt-db/redoubt/replica"
	"github.com/redoubt-db/redoubt/resp"
	"github.com/redoubt-db/redoubt/sm"
)

// formTogether implements --initial-cluster in an empty directory. One node forms the group, and
// the others join it. A node forms the group only when every other node says that it is waiting for
// that. So a node that lost its disk joins the existing group, and can never form a second one.
func (g *Group) formTogether(o *JoinPlan, all []string) error {
	if !slices.ContainsFunc(all, g.mayBeSelf) {
		return g.joinUnlisted(o, all)
	}
	var current atomic.Pointer[HelloReply]
	current.Store(&HelloReply{State: stateForming, RequesterRole: roleUnknown, RunID: g.RunID})
	listener, err := g.openBootstrapListener(func(args [][]byte) resp.Value {
		if isRaft(args, "HELLO") {
			return current.Load().Value()
		}
		return LoadingReply
	})
	if err != nil {
		return fmt.Errorf("Could not create server TCP listening socket: %w", err)
	}
	defer listener.close()
	report := time.Now()
	for {
		f := formationRound{ownAddress: g.OwnAddresses.ClientAddress, ownRunID: g.RunID}
		for _, contact := range all {
			if g.isSelf(contact) {
				f.foundSelf = true
				continue
			}
			h, err := g.requestHello("", contact)
			if err == nil && h.KnowsCluster() {
				return g.adoptCluster(o, h)
			}
			if isPermanent(err) {
				return fmt.Errorf("cannot join: %w", err)
			}
			if err := f.addAnswer(contact, h, err); err != nil {
				return err
			}
		}
		o.IsInitialMember = o.IsInitialMember || len(f.silentAddresses) == 0 // no group forms before this node has had such a round
		current.Store(f.hello())
		missing := f.missing()
		if missing == "" && f.isFounder(all, g.isSelf) {
			return nil
		}
		if time.Since(report) > joinReport {
			g.Log.Warn("Waiting for the others of initial-cluster",
				"missing", cmp.Or(missing, "nobody: another one is about to form the cluster"))
			report = time.Now()
		}
		time.Sleep(joinRetry)
	}
}

// joinUnlisted implements --initial-cluster on a node that the list does not name, such as an
// additional pod with the arguments of the first ones. It joins their group if that is running.
func (g *Group) joinUnlisted(o *JoinPlan, all []string) error {
	for _, contact := range all {
		h, err := g.requestHello("", contact)
		if err == nil && h.KnowsCluster() {
			return g.adoptCluster(o, h)
		}
		if isPermanent(err) {
			return fmt.Errorf("cannot join: %w", err)
		}
	}
	return fmt.Errorf("initial-cluster does not name this node, which others reach at %s, and no node that it names has a cluster to join",
		g.OwnAddresses.ClientAddress)
}

// mayBeSelf reports whether an address may be this node's, judging by its port. The answer from
// that address shows whether the host is this one.
func (g *Group) mayBeSelf(address string) bool {
	_, port, _ := net.SplitHostPort(address)
	_, announced, _ := net.SplitHostPort(g.OwnAddresses.ClientAddress)
	return port == announced || port == strconv.FormatInt(ClientPort(g.Conf.View()), 10)
}

// formationRound is the result of one round of RAFT HELLO to the nodes of initial-cluster. Lists
// may name a node in different ways:
//
//	on a: localhost:1,b:1        on b: a:1,127.0.0.1:1
//
// So a node is identified by the address that it advertises, and the node with the lowest address
// forms the group.
type formationRound struct {
	ownAddress, ownRunID string // of this node

	foundSelf         bool       // this node was found in its own list
	answeredAddresses []string   // the other nodes that answered, by their advertised addresses
	peersFound        [][]string // the nodes that each of them has found
	silentAddresses   []string   // the nodes that did not answer, as the list names them
	hasLegacyNode     bool       // a node of the first version, which does not advertise its address, has answered
}

// addAnswer records the answer of the node at an address of the list.
func (f *formationRound) addAnswer(contact string, h *HelloReply, err error) error {
	switch {
	case err != nil || h.State != stateForming:
		f.silentAddresses = append(f.silentAddresses, contact)
	case h.RunID == f.ownRunID:
		f.foundSelf = true
	case h.RunID == "":
		f.hasLegacyNode = true
	case len(h.Members) == 0:
		f.silentAddresses = append(f.silentAddresses, contact) // it has not asked the others yet
	case h.Members[0].ClientAddress == f.ownAddress:
		return fmt.Errorf("initial-cluster: the node at %s says that others reach it at %s, as this one does: set cluster-announce-ip "+
			"or cluster-announce-port on both", contact, f.ownAddress)
	case !slices.Contains(f.answeredAddresses, h.Members[0].ClientAddress):
		f.answeredAddresses = append(f.answeredAddresses, h.Members[0].ClientAddress)
		f.peersFound = append(f.peersFound, addressesOf(h))
	}
	return nil
}

func addressesOf(h *HelloReply) (list []string) {
	for _, m := range h.Members {
		list = append(list, m.ClientAddress)
	}
	slices.Sort(list)
	return list
}

// hello returns this node's answer to the others: its address, and the nodes that it has found.
func (f *formationRound) hello() *HelloReply {
	h := &HelloReply{State: stateForming, RequesterRole: roleUnknown, RunID: f.ownRunID}
	for _, address := range append([]string{f.ownAddress}, f.answeredAddresses...) {
		h.Members = append(h.Members, Member{Member: sm.Member{ClientAddress: address}, Role: replica.Voter})
	}
	return h
}

// missing describes what prevents the group from being formed, or returns "" if nothing does.
func (f *formationRound) missing() string {
	if len(f.silentAddresses) > 0 {
		return strings.Join(f.silentAddresses, " ")
	}
	if f.hasLegacyNode {
		return ""
	}
	if !f.foundSelf {
		return "this node, which others reach at " + f.ownAddress + ", in its own list"
	}
	own := addressesOf(f.hello())
	for i, list := range f.peersFound {
		if !slices.Equal(list, own) {
			return fmt.Sprintf("agreement: %s has found %s, and this node %s",
				f.answeredAddresses[i], strings.Join(list, " "), strings.Join(own, " "))
		}
	}
	return ""
}

// isFounder reports whether this node is the one that forms the group. With nodes of the first
// version, that is the node with the lowest address in the list.
func (f *formationRound) isFounder(all []string, own func(string) bool) bool {
	if f.hasLegacyNode {
		return own(slices.Min(all))
	}
	return f.ownAddress <= slices.Min(append(f.answeredAddresses, f.ownAddress))
}
