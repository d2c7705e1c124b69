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

	"github.com/redoubt-db/redoubt/internal/tick"
)

// A backup that is restored on one machine of a group becomes a second group at a member's address.
// If both served, two clients could hold the same lock. So a node is out of service from the moment
// at which its join or initial-cluster leads to another group that has a leader, and counts it as a
// member. A group that calls the node counts too, if the node's data come from it. That of a
// stranger must not stop a server that has got the address of a dead member.
//
// That lasts until each such address refuses connections, or answers without counting the node.
// An election over there, or a partition, changes nothing.

// splitWatch finds that other group. Only one goroutine at a time calls check.
type splitWatch struct {
	g      *Group
	claims chan string            // the members of other groups that have called since the last check; "" if not authenticated
	reason atomic.Pointer[string] // nil unless there is a rival
	rivals map[string]bool        // the addresses at which the other group has answered
}

// onClaim is called when a member of another group expects one of its own members here. The node
// will send it passwords, so by is "" unless the caller was authenticated.
func (w *splitWatch) onClaim(by string) {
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
	if !g.JoinPlan.IsFirstStartup { // otherwise it has just asked them
		time.Sleep(time.Until(portOpenedAt.Add(w.callersDelay(recognition))))
		w.check(nil)
	}
	g.done.Go(func() {
		for {
			select {
			case <-tick.After(roundInterval):
				w.check(nil)
			case caller := <-w.claims:
				w.check([]string{caller})
			case <-g.ctx.Done():
				return
			}
		}
	})
}

// callersDelay returns how long a node that can ask nobody waits for calls before it serves. If the
// members have found its port open while it loaded its data, they call only in their next round.
func (w *splitWatch) callersDelay(recognition time.Duration) time.Duration {
	switch g := w.g; {
	case g.Conf.String("join")+g.Conf.String("initial-cluster") != "" || len(g.Members()) > 1:
		return 0
	case g.Lifecycle.isRestored:
		return roundInterval + recognition
	case g.MemberPassword() != "": // it has had other members
		return recognition
	}
	return 0
}

// check asks nobody in a group that has several members and no caller, since its lists may name
// machines that are long gone.
func (w *splitWatch) check(callers []string) {
	g := w.g
	for range len(w.claims) {
		callers = append(callers, <-w.claims)
	}
	if len(callers) == 0 && len(g.Members()) > 1 && len(w.rivals) == 0 {
		return
	}
	targets := w.targets(callers)
	hellos, errs := make([]*HelloReply, len(targets)), make([]error, len(targets))
	var all sync.WaitGroup
	for i, target := range targets {
		all.Go(func() { hellos[i], errs[i] = w.ask(target.dialTarget) })
	}
	all.Wait()
	rivals := map[string]bool{}
	seed, _ := g.machine.Seed() // a backup keeps it
	for i, target := range targets {
		if target.isOnlyCaller && errs[i] == nil && hellos[i].ScanSeed != seed {
			continue
		}
		if isRival(hellos[i], errs[i], w.rivals[target.address], g.replica.Cluster(), g.OwnAddresses.ClientAddress) {
			rivals[target.address] = true
		}
	}
	w.rivals = rivals
	if len(rivals) == 0 {
		w.reason.Store(nil)
		if g.gate.set(splitFromGroup, "") {
			g.Log.Info("No other group counts this node as its member any more, so it serves again")
		}
		return
	}
	reason := "the group of " + slices.Min(slices.Collect(maps.Keys(rivals))) + " counts this node as its member, but this node has " +
		"the data of another group: to return to that group, start with an empty directory; to keep this data, stop that group's members"
	w.reason.Store(&reason)
	if g.gate.set(splitFromGroup, reason) {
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
}

func (w *splitWatch) targets(callers []string) (list []splitTarget) {
	g := w.g
	var shared sharedName
	initial := addressList(g.Conf.String("initial-cluster"))
	if len(initial) == 1 && !g.isSelf(initial[0]) {
		shared = expandSharedName(initial[0], g.Dialer.Lookup)
		initial = shared.addresses
	}
	configured := slices.Concat(addressList(g.Conf.String("join")), initial)
	contacts := slices.Concat(configured, callers, slices.Collect(maps.Keys(w.rivals)))
	slices.Sort(contacts)
	for _, contact := range g.others(slices.Compact(contacts)) {
		target, _ := shared.target(contact) // the error of a lookup recurs when it is dialed
		list = append(list, splitTarget{target, !slices.Contains(configured, contact)})
	}
	return list
}

// ask sends RAFT HELLO for a report, which a node without data answers too.
func (w *splitWatch) ask(target dialTarget) (*HelloReply, error) {
	c, err := w.g.dial(w.g.ctx, w.g.MemberPassword(), target)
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
