package members

import (
	"cmp"
	"context"
	"math"
	"slices"
	"time"

	"github.com/redoubt-db/redoubt/internal/nodeid"
)

// localAbsenceMax is how long a local member may be silent, unless replace-lost-voters is set. A
// restart within that time catches up from the log.
const localAbsenceMax = 30 * time.Second

// localRemover lets the leader remove the local members that are gone, with their addresses and
// alarms. It also completes a join or a removal that was interrupted. One goroutine uses it.
type localRemover struct {
	*Lifecycle
	checkedAt time.Time
	absentFor map[uint64]time.Duration
}

// step is called about once a second, and after each change of the leader or the membership. It
// removes one member at most, since the voters may need a change too.
func (r *localRemover) step() error {
	g := r.g
	if !g.IsLeader() {
		r.absentFor = nil
		return nil
	}
	elapsed := min(time.Since(r.checkedAt), 2*roundInterval) // a pause of the leader is no absence of the others
	r.checkedAt = time.Now()
	limit := cmp.Or(time.Duration(g.Conf.Int("replace-lost-voters"))*time.Second, localAbsenceMax)
	absentFor, gone := map[uint64]time.Duration{}, uint64(0)
	for _, node := range r.candidates() {
		absentFor[node] = 0
		if before, isKnown := r.absentFor[node]; isKnown {
			absentFor[node] = min(before+elapsed, r.silence(node))
		}
		if absentFor[node] >= max(limit, StatusAgeMax) {
			gone = node
		}
	}
	if r.absentFor = absentFor; gone == 0 {
		return cmp.Or(r.forgetRemoved(), r.disarmFormer())
	}
	g.Log.Info("Removing a local member, since it has been silent", "member", FormatID(gone), "for", limit)
	ctx, cancel := context.WithTimeout(g.ctx, ChangeMax)
	defer cancel()
	return r.remove(ctx, gone, true)
}

// candidates returns the local members that Raft or the state machine knows. It may repeat some.
func (r *localRemover) candidates() []uint64 {
	nodes := slices.Clone(r.g.replica.Membership().Locals)
	for _, m := range r.g.machine.Members() {
		if nodeid.IsLocal(m.NodeID) {
			nodes = append(nodes, m.NodeID)
		}
	}
	return nodes
}

// silence returns for how long a node has not answered at either port. Without its addresses in
// the log a local member cannot write, so it counts as silent.
func (r *localRemover) silence(node uint64) time.Duration {
	g := r.g
	if !hasMember(g.machine.Members(), node) {
		return math.MaxInt64
	}
	if age, hasContact := g.replica.LastContact(node); hasContact {
		return min(age, g.Silence(node))
	}
	return g.Silence(node)
}

// disarmFormer also ends CORRUPT of any removed member, which may have joined again by itself.
func (r *localRemover) disarmFormer() error {
	for _, a := range r.g.machine.Alarms() {
		isFormerLocal := nodeid.IsLocal(a.NodeID) && !hasMember(r.g.machine.Members(), a.NodeID)
		if isFormerLocal || a.Name == Corrupt && slices.Contains(r.g.replica.Membership().Removed, a.NodeID) {
			return r.submit(alarmRequest(a.Name, a.NodeID, false))
		}
	}
	return nil
}
