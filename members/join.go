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
	"github.com/redoubt-db/redoubt/replica"
)

const (
	joinRetry  = 200 * time.Millisecond // between two rounds of asking
	joinReport = 5 * time.Second        // between two lines of the log that name the nodes which do not answer
)

// Origin is how this node comes to its group. It is decided before the state and the log are opened.
type Origin struct {
	Cluster  uint64            // to join; 0 forms one, or goes on in the directory's own
	Fresh    bool              // no start on this directory was ever completed
	Seed     uint64            // of the order of SCAN, for a store that is not made yet
	Known    map[uint64]string // Raft addresses by node
	Contacts []string          // client addresses of members
	Timing   Timing            // for Raft
	Voter    bool              // this node wants to vote when it has caught up
}

// Find decides how this node comes to its group. It looks at the data directory, and asks the members that --join or --initial-cluster name until it knows.
func (g *Group) Find() (err error) {
	if g.Own, err = ownAddresses(g.Conf.View()); err != nil {
		return err
	}
	g.reviewTLS()
	o, err := g.find()
	o.Timing = startTiming(g.Conf.View(), o.Timing)
	g.Origin = o
	return err
}

func (g *Group) find() (Origin, error) {
	view := g.Conf.View()
	join, first := addressList(view.String("join")), addressList(view.String("initial-cluster"))
	if err := cmp.Or(checkAddresses("join", join, 1), checkAddresses("initial-cluster", first, 1)); err != nil {
		return Origin{}, err
	}
	id, _, err := replica.ReadIdentity(filepath.Join(g.Dir, "raft"))
	if err != nil && !errors.Is(err, replica.ErrRemoved) {
		return Origin{}, err
	}
	kept, err := readMembersFile(g.Dir)
	if err != nil {
		return Origin{}, err
	}
	o := Origin{Fresh: id.Fresh, Seed: rand.Uint64(), Known: map[uint64]string{}, Voter: view.String("join-as") != youLearner}
	o.Contacts = slices.Concat(join, first)
	if kept != nil {
		o.Seed, o.Voter, o.Timing = kept.seed, kept.voter, kept.timing
		for _, m := range kept.members {
			o.Known[m.Node] = m.Raft
			o.Contacts = append(o.Contacts, m.Client)
		}
	}
	o.Contacts = g.others(o.Contacts)
	if !id.Fresh || kept != nil {
		if o.Cluster = id.Cluster; id.Fresh {
			o.Cluster = kept.cluster
		}
		return o, g.sameCluster(o.Cluster, join)
	}
	if err := g.checkReach(o.Contacts); err != nil {
		return o, err
	}
	switch {
	case len(join) > 0 && len(o.Contacts) == 0:
		return o, fmt.Errorf("join names this node itself, which others reach at %s: name a member of the cluster", g.Own.Client)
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
		if c != "" && !g.isThis(c) && !slices.Contains(list, c) {
			list = append(list, c)
		}
	}
	return list
}

// isThis tells whether an address is certainly this node's: the one that others know, or its client port at a loopback address on which it listens.
func (g *Group) isThis(address string) bool {
	if address == g.Own.Client {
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

// sameCluster refuses a directory whose node belongs to another cluster than the members that --join names. A member that does not answer does not matter.
func (g *Group) sameCluster(own uint64, join []string) error {
	for _, contact := range join {
		h, err := g.askHello("", contact)
		if err == nil && h.State != stateForming && h.Cluster != own {
			return fmt.Errorf("the data directory belongs to cluster %s and %s to cluster %s: start with an empty directory to join that one",
				FormatID(own), contact, FormatID(h.Cluster))
		}
	}
	return nil
}

// findCluster asks until a member answers, and notes what it says, so that a restart needs no --join.
func (g *Group) findCluster(o *Origin) error {
	report := time.Now()
	for {
		var last error
		for _, contact := range o.Contacts {
			h, err := g.askHello("", contact)
			if err == nil && h.KnowsCluster() {
				return g.adoptCluster(o, h)
			}
			if isFinal(err) {
				return fmt.Errorf("cannot join: %w", err)
			}
			last = err
		}
		if time.Since(report) > joinReport {
			g.Log.Warn("Waiting for a member of the cluster to be joined", "asked", strings.Join(o.Contacts, " "), "err", last)
			report = time.Now()
		}
		time.Sleep(joinRetry)
	}
}

// isFinal tells whether the answer will be the same however often this node asks, such as WRONGPASS.
func isFinal(err error) bool {
	refusal := client.Refusal("")
	return errors.As(err, &refusal) && !strings.HasPrefix(string(refusal), "LOADING") || errors.Is(err, errNotRedoubt)
}

// adoptCluster takes over what a member said about its cluster.
func (g *Group) adoptCluster(o *Origin, h *Hello) error {
	if err := g.yield(h.Directives); err != nil {
		return err
	}
	if err := errors.Join(g.follows(h), agree(g.Conf.View(), h.Directives)); err != nil {
		return err
	}
	o.Cluster, o.Seed, o.Timing = h.Cluster, h.Seed, timingOf(g.Conf.View())
	file := membersFile{cluster: h.Cluster, seed: h.Seed, voter: o.Voter, timing: o.Timing}
	for _, m := range h.Members {
		o.Known[m.Node] = m.Raft
		o.Contacts = append(o.Contacts, m.Client)
		file.members = append(file.members, m.Member)
	}
	o.Contacts = g.others(o.Contacts)
	g.Log.Info("Joining a cluster", "cluster", FormatID(h.Cluster), "members", len(h.Members))
	return file.write(g.Dir)
}
