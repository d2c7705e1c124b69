package shards

import (
	"sync"
	"time"

	"github.com/redoubt-db/redoubt/internal/slot"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/members"
	"github.com/redoubt-db/redoubt/shards/internal/events"
)

// With cross-shard split, each member keeps a backlog of its shard's keyspace events. A node whose
// plain clients subscribe to events reads the backlog of each other shard, from any member.
//
// SUBSCRIBE waits for no other shard. Instead the node begins to read at the time of the
// subscription. Wall clocks may differ, so it first asks a member for its monotonic clock:
//
//	-> {}                             <- {clock 7,  now 90 s}      the subscription is 0.2 s old
//	-> {clock 7,  since 89.8 s}       <- {events, last index 412}
//	-> {after 412}                    <- ...                       any member can answer this

const (
	eventsWaitMax = 500 * time.Millisecond // for which a member delays an empty response
	eventsPause   = 2 * time.Millisecond   // between two requests, so that a busy shard sends batches
)

// EventExchange shares keyspace events between shards. Any goroutine may use it.
type EventExchange struct {
	cluster   *Cluster
	job       *periodicJob
	backlog   events.Backlog
	clockID   uint64 // random; it identifies the clock that begins at startedAt
	startedAt time.Time

	mu            sync.Mutex // innermost
	subscriptions int
	subscribedAt  time.Time // when subscriptions last became positive
	deliver       func([]keyspace.PubSubMessage)
	readers       map[uint64]*eventReader // by shard
}

// eventReader is this node's position in the events of another shard.
type eventReader struct {
	isRunning bool // guarded by EventExchange.mu; while it is set, one goroutine owns next
	next      eventsRequest
}

type eventsRequest struct {
	Group      uint64 `json:"group"` // in whose log AfterIndex is
	AfterIndex uint64 `json:"after"`

	Seeks   bool          `json:"seeks,omitzero"` // events before Since are skipped too
	ClockID uint64        `json:"clock,omitzero"`
	Since   time.Duration `json:"since,omitzero"`
}

type eventsResponse struct {
	Page    *events.Page  `json:"page"` // nil if the request seeks by another clock
	Group   uint64        `json:"group"`
	ClockID uint64        `json:"clock"`
	Now     time.Duration `json:"now"`
}

// AreShared reports whether other shards may ask for the events of this one.
func (x *EventExchange) AreShared() bool {
	t := x.cluster.machine.Slots()
	return t != nil && !t.Suspended && x.cluster.o.Conf.String("cross-shard") == "split"
}

// Record takes the messages of applied entries. It does not keep the list.
func (x *EventExchange) Record(list []keyspace.PubSubMessage) {
	if x.AreShared() {
		x.backlog.Append(list, time.Since(x.startedAt))
	}
}

// AddSubscriptions changes the number of this node's subscriptions that events may match. While
// there are any, deliver gets the events of the other shards.
func (x *EventExchange) AddSubscriptions(delta int, deliver func([]keyspace.PubSubMessage)) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.subscriptions == 0 {
		x.subscribedAt, x.deliver = time.Now(), deliver
		x.job.runSoon()
	}
	x.subscriptions += delta
}

// wanted returns the time from which this node needs events. deliver is nil if it needs none.
func (x *EventExchange) wanted() (since time.Time, deliver func([]keyspace.PubSubMessage)) {
	isEnabled := x.AreShared() && x.cluster.o.Conf.String("notify-keyspace-events") != ""
	x.mu.Lock()
	defer x.mu.Unlock()
	if !isEnabled || x.subscriptions == 0 {
		return since, nil
	}
	return x.subscribedAt, x.deliver
}

func (x *EventExchange) startReaders(t *slot.Table) error {
	if _, deliver := x.wanted(); deliver == nil {
		return nil
	}
	for _, s := range t.Shards {
		if s.ID == t.Self {
			continue
		}
		if r, wasRunning := x.setRunning(s.ID, true); !wasRunning {
			x.cluster.Go(func() {
				defer x.setRunning(s.ID, false)
				x.read(s.ID, &r.next)
			})
		}
	}
	return nil
}

func (x *EventExchange) setRunning(id uint64, isRunning bool) (r *eventReader, wasRunning bool) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if r = x.readers[id]; r == nil {
		r = &eventReader{}
		x.readers[id] = r
	}
	wasRunning, r.isRunning = r.isRunning, isRunning
	return r, wasRunning
}

// read delivers the events of a shard for as long as they are wanted.
func (x *EventExchange) read(id uint64, next *eventsRequest) {
	c := x.cluster
	for next.Seeks, next.ClockID = true, 0; c.ctx.Err() == nil; c.sleep(eventsPause) {
		since, deliver := x.wanted()
		if t := c.machine.Slots(); deliver == nil || t == nil || t.Shard(id) == nil {
			return
		}
		a, err := c.call(id, helloTimeout, "EVENTS", peerRequest{Events: next})
		if err != nil || a.Events == nil { // the shard is down
			c.sleep(jobEvery)
			continue
		}
		p := a.Events.Page
		if p == nil {
			next.ClockID, next.Since = a.Events.ClockID, a.Events.Now-time.Since(since)
			continue
		}
		if p.HasGap {
			c.o.Log.Warn("Subscribers of this node have missed keyspace events of another shard", "shard", members.FormatID(id))
		}
		list := make([]keyspace.PubSubMessage, len(p.Texts)/2)
		for i := range list {
			list[i].Channel, list[i].Payload = p.Texts[2*i], p.Texts[2*i+1]
		}
		deliver(list)
		*next = eventsRequest{Group: a.Events.Group, AfterIndex: p.LastIndex}
	}
}

// serve answers EVENTS.
func (x *EventExchange) serve(q *eventsRequest) (*eventsResponse, error) {
	c := x.cluster
	own := c.o.DescribeGroup()
	a := &eventsResponse{Group: own.ID, ClockID: x.clockID, Now: time.Since(x.startedAt)}
	switch {
	case q == nil:
		return nil, errBadRequest
	case !own.HasLeader: // other members may be ahead
		return nil, errNoQuorum
	case q.Seeks && q.ClockID != x.clockID:
		return a, nil
	case q.Group != own.ID:
		q.AfterIndex = 0
	}
	if q.Seeks {
		q.AfterIndex = max(q.AfterIndex, x.backlog.IndexBefore(q.Since))
	}
	p, appended := x.backlog.Read(q.AfterIndex)
	if len(p.Texts) == 0 {
		select {
		case <-appended:
			p, _ = x.backlog.Read(q.AfterIndex)
		case <-time.After(eventsWaitMax):
		case <-c.ctx.Done():
		}
	}
	if len(own.Nodes) == 1 && len(p.Texts) > 0 {
		c.o.Writer.AwaitSync() // a single node applies before it syncs
	}
	a.Page = &p
	return a, nil
}
