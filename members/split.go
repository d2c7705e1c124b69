package members

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"github.com/redoubt-db/redoubt/internal/client"
	"github.com/redoubt-db/redoubt/internal/datadir"
	"github.com/redoubt-db/redoubt/internal/nodestate"
	"github.com/redoubt-db/redoubt/internal/tick"
)

// A backup that is restored on one machine of a group becomes a second group at a member's address.
// If both served, two clients could hold the same lock. So a node is out of service from the moment
// at which its join or initial-cluster leads to another group that has a leader, and counts it as a
// member. A group that calls the node counts too, if the node's data come from it, or from any
// backup and it has been alone since. Otherwise the node is a stranger that has got the address of
// a dead member, and must not stop.
//
// That lasts until each such address refuses connections, or answers without counting the node.
// An election over there, or a partition, changes nothing.

// splitWatch finds that other group. Only one goroutine at a time calls check.
type splitWatch struct {
	g      *Group
	claims chan splitClaim        // the members of other groups that have called since the last check
	reason atomic.Pointer[string] // nil unless there is a rival
	rivals map[string]splitClaim  // by the addresses at which the other group has answered

	isFromBackup bool // the directory has the file RESTORED
}

// splitClaim is a member of another group that may count this node as a member.
type splitClaim struct {
	address   string // "" if it has given no valid one
	isTrusted bool   // it may get passwords, since it has logged in or the configuration names it
}

// onClaim is called when a member of another group expects one of its own members here.
func (w *splitWatch) onClaim(by splitClaim) {
	select {
	case w.claims <- by:
	default: // it calls again
	}
}

// WatchForSplit returns after the first check, and repeats that until Stop. portOpenedAt and
// recognition say by when members notice that a port has opened.
func (g *Group) WatchForSplit(portOpenedAt time.Time, recognition time.Duration) {
	if g.JoinPlan.IsLocal {
		return
	}
	w := &g.split
	w.isFromBackup = datadir.Has(g.DataDir, datadir.Restored)
	if g.JoinPlan.IsFirstStartup { // it has just asked the others, and has no restored data
		w.forgetBackup()
	} else {
		time.Sleep(time.Until(portOpenedAt.Add(w.callersDelay(recognition))))
		w.check(nil)
	}
	g.done.Go(func() {
		for {
			select {
			case <-tick.After(roundInterval):
				w.check(nil)
			case caller := <-w.claims:
				w.check([]splitClaim{caller})
			case <-g.ctx.Done():
				return
			}
		}
	})
}

// callersDelay returns how long a node that can ask nobody waits for calls before it serves.
// Members that have not found its port closed call only in their next round.
func (w *splitWatch) callersDelay(recognition time.Duration) time.Duration {
	switch g := w.g; {
	case g.Conf.String("join")+g.Conf.String("initial-cluster") != "" || len(g.Members()) > 1:
		return 0
	case g.Lifecycle.isRestored || w.isFromBackup:
		return roundInterval + recognition
	case g.MemberPassword() != "": // it has had other members
		return recognition
	}
	return 0
}

// forgetBackup does nothing if the file cannot be removed.
func (w *splitWatch) forgetBackup() {
	w.isFromBackup = w.isFromBackup && datadir.Remove(w.g.DataDir, datadir.Restored) != nil
}

// check asks nobody in a group that has several members and no caller, since its lists may name
// machines that are long gone.
func (w *splitWatch) check(callers []splitClaim) {
	g := w.g
	for range len(w.claims) {
		callers = append(callers, <-w.claims)
	}
	if len(callers) == 0 && len(g.Members()) > 1 && len(w.rivals) == 0 {
		w.forgetBackup()
		return
	}
	targets := w.targets(callers)
	hellos, errs := make([]*HelloReply, len(targets)), make([]error, len(targets))
	var all sync.WaitGroup
	for i, target := range targets {
		all.Go(func() { hellos[i], errs[i] = w.ask(target) })
	}
	all.Wait()
	rivals := map[string]splitClaim{}
	seed, _ := g.machine.Seed() // a backup keeps it
	for i, target := range targets {
		if target.isOnlyCaller && !w.isFromBackup && errs[i] == nil && hellos[i].ScanSeed != seed {
			continue
		}
		_, wasRival := w.rivals[target.address]
		if isRival(hellos[i], errs[i], wasRival, g.replica.Cluster(), g.OwnAddresses.ClientAddress) {
			rivals[target.address] = splitClaim{target.address, target.isTrusted}
		}
	}
	w.rivals = rivals
	if len(rivals) == 0 {
		w.reason.Store(nil)
		if g.State.Set(nodestate.Split, "") {
			g.Log.Info("No other group counts this node as its member any more, so it serves again")
		}
		return
	}
	reason := "the group of " + slices.Min(slices.Collect(maps.Keys(rivals))) + " counts this node as its member, but this node has " +
		"the data of another group: to return to that group, start with an empty directory; to keep this data, stop that group's members"
	w.reason.Store(&reason)
	if g.State.Set(nodestate.Split, reason) {
		g.Log.Error("This node serves no data", "reason", reason)
	}
}

// isRival takes the result of RAFT HELLO at an address, and what that address was before.
func isRival(h *HelloReply, err error, wasRival bool, ownGroup uint64, ownAddress string) bool {
	if err != nil {
		return wasRival && !errors.Is(err, unix.ECONNREFUSED)
	}
	countsNode := h.State == stateMember && h.GroupID != ownGroup &&
		slices.ContainsFunc(h.Members, func(m Member) bool { return m.ClientAddress == ownAddress })
	return countsNode && (wasRival || h.LeaderID != 0)
}

// splitTarget is an address at which another group may count this node as its member.
type splitTarget struct {
	dialTarget
	isOnlyCaller bool // neither join nor initial-cluster leads there
	isTrusted    bool // see splitClaim
}

func (w *splitWatch) targets(callers []splitClaim) (list []splitTarget) {
	g := w.g
	var shared sharedName
	initial := addressList(g.Conf.String("initial-cluster"))
	if len(initial) == 1 && !g.isSelf(initial[0]) {
		shared = expandSharedName(initial[0], g.Dialer.Lookup)
		initial = shared.addresses
	}
	configured := slices.Concat(addressList(g.Conf.String("join")), initial)
	claims, contacts := slices.AppendSeq(callers, maps.Values(w.rivals)), slices.Clone(configured)
	for _, claim := range claims {
		contacts = append(contacts, claim.address)
	}
	slices.Sort(contacts)
	for _, contact := range g.others(slices.Compact(contacts)) {
		target, _ := shared.target(contact) // the error of a lookup recurs when it is dialed
		isConfigured := slices.Contains(configured, contact)
		isTrusted := isConfigured || slices.Contains(claims, splitClaim{address: contact, isTrusted: true})
		list = append(list, splitTarget{dialTarget: target, isOnlyCaller: !isConfigured, isTrusted: isTrusted})
	}
	return list
}

// ask sends RAFT HELLO for a report, which a node without data answers too.
func (w *splitWatch) ask(target splitTarget) (*HelloReply, error) {
	c, err := w.dial(target)
	if err != nil {
		return nil, err
	}
	defer c.Close()
	defer context.AfterFunc(w.g.ctx, func() { c.Close() })()
	reply, err := c.Do(dialMax, "RAFT", "HELLO", reportWord)
	if err != nil {
		return nil, err
	}
	return parseHello(reply)
}

// dial logs in only at a trusted address. An untrusted caller shows that RAFT HELLO needs no login
// here, so it needs none in the group that this node's users come from.
func (w *splitWatch) dial(target splitTarget) (*client.Conn, error) {
	g := w.g
	if target.isTrusted {
		return g.dial(g.ctx, g.MemberPassword(), target.dialTarget)
	}
	conn, err := g.connect(g.ctx, target.dialTarget)
	if err != nil {
		return nil, err
	}
	return client.NewConn(conn), nil
}
