package members

import (
	"context"
	"slices"
	"strconv"
	"time"

	"github.com/redoubt-db/redoubt/command"
)

const (
	handOverMax    = 300 * time.Millisecond // how long a leader that ends waits for another one
	leasesPerEntry = 500
)

// TakeOver is the first thing that a new leader does. It gives shared leases their full time again, since their holders could not reach a leader meanwhile. Then it moves log time
// forward. The order matters: a lease that a reader has found ended must not come back, and once log time has moved, all leases that ended meanwhile look like such a lease.
// TakeOver reports whether both steps were done.
func (g *Group) TakeOver() bool {
	now := g.timeToGoOn()
	if err := g.extendLeases(now); err != nil {
		return false
	}
	g.Clock.Observe(now)
	g.Clock.live.Store(true)
	return g.Await(clockRequest(now)...) == nil
}

// extendLeases gives every shared lease its full time from now on, a bounded number at a time.
func (g *Group) extendLeases(now int64) error {
	var ids []uint64
	if g.machine.RLock() {
		ids = g.machine.Space().Leases.IDs()
	}
	g.machine.RUnlock()
	for chunk := range slices.Chunk(ids, leasesPerEntry) {
		request := [][]byte{[]byte(command.ExtendLease), strconv.AppendInt(nil, now, 10)}
		for _, id := range chunk {
			request = append(request, strconv.AppendUint(nil, id, 10))
		}
		if err := g.Await(request...); err != nil {
			return err
		}
	}
	return nil
}

// HandOver gives the leadership to the voter that had applied the most when it last answered, if this node leads. That spares the others an election.
func (g *Group) HandOver() {
	if !g.Leads() {
		return
	}
	var next uint64
	var most uint64
	for _, voter := range g.replica.Membership().Voters {
		if h, ok := g.News(voter); ok && voter != g.replica.ID() && h.Applied >= most {
			next, most = voter, h.Applied
		}
	}
	if next == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), handOverMax)
	defer cancel()
	if err := g.replica.Transfer(ctx, next); err != nil {
		g.Log.Warn("the leadership was not handed over; the others elect a leader", "err", err)
	}
}

// A leader with a slow disk keeps the leadership, and the whole cluster waits for that disk: writes do, and reads wait behind the leader's own saves. So it gives way to a voter
// with a faster disk. A disk that hangs needs none of this: the leader cannot send heartbeats then, and the others elect another one.
const (
	slowDisk       = 100 * time.Millisecond // for a batch; less is not worth an interruption
	slowDiskFactor = 4                      // this disk takes so many times as long as the other one
	slowDiskTurns  = 3                      // calls of GiveWay in a row that find it so
	slowDiskPause  = 30 * time.Second       // until the next attempt: if all disks are slow by turns nothing is won
	slowDiskMove   = 2 * time.Second        // for the transfer
	slowDiskBehind = 10_000                 // entries that the other voter may have yet to apply
)

// slowDiskWatch belongs to the goroutine that calls GiveWay.
type slowDiskWatch struct {
	turns int
	next  int64 // monotonic nanoseconds; not before
}

// diskOf is the state of a voter, as it told.
type diskOf struct {
	node    uint64
	disk    time.Duration // 0: not known
	applied uint64
}

// fasterDisk returns the voter with the fastest disk if that is worth a change of the leader, else 0.
func fasterDisk(own diskOf, others []diskOf) uint64 {
	if own.disk < slowDisk {
		return 0
	}
	var best diskOf
	for _, o := range others {
		known, near := o.disk > 0, o.applied+slowDiskBehind >= own.applied
		if known && near && o.disk*slowDiskFactor <= own.disk && (best.node == 0 || o.disk < best.disk) {
			best = o
		}
	}
	return best.node
}

// GiveWay is called once a second. It returns nil, or a function that hands the leadership over because this node's disk has become much slower than another voter's. That
// function may take some seconds.
func (g *Group) GiveWay() func() {
	w, now := &g.slowDisk, g.Clock.Mono()
	if !g.Leads() || now < w.next {
		w.turns = 0
		return nil
	}
	own := diskOf{g.replica.ID(), g.replica.DiskTime(), g.replica.Applied()}
	var others []diskOf
	for _, voter := range g.replica.Membership().Voters {
		if h, ok := g.News(voter); ok && voter != own.node {
			others = append(others, diskOf{voter, time.Duration(h.Disk) * time.Microsecond, h.Applied})
		}
	}
	to := fasterDisk(own, others)
	if to == 0 {
		w.turns = 0
		return nil
	}
	if w.turns++; w.turns < slowDiskTurns {
		return nil
	}
	w.turns, w.next = 0, now+int64(slowDiskPause)
	g.Log.Warn("This node's disk is slow: another member is to lead", "disk", own.disk, "node", FormatID(to))
	return func() {
		ctx, cancel := context.WithTimeout(context.Background(), slowDiskMove)
		defer cancel()
		if err := g.replica.Transfer(ctx, to); err != nil {
			g.Log.Warn("the leadership was not handed over", "err", err)
		}
	}
}
