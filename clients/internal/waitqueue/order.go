package waitqueue

import (
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/redoubt-db/redoubt/clients/argv"
	"github.com/redoubt-db/redoubt/clients/internal/peers"
	"github.com/redoubt-db/redoubt/clients/internal/waitorder"
	"github.com/redoubt-db/redoubt/internal/tick"
	"github.com/redoubt-db/redoubt/resp"
)

// If each member retried its clients as soon as it could, the producer's member would win every
// element. So the members report their first waiting clients to each other, and a member leaves as
// many elements as the older clients of the others may take.
//
//	member 1   a waits since 10:00   a is retried, and gets the element; reports that a is gone
//	member 2   b waits since 10:01   RPUSH; b is not retried               the next element is for b
//
// A list of the waiting clients in the log would give the exact order, but idle workers would then
// write an entry at each timeout. Asking the other members when an element arrives would cost each
// job a round trip.
//
// A member that is dead or slow does not take its elements. So they are left for YieldTimeMax at
// most, and after that its reports on the queue are ignored for a while. So are those on a busy
// queue: see waitorder.OrderedPerSecond.

const (
	YieldTimeMax = 100 * time.Millisecond

	// reportedAgeMin is how long a client waits before it is reported. So a busy queue, whose
	// workers hardly wait, causes no reports.
	reportedAgeMin = 10 * time.Millisecond

	reportInterval       = 50 * time.Millisecond // for clients that arrive, time out or disconnect
	urgentReportInterval = 2 * time.Millisecond  // for queues that have elements
)

// waitOrder is the state of that exchange. Set.mu guards its maps and its table.
type waitOrder[C any] struct {
	Options
	set    *Set[C]
	sender waitorder.Sender
	remote waitorder.Table

	changed  map[waitorder.QueueID]Key     // queues whose last report is out of date
	reported map[waitorder.QueueID]Key     // queues whose last report had clients
	yielding map[*waitQueue[C]]*time.Timer // queues whose elements are left to other members

	wake, urgent chan struct{} // for Run
}

func newWaitOrder[C any](set *Set[C], options Options) *waitOrder[C] {
	o := &waitOrder[C]{
		Options: options, set: set,
		wake: make(chan struct{}, 1), urgent: make(chan struct{}, 1), yielding: map[*waitQueue[C]]*time.Timer{},
		changed: map[waitorder.QueueID]Key{}, reported: map[waitorder.QueueID]Key{},
	}
	o.sender.Peers = peers.New(o.Peers)
	o.sender.Self = o.Self
	o.sender.NowNanos = func() int64 {
		set.mu.Lock()
		defer set.mu.Unlock()
		return o.nowNanos()
	}
	o.sender.OnFailure = func(member uint64) { o.update(func() { o.remote.Forget(member) }) }
	return o
}

// nowNanos reads the clock of Waiter.arrivalSeq. The caller holds the lock.
func (o *waitOrder[C]) nowNanos() int64 {
	return max(time.Now().UnixNano(), int64(o.set.lastWaiterSeq))
}

// ahead returns how many elements of a queue are for clients of other members that came before b.
// The caller holds the lock.
func (o *waitOrder[C]) ahead(l *waitQueue[C], b *Waiter[C]) int {
	return o.remote.Ahead(l.orderID, int64(b.arrivalSeq), o.nowNanos())
}

// countElement records that an element was added to a queue, which may be nil. The caller holds
// the lock.
func (o *waitOrder[C]) countElement(l *waitQueue[C]) {
	if l == nil {
		return
	}
	o.remote.CountElement(l.orderID, o.nowNanos())
	if l.keyWasWritten {
		l.addedElements++
	}
}

// assign records that elements of a queue go to the clients of other members that came before its
// next one. The caller holds the lock.
func (o *waitOrder[C]) assign(l *waitQueue[C], elements int) {
	if b := l.next(); b != nil && elements > 0 {
		o.remote.Assign(l.orderID, elements, int64(b.arrivalSeq), o.nowNanos())
	}
}

// markChanged records that a client has entered or left a queue. The caller holds the lock.
func (o *waitOrder[C]) markChanged(l *waitQueue[C]) {
	if !l.id.ReadOnly {
		o.changed[l.orderID] = l.id
		trySend(o.wake)
	}
}

func trySend(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// endYield records that a queue has no elements left for others, or that one of its own clients is
// retried. The caller holds the lock.
func (o *waitOrder[C]) endYield(l *waitQueue[C]) {
	if timer := o.yielding[l]; timer != nil {
		timer.Stop()
		delete(o.yielding, l)
	}
}

// yield records that a queue's elements are left to other members. The caller holds the lock.
func (o *waitOrder[C]) yield(l *waitQueue[C]) {
	if o.yielding[l] != nil {
		return
	}
	if _, isChanged := o.changed[l.orderID]; isChanged { // the others may be yielding to clients that have timed out
		trySend(o.urgent)
	}
	var timer *time.Timer
	timer = time.AfterFunc(YieldTimeMax, func() {
		o.update(func() {
			if o.yielding[l] == timer {
				delete(o.yielding, l)
				o.remote.Ignore(l.orderID, o.nowNanos())
			}
		})
	})
	o.yielding[l] = timer
}

// update calls a function that changes the table, and then checks the queues that were yielding.
// The caller holds no lock.
func (o *waitOrder[C]) update(change func()) {
	set := o.set
	set.mu.Lock()
	ids := idsOf(sortedByArrival(slices.Collect(maps.Keys(o.yielding))))
	change()
	set.mu.Unlock()
	o.Check(ids)
}

// Receive answers the request that carries another member's report.
func (set *Set[C]) Receive(args [][]byte) resp.Value {
	o := set.order
	if len(args) != 2 {
		return argv.ErrSyntax
	}
	now := o.sender.NowNanos()
	member, err := strconv.ParseUint(string(args[0]), 10, 64)
	report, ok := waitorder.Parse(args[1], now)
	if err != nil || !ok {
		return argv.ErrSyntax
	}
	o.update(func() { o.remote.Update(member, report, now) })
	return resp.OK()
}

// Run sends reports until the context of Options.Peers ends.
func (set *Set[C]) Run() {
	o := set.order
	refresh := time.NewTimer(waitorder.RefreshInterval)
	defer refresh.Stop()
	for {
		all := false
		select {
		case <-o.Peers.Context.Done():
			return
		case <-refresh.C:
			refresh.Reset(tick.Near(waitorder.RefreshInterval))
			all = true
			o.sender.Peers.Prune(o.sender.Peers.Others())
		case <-o.urgent:
		case <-o.wake:
			select {
			case <-o.urgent:
			case <-time.After(reportInterval):
			}
		}
		o.sender.Send(o.collect(all))
		if !all {
			time.Sleep(urgentReportInterval)
		}
	}
}

// collect returns the report on the queues that have changed, or on all.
func (o *waitOrder[C]) collect(all bool) waitorder.Report {
	set := o.set
	set.mu.Lock()
	defer set.mu.Unlock()
	now, report := o.nowNanos(), waitorder.Report{}
	if all {
		o.remote.Prune(now)
		maps.Copy(o.changed, o.reported)
	}
	for id, key := range o.changed {
		tickets, complete := set.queues[key].tickets(now - int64(reportedAgeMin))
		if _, wasReported := o.reported[id]; wasReported || len(tickets) > 0 {
			report[id] = tickets
		}
		if o.reported[id] = key; len(tickets) == 0 {
			delete(o.reported, id)
		}
		if complete {
			delete(o.changed, id)
		} else {
			trySend(o.wake)
		}
	}
	return report
}

// tickets returns the first clients that arrived before a time, and marks them as reported. It
// leaves out those that need several elements, for which others must not wait. complete is false
// if a later client is missing. q may be nil.
func (q *waitQueue[C]) tickets(beforeNanos int64) (list []waitorder.Ticket, complete bool) {
	if q == nil {
		return nil, true
	}
	for p := q.first; p != nil && len(list) < waitorder.TicketsMax; p = p.next {
		b := p.waiter
		if int64(b.arrivalSeq) >= beforeNanos {
			return list, false
		}
		if b.ElementsMin <= 1 && !b.canceling {
			b.isReported = true
			list = append(list, waitorder.Ticket{ArrivalNanos: int64(b.arrivalSeq), Elements: b.ElementsMax})
		}
	}
	return list, true
}
