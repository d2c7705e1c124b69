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

// membershipWatch logs the changes of the membership, and lets a leader replace lost voters.
type membershipWatch struct {
	*Lifecycle
	members       []Member  // as last logged; nil until the log is replayed
	completeSince time.Time // since when this leader has seen the same voters, all running; or zero
}

func (w *membershipWatch) run() {
	g := w.g
	for {
		changed, interval := g.replica.Changed(), fastRoundInterval
		if g.IsLogReplayed() {
			interval = roundInterval
			w.logChanges()
			if err := w.replaceLostVoter(); g.ctx.Err() == nil && g.loggedErrors.isNew("replace", err) {
				g.Log.Warn("replace-lost-voters could not write to the log; retrying", "err", err)
			}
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
		w.completeSince = time.Time{}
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

func (w *membershipWatch) replaceLostVoter() error {
	g := w.g
	if !g.IsLeader() || g.IsStarting() || g.IsStopping() || len(w.members) == 1 {
		w.completeSince = time.Time{}
		return nil
	}
	voters := w.voters()
	if w.completeSince.IsZero() || slices.ContainsFunc(voters, func(v lifecycle.Voter) bool { return !v.IsPresent() }) {
		w.completeSince = time.Now()
	}
	records, isOpen := w.records()
	var size int // without the directive the record would go out of date, so it is cleared
	var lost uint64
	if lostAfter := time.Duration(g.Conf.Int("replace-lost-voters")) * time.Second; lostAfter > 0 {
		size, lost = lifecycle.Replace(records.size, voters, time.Since(w.completeSince), lostAfter)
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

func (w *membershipWatch) voters() (list []lifecycle.Voter) {
	g := w.g
	for _, m := range w.members {
		v := lifecycle.Voter{ID: m.NodeID, IsServing: true}
		if m.NodeID != g.replica.ID() {
			age, hasContact := g.replica.LastContact(m.NodeID)
			v.SilentFor, v.IsServing = g.Silence(m.NodeID), g.IsServing(m) && hasContact && age < StatusAgeMax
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
