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

// formTogether is --initial-cluster in an empty directory. One node forms the cluster, and the others join it. A node forms the cluster only when every other one says that it
// is waiting for that. So a node that lost its disk joins the cluster of the others, and can never form a second one beside it.
func (g *Group) formTogether(o *Origin, all []string) error {
	if !slices.ContainsFunc(all, g.mayBeThis) {
		return g.joinLate(o, all)
	}
	var says atomic.Pointer[Hello]
	says.Store(&Hello{State: stateForming, You: youUnknown, Run: g.Run})
	lobby, err := g.openAntechamber(func(args [][]byte) resp.Value {
		if isRaft(args, "HELLO") {
			return says.Load().Value()
		}
		return LoadingReply
	})
	if err != nil {
		return fmt.Errorf("Could not create server TCP listening socket: %w", err)
	}
	defer lobby.close()
	report := time.Now()
	for {
		f := forming{own: g.Own.Client, run: g.Run}
		for _, contact := range all {
			if g.isThis(contact) {
				f.self = true
				continue
			}
			h, err := g.askHello("", contact)
			if err == nil && h.KnowsCluster() {
				return g.adoptCluster(o, h)
			}
			if isFinal(err) {
				return fmt.Errorf("cannot join: %w", err)
			}
			if err := f.hear(contact, h, err); err != nil {
				return err
			}
		}
		says.Store(f.hello())
		missing := f.missing()
		if missing == "" && f.first(all, g.isThis) {
			return nil
		}
		if time.Since(report) > joinReport {
			g.Log.Warn("Waiting for the others of initial-cluster", "missing", cmp.Or(missing, "nobody: another one is about to form the cluster"))
			report = time.Now()
		}
		time.Sleep(joinRetry)
	}
}

// joinLate is --initial-cluster on a node that the list does not name, such as a further pod with the arguments of the first ones. It joins their cluster if that runs.
func (g *Group) joinLate(o *Origin, all []string) error {
	for _, contact := range all {
		h, err := g.askHello("", contact)
		if err == nil && h.KnowsCluster() {
			return g.adoptCluster(o, h)
		}
		if isFinal(err) {
			return fmt.Errorf("cannot join: %w", err)
		}
	}
	return fmt.Errorf("initial-cluster does not name this node, which others reach at %s, and no node that it names has a cluster to join", g.Own.Client)
}

// mayBeThis tells whether an address may be this node's, by its port. The node that answers there shows whether its host is this one.
func (g *Group) mayBeThis(address string) bool {
	_, port, _ := net.SplitHostPort(address)
	_, announced, _ := net.SplitHostPort(g.Own.Client)
	return port == announced || port == strconv.FormatInt(ClientPort(g.Conf.View()), 10)
}

// forming is what one round of questions to the nodes of initial-cluster found. Lists may name a node in different ways:
//
//	on a: localhost:1,b:1        on b: a:1,127.0.0.1:1
//
// So a node is known by the address at which it says that others reach it, and the node with the least address forms the cluster.
type forming struct {
	own, run string // of this node

	self   bool       // this node was found in its own list
	there  []string   // the others that answered, each by the address that it says it has
	found  [][]string // what each of them has found
	silent []string   // the others, as the list names them
	untold bool       // a node of the first version does not say where it is
}

// hear takes the answer of the node at an address of the list.
func (f *forming) hear(contact string, h *Hello, err error) error {
	switch {
	case err != nil || h.State != stateForming:
		f.silent = append(f.silent, contact)
	case h.Run == f.run:
		f.self = true
	case h.Run == "":
		f.untold = true
	case len(h.Members) == 0:
		f.silent = append(f.silent, contact) // it has not asked the others yet
	case h.Members[0].Client == f.own:
		return fmt.Errorf("initial-cluster: the node at %s says that others reach it at %s, as this one does: set cluster-announce-ip or cluster-announce-port on both", contact, f.own)
	case !slices.Contains(f.there, h.Members[0].Client):
		f.there = append(f.there, h.Members[0].Client)
		f.found = append(f.found, addressesOf(h))
	}
	return nil
}

func addressesOf(h *Hello) (list []string) {
	for _, m := range h.Members {
		list = append(list, m.Client)
	}
	slices.Sort(list)
	return list
}

// hello tells the others where this node is, and which nodes it has found.
func (f *forming) hello() *Hello {
	h := &Hello{State: stateForming, You: youUnknown, Run: f.run}
	for _, address := range append([]string{f.own}, f.there...) {
		h.Members = append(h.Members, Member{Member: sm.Member{Client: address}, Role: replica.Voter})
	}
	return h
}

// missing says what keeps the cluster from being formed; "" is nothing.
func (f *forming) missing() string {
	if len(f.silent) > 0 {
		return strings.Join(f.silent, " ")
	}
	if f.untold {
		return ""
	}
	if !f.self {
		return "this node, which others reach at " + f.own + ", in its own list"
	}
	own := addressesOf(f.hello())
	for i, list := range f.found {
		if !slices.Equal(list, own) {
			return fmt.Sprintf("agreement: %s has found %s, and this node %s", f.there[i], strings.Join(list, " "), strings.Join(own, " "))
		}
	}
	return ""
}

// first tells whether this node is the one that forms the cluster. Among nodes of the first version it is the node whose address in the list is the least.
func (f *forming) first(all []string, own func(string) bool) bool {
	if f.untold {
		return own(slices.Min(all))
	}
	return f.own <= slices.Min(append(f.there, f.own))
}
