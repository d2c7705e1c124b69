package members

import (
	"cmp"
	"context"
	"slices"
	"strconv"
	"time"

	"github.com/redoubt-db/redoubt/members/internal/lifecycle"
	"github.com/redoubt-db/redoubt/replica"
)

// membershipWatch logs the changes of the membership, and lets a leader record its members'
// configurations and replace lost voters.
type membershipWatch struct {
	*Lifecycle
	members []Member // as last logged; nil until the log is replayed
}

func (w *membershipWatch) run() {
	g := w.g
	for {
		changed, interval := g.replica.Changed(), fastRoundInterval
		if g.IsLogReplayed() {
			interval = roundInterval
			w.logChanges()
			w.JoinProblem() // also if no probe asks
			if err := w.lead(); g.ctx.Err() == nil && g.loggedErrors.isNew("replace", err) {
				g.Log.Warn("The group's records about its members were not updated; retrying", "err", err)
			}
		}
		if w.SetAsideReason() != "" {
			w.findIntactCopies()
		}
		select {
		case <-changed:
		case <-time.After(interval):
		case <-g.ctx.Done():
			return
		}
	}
}

func (w *membershipWatch) logChanges() {
	before, now := w.members, w.g.Members()
	log := func(message string, m Member) {
		w.g.Log.Info(message, "member", FormatID(m.NodeID), "address", m.ClientAddress, "name", m.Name, "role", RoleName(m.Role))
	}
	for _, old := range before {
		if !slices.ContainsFunc(now, func(m Member) bool { return m.NodeID == old.NodeID }) {
			log("A member was removed from the group", old)
		}
	}
	for _, m := range now {
		switch i := slices.IndexFunc(before, func(old Member) bool { return m.NodeID == old.NodeID }); {
		case before == nil:
		case i < 0:
			log("A member has joined the group", m)
		case before[i].Role != m.Role:
			log("A member has become a voter", m)
		case cmp.Or(before[i].ClientAddress, m.ClientAddress) != m.ClientAddress && m.ClientAddress != "":
			log("A member has moved to another address", m)
		}
	}
	w.members = now
}

func (w *membershipWatch) lead() error {
	g := w.g
	if !g.IsLeader() || g.IsStarting() || g.IsStopping() || len(w.members) == 1 {
		return nil
	}
	hashes := []string{w.configHash()}
	for _, m := range w.members {
		h, _ := g.LastStatus(m.NodeID)
		hashes = append(hashes, h.ConfigHash)
	}
	if err := w.recordConfigs(hashes); err != nil {
		return err
	}
	return w.replaceLostVoter()
}

func (w *membershipWatch) replaceLostVoter() error {
	g := w.g
	records, isOpen := w.records()
	var size int // without the directive the record would go out of date, so it is cleared
	var lost uint64
	if lostAfter := time.Duration(g.Conf.Int("replace-lost-voters")) * time.Second; lostAfter > 0 {
		r, voters := lifecycle.Replacement{LostAfter: lostAfter, ExpectedVoters: int(g.Conf.Int("expected-voters"))}, w.voters()
		size = r.Size(records.size, voters)
		lost = r.Lost(size, voters)
	}
	switch {
	case isOpen && size != records.size:
		return w.record(sizeRecord, strconv.AppendInt(nil, int64(size), 10))
	case !isOpen || lost == 0:
		return nil
	}
	g.Log.Warn("Removing a lost voter, since a new one has taken its place", "member", FormatID(lost), "voters", size)
	ctx, cancel := context.WithTimeout(g.ctx, ChangeMax)
	defer cancel()
	return w.remove(ctx, lost, true)
}

// JoinProblem says why a node that has just joined is not ready, or returns "". A rolling update
// stops the next machine when this one is ready, so the group must survive that. Once the result
// is "", it stays so: a later failure of another member is no reason to turn clients away.
func (l *Lifecycle) JoinProblem() string {
	g := l.g
	if l.hasJoined.Load() || !g.JoinPlan.WantsToVote || !g.JoinPlan.isJoining {
		return ""
	}
	records, isOpen := l.records()
	switch {
	case !isOpen || g.role() != replica.Voter:
		return "not a voter yet"
	case lifecycle.AwaitsRemoval(records.size, l.voters()):
		return "the group tolerates no failure until replace-lost-voters has removed the old member"
	}
	l.hasJoined.Store(true)
	return ""
}

func (l *Lifecycle) voters() (list []lifecycle.Voter) {
	g := l.g
	for _, m := range g.Members() {
		v := lifecycle.Voter{ID: m.NodeID, IsServing: true}
		if m.NodeID != g.replica.ID() {
			age, hasContact := g.replica.LastContact(m.NodeID)
			v.SilentFor, v.IsServing = g.Silence(m.NodeID), g.IsServing(m) && (!g.IsLeader() || hasContact && age < StatusAgeMax)
			h, _ := g.LastStatus(m.NodeID)
			v.IsStopping = h.Stopping || slices.Contains(g.closedAddresses(), m.ClientAddress)
			if hasContact {
				v.SilentFor = min(v.SilentFor, age)
			}
		}
		if m.Role == replica.Voter {
			list = append(list, v)
		}
	}
	return list
}
