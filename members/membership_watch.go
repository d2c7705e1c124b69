package members

import (
	"cmp"
	"slices"
	"time"

	"github.com/redoubt-db/redoubt/internal/tick"
)

// membershipWatch logs the changes of the membership, and lets a leader record its members'
// configurations, manage the voters and remove local members.
type membershipWatch struct {
	*Lifecycle
	members []Member // as last logged; nil until the log is replayed
	voters  voterManager
	locals  localRemover
}

func (w *membershipWatch) run() {
	g := w.g
	for {
		changed, interval := g.replica.Changed(), fastRoundInterval
		if g.IsLogReplayed() {
			interval = roundInterval
			w.logChanges()
			w.JoinProblem() // also if no probe asks
			isUrgent, err := w.lead()
			err = cmp.Or(err, w.locals.step())
			if isUrgent && err == nil {
				interval = requestPollInterval
			}
			if g.ctx.Err() == nil && g.loggedErrors.isNew("replace", err) {
				g.Log.Warn("The membership, or the group's records about it, could not be changed; retrying", "err", err)
			}
		}
		if w.SetAsideReason() != "" {
			w.findIntactCopies()
		}
		select {
		case <-changed:
		case <-g.voterRequests:
		case <-time.After(tick.Near(interval)):
		case <-g.ctx.Done():
			return
		}
	}
}

func (w *membershipWatch) logChanges() {
	before, now := w.members, w.g.AllMembers()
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
		case before[i].Role != m.Role && m.NodeID == w.g.replica.ID():
			w.g.Log.Info("This node has caught up and votes now")
		case before[i].Role != m.Role:
			log("A member has become a voter", m)
		case cmp.Or(before[i].ClientAddress, m.ClientAddress) != m.ClientAddress && m.ClientAddress != "":
			log("A member has moved to another address", m)
		}
	}
	w.members = now
}

// lead reports whether it should soon be called again. A leader that is stopping still leads, since
// its successors may be joining just now.
func (w *membershipWatch) lead() (isUrgent bool, err error) {
	g, members := w.g, w.g.Members()
	if !g.IsLeader() || g.State.IsStarting() || len(members) == 1 {
		return false, nil
	}
	hashes := []string{w.configHash()}
	for _, m := range members {
		h, _ := g.LastStatus(m.NodeID)
		hashes = append(hashes, h.ConfigHash)
	}
	if err := w.recordConfigs(hashes); err != nil {
		return false, err
	}
	return w.voters.step()
}
