package budget

import (
	"container/heap"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"
)

// This file simulates a node and its clients. The group commits one unit of work after the other,
// and a reply takes one round trip more. The node uses its queue as package clients does.

const (
	unitTime     = 4 * time.Millisecond // so the capacity is 250 units a second
	unitBytes    = 40 << 10
	quantumUnits = 12
	stayTime     = 250 * time.Millisecond // drop-abandoned-after
	evictShare   = 50                     // an eviction costs so many times less than its store
	never        = time.Duration(1 << 62)

	disturbanceAt = 4 * time.Second
	recoveryMax   = 3 * time.Second
)

type clientKind uint8

const (
	waitsForReply clientKind = iota + 1 // workers
	fixedRate                           // each request has a connection of its own
	sharesConnection
	bulkLoad
)

// population is clients that behave alike.
type population struct {
	kind        clientKind
	share       float64       // of the capacity; for workers, what they would offer without a wait
	workers     int           // of waitsForReply
	timeout     time.Duration // 0 is none
	reconnects  bool          // after a timeout; otherwise it only ignores the reply
	isDroppable bool
	units       int // of a request
	keyCount    int // from which a request has one
	isSpike     bool
}

// mixture is one test case.
type mixture struct {
	seed         uint64
	populations  []population
	load         float64 // the sum of the shares, without a spike
	roundTrip    time.Duration
	inFlightMax  int // units
	pause, spike time.Duration
}

func (m mixture) String() string {
	return fmt.Sprintf("seed %d, round trip %v, %d units in flight, pause %v, spike %v, %+v", m.seed, m.roundTrip, m.inFlightMax, m.pause,
		m.spike, m.populations)
}

func (m mixture) calmAt() time.Duration { return disturbanceAt + max(m.pause, m.spike) }
func (m mixture) end() time.Duration    { return m.calmAt() + recoveryMax + 3*time.Second }

type request struct {
	*population
	sentAt, answeredAt time.Duration // answeredAt is never without a reply
	key                uint64
	isOverwritten      bool
	hasLeft, isDone    bool
	then               func() // after the reply or the timeout
	waiter             Waiter[*request]
}

func (r *request) isInTime() bool {
	return r.answeredAt != never && (r.timeout == 0 || r.answeredAt-r.sentAt <= r.timeout)
}

// discipline orders the waiting requests.
type discipline interface {
	add(r *request)
	next() *request // removes it; nil if there is none
	left(r *request)
	drops() bool
	limit() int // units in flight
	committed(r *request, took time.Duration)
}

type event struct {
	at     time.Duration
	serial int
	run    func()
}

type events []*event

func (e events) Len() int { return len(e) }
func (e events) Less(i, j int) bool {
	return e[i].at < e[j].at || e[i].at == e[j].at && e[i].serial < e[j].serial
}
func (e events) Swap(i, j int) { e[i], e[j] = e[j], e[i] }
func (e *events) Push(x any)   { *e = append(*e, x.(*event)) }
func (e *events) Pop() any {
	last := (*e)[len(*e)-1]
	*e = (*e)[:len(*e)-1]
	return last
}

type world struct {
	mixture
	queue       discipline
	now, freeAt time.Duration
	events      events
	serial      int
	inFlight    int
	requests    []*request
	lastOfKey   map[uint64]time.Duration // when its last applied write was sent
	staleCount  int                      // writes that have overwritten a later one, or were left out without one
}

func simulate(m mixture, newDiscipline func(*world) discipline) *world {
	w := &world{mixture: m, lastOfKey: map[uint64]time.Duration{}}
	w.queue = newDiscipline(w)
	for i := range m.populations {
		w.start(i)
	}
	return w.run()
}

// replayInOrder gives a plain queue the same requests at the same times.
func (w *world) replayInOrder() *world {
	replay := &world{mixture: w.mixture, lastOfKey: map[uint64]time.Duration{}}
	replay.queue = newPlainQueue(replay)
	var send func(i int)
	send = func(i int) {
		if i < len(w.requests) {
			r := w.requests[i]
			replay.at(r.sentAt, func() {
				replay.send(&request{population: r.population, sentAt: r.sentAt, answeredAt: never, key: r.key, then: func() {}})
				send(i + 1)
			})
		}
	}
	send(0)
	return replay.run()
}

func (w *world) run() *world {
	for len(w.events) > 0 {
		e := heap.Pop(&w.events).(*event)
		w.now = e.at
		e.run()
		w.admit()
	}
	return w
}

func (w *world) at(t time.Duration, run func()) {
	w.serial++
	heap.Push(&w.events, &event{t, w.serial, run})
}

// start gives each client its own random numbers, so that it sends the same under any discipline.
func (w *world) start(index int) {
	p := &w.populations[index]
	from, until := time.Duration(0), w.end()
	if p.isSpike {
		from, until = disturbanceAt, disturbanceAt+w.spike
	}
	interval := float64(unitTime) * float64(p.units*max(1, p.workers)) / p.share
	for client := range max(1, p.workers) {
		random := rand.New(rand.NewPCG(w.seed, uint64(index<<16+client)))
		var send, later func()
		later = func() { w.at(max(from, w.now)+time.Duration((0.5+random.Float64())*interval), send) }
		send = func() {
			if w.now >= until {
				return
			}
			r := &request{population: p, sentAt: w.now, answeredAt: never, then: func() {},
				key: uint64(index<<32 + random.IntN(p.keyCount))}
			switch p.kind {
			case waitsForReply:
				r.then = later
			case bulkLoad:
				r.then = send
			default:
				later()
			}
			w.send(r)
		}
		later()
	}
}

func (w *world) send(r *request) {
	w.requests = append(w.requests, r)
	w.queue.add(r)
	if r.timeout > 0 {
		w.at(w.now+r.timeout+1, func() {
			if r.answeredAt == never {
				if r.hasLeft = r.reconnects; r.hasLeft {
					w.queue.left(r)
				}
				r.finish()
			}
		})
	}
}

func (r *request) finish() {
	if !r.isDone {
		r.isDone = true
		r.then()
	}
}

func (r *request) isAbandoned() bool { return r.hasLeft && r.timeout >= stayTime && r.isDroppable }

func (w *world) admit() {
	for w.inFlight < w.queue.limit() {
		r := w.queue.next()
		if r == nil {
			return
		}
		if isOutdated := r.sentAt < w.lastOfKey[r.key]; isOutdated != r.isOverwritten {
			w.staleCount++
		}
		w.lastOfKey[r.key] = max(w.lastOfKey[r.key], r.sentAt)
		cost, start := time.Duration(r.units)*unitTime, max(w.now, w.freeAt)
		if w.queue.drops() && r.isAbandoned() {
			w.freeAt = start + cost/evictShare
			continue
		}
		if w.freeAt = start + cost; w.freeAt > disturbanceAt && start < disturbanceAt+w.pause {
			w.freeAt = max(start+w.pause, disturbanceAt+w.pause) - max(0, start-disturbanceAt) + cost
		}
		w.inFlight += r.units
		admittedAt := w.now
		w.at(w.freeAt+w.roundTrip, func() {
			w.inFlight -= r.units
			w.queue.committed(r, w.now-admittedAt)
			if !r.hasLeft {
				r.answeredAt = w.now
			}
			r.finish()
		})
	}
}

// plainQueue serves in order of arrival, and drops nothing.
type plainQueue struct {
	*world
	waiting []*request
}

func newPlainQueue(w *world) discipline { return &plainQueue{world: w} }

func (q *plainQueue) add(r *request)                    { q.waiting = append(q.waiting, r) }
func (q *plainQueue) left(*request)                     {}
func (q *plainQueue) drops() bool                       { return false }
func (q *plainQueue) limit() int                        { return q.inFlightMax }
func (q *plainQueue) committed(*request, time.Duration) {}

func (q *plainQueue) next() (r *request) {
	if len(q.waiting) > 0 {
		r, q.waiting = q.waiting[0], q.waiting[1:]
	}
	return r
}

// newestFirst serves the newest request for two seconds after a client has given up, except for a
// tenth that goes to the oldest. The tests must reject it.
type newestFirst struct {
	plainQueue
	overloadedUntil time.Duration
	count           int
}

func newNewestFirst(w *world) discipline { return &newestFirst{plainQueue: plainQueue{world: w}} }

func (q *newestFirst) drops() bool { return true }

func (q *newestFirst) left(r *request) {
	if i := slices.Index(q.waiting, r); i >= 0 && r.isAbandoned() {
		q.waiting, q.overloadedUntil = slices.Delete(q.waiting, i, i+1), q.now+2*time.Second
	}
}

func (q *newestFirst) next() (r *request) {
	last := len(q.waiting) - 1
	if q.count++; last < 0 || q.now >= q.overloadedUntil || q.count%10 == 0 && q.now-q.waiting[0].sentAt > 1500*time.Millisecond {
		return q.plainQueue.next()
	}
	r, q.waiting = q.waiting[last], q.waiting[:last]
	return r
}

// nodeQueue is the subject.
type nodeQueue struct {
	*world
	waiting Queue[*request]
	writes  Writes
}

func newNodeQueue(w *world) discipline {
	return &nodeQueue{world: w, writes: Writes{BytesMax: int64(w.inFlightMax) * unitBytes}}
}

func (q *nodeQueue) drops() bool { return true }
func (q *nodeQueue) limit() int  { return int((q.writes.Limit() + unitBytes - 1) / unitBytes) }

func (q *nodeQueue) add(r *request) {
	r.waiter.Client = r
	q.waiting.Add(&r.waiter, int64(q.now), int64(q.now))
}

func (q *nodeQueue) left(r *request) {
	if q.waiting.Recall(&r.waiter); r.timeout >= stayTime {
		q.waiting.GaveUp(q.now-r.sentAt, int64(q.now))
	}
}

func (q *nodeQueue) committed(r *request, took time.Duration) {
	q.writes.Committed(Work{RequestBytes: r.units * unitBytes}, took, q.waiting.Timeout(int64(q.now)), int64(q.now))
}

func (q *nodeQueue) next() *request {
	for {
		r, isOverdue := q.waiting.Next(int64(q.now), true)
		switch {
		case r == nil:
			return nil
		case isOverdue && r.isDroppable && !r.hasLeft:
			q.waiting.SetAside(&r.waiter, []uint64{r.key}, r.units < 4)
		case !q.waiting.BeforeWrite([]uint64{r.key}, r.isDroppable, int64(r.sentAt)):
			if r.isOverwritten = q.waiting.Overwritten(&r.waiter)[r.key]; !r.isAbandoned() {
				q.waiting.Served(q.writes.CommitTime(), int64(q.now))
			}
			q.waiting.Remove(&r.waiter)
			return r
		}
	}
}
