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
	if !g.IsLeader() {
		return
	}
	candidates := g.successorCandidates()
	if len(candidates) == 0 {
		return
	}
	transfer := g.replica.TransferToAny // Raft knows best who keeps up, but not who is about to stop
	if slices.ContainsFunc(candidates, func(c successorCandidate) bool { return !c.isServing }) {
		transfer = func(ctx context.Context) error { return g.replica.Transfer(ctx, bestSuccessor(candidates)) }
	}
	ctx, cancel := context.WithTimeout(context.Background(), handOverMax)
	defer cancel()
	if err := transfer(ctx); err != nil {
		g.Log.Warn("the leadership was not handed over; the others elect a leader", "err", err)
	}
}

// A leader with a slow disk keeps the leadership, and its own clients wait for that disk, since it
// applies only what it has saved. So it transfers the leadership to a voter with a
// faster disk. A disk that hangs needs none of this: the leader stops its heartbeats then, and
// the others elect a new one.
const (
	slowDisk                = 100 * time.Millisecond // per batch; less is not worth an interruption
	slowDiskFactor          = 4                      // how many times slower than the other voter's this disk must be
	slowDiskChecks          = 3                      // consecutive calls of CheckSlowDisk that must find it slow
	slowDiskPause           = 30 * time.Second       // until the next attempt: nothing is gained if the disks are slow one after the other
	slowDiskTransferTimeout = 2 * time.Second        // for the transfer
	slowDiskLagMax          = 10_000                 // entries that the other voter may have yet to apply
)

// slowDiskWatch belongs to the goroutine that calls CheckSlowDisk.
type slowDiskWatch struct {
	slowCheckCount    int
	nextTransferNanos int64 // earliest time of the next transfer, in monotonic nanoseconds
}

// diskStatus is the state that a voter reported.
type diskStatus struct {
	nodeID       uint64
	saveTime     time.Duration // 0: not known
	appliedIndex uint64
}

// fasterDisk returns the voter with the fastest disk if that is worth a change of the leader, else
// 0.
func fasterDisk(own diskStatus, others []diskStatus) uint64 {
	if own.saveTime < slowDisk {
		return 0
	}
	var best diskStatus
	for _, o := range others {
		known, near := o.saveTime > 0, o.appliedIndex+slowDiskLagMax >= own.appliedIndex
		if known && near && o.saveTime*slowDiskFactor <= own.saveTime && (best.nodeID == 0 || o.saveTime < best.saveTime) {
			best = o
		}
	}
	return best.nodeID
}

// CheckSlowDisk is called once a second. If this node's disk has become much slower than another
// voter's, it returns a function that transfers the leadership, and otherwise nil. That function
// may take some seconds.
func (g *Group) CheckSlowDisk() func() {
	w, now := &g.slowDisk, g.Clock.Mono()
	if !g.IsLeader() || now < w.nextTransferNanos {
		w.slowCheckCount = 0
		return nil
	}
	own := diskStatus{g.replica.ID(), g.replica.DiskTime(), g.replica.Applied()}
	var others []diskStatus
	for _, voter := range g.replica.Membership().Voters {
		if h, ok := g.RecentStatus(voter); ok && voter != own.nodeID {
			others = append(others, diskStatus{voter, time.Duration(h.DiskSaveMicros) * time.Microsecond, h.AppliedIndex})
		}
	}
	to := fasterDisk(own, others)
	if to == 0 {
		w.slowCheckCount = 0
		return nil
	}
	w.slowCheckCount++
	if w.slowCheckCount < slowDiskChecks {
		return nil
	}
	w.slowCheckCount, w.nextTransferNanos = 0, now+int64(slowDiskPause)
	g.Log.Warn("This node's disk is slow: transferring the leadership to another member", "disk", own.saveTime, "node", FormatID(to))
	return func() {
		ctx, cancel := context.WithTimeout(context.Background(), slowDiskTransferTimeout)
		defer cancel()
		if err := g.replica.Transfer(ctx, to); err != nil {
			g.Log.Warn("the leadership was not handed over", "err", err)
		}
	}
}
