package members

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"time"

	"github.com/redoubt-db/redoubt/command"
)

const (
	handOverMax    = 300 * time.Millisecond // how long a leader that shuts down waits for a successor
	leasesPerEntry = 500
)

// TakeOver is the first thing that a new leader does. It renews shared leases to their full TTL,
// since their holders could not reach a leader in the meantime. Then it advances log time. The
// order matters: a lease that a reader has seen expired must not come back, and once log time has
// advanced, all leases that expired in the meantime look like such a lease. TakeOver reports
// whether both steps succeeded. The node must have applied the entries of all earlier terms.
func (g *Group) TakeOver() bool {
	now := g.resumeTime()
	if err := g.extendLeases(now); err != nil {
		return false
	}
	g.Clock.Observe(now)
	g.Clock.continuesGroupTime.Store(true)
	return g.SubmitAndWait(clockRequest(now)...) == nil
}

// extendLeases renews every shared lease to its full TTL from now, a bounded number per entry.
func (g *Group) extendLeases(now int64) error {
	if !g.machine.RLock() {
		g.machine.RUnlock()
		return errors.New("the state is not open")
	}
	ids := g.machine.Space().Leases.IDs()
	g.machine.RUnlock()
	for chunk := range slices.Chunk(ids, leasesPerEntry) {
		request := [][]byte{[]byte(command.ExtendLease), strconv.AppendInt(nil, now, 10)}
		for _, id := range chunk {
			request = append(request, strconv.AppendUint(nil, id, 10))
		}
		if err := g.SubmitAndWait(request...); err != nil {
			return err
		}
	}
	return nil
}

// HandOver transfers the leadership to another voter, if this node is the leader. That saves the
// others an election.
func (g *Group) HandOver() {
	if reachable, _ := g.VotersWithout(g.replica.ID()); !g.IsLeader() || reachable == 0 {
		return
	}
	timeout := handOverMax
	if g.ctx.Err() == nil {
		timeout += time.Second // the node still has clients to answer first
	}
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	if err := g.replica.TransferToAny(ctx); err != nil {
		g.Log.Warn("the leadership was not handed over; the others elect a leader", "err", err)
	}
}
