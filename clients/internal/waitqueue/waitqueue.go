// Package waitqueue has the queues of a node's blocked clients, and decides which of them to retry.
// It neither reads the store nor runs a command.
//
// A blocking command such as BLPOP that finds nothing changes nothing, and its client waits on this
// node. It is registered with the store's lock held, by a read or by apply, so it misses no later
// write. The server retries the command for the one key that was written:
//
//   - in the same batch, directly after a write of this node to that key, so that no other client
//     takes the new elements in between: see RetriesAfterWrite;
//   - after a batch of any node was applied, if the key has more elements than the retries in
//     flight can take: see RetriesFor.
//
// Retrying all clients of a key after each write would be simpler, but wrong. A client may have
// only one retry in flight, because a second one might take an element for a client that has
// already been served. And while a client's retry is failing, a new element would go to a client
// that started waiting later. So the clients in a queue are retried in the order in which they
// started waiting, and only as many as the elements can serve. Older clients at other members
// count too: see order.go.
//
// Retrying too rarely would also be wrong: a client would wait although there is an element for it.
// So if a client stops waiting during its retry, or because the retry failed, the server checks the
// key again and retries the next client.
//
// Any goroutine may use a Set. Its owner calls Run on one, which reports to the other members.
package waitqueue

import (
	"cmp"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redoubt-db/redoubt/clients/internal/peers"
	"github.com/redoubt-db/redoubt/clients/internal/waitorder"
	"github.com/redoubt-db/redoubt/internal/invariants"
	"github.com/redoubt-db/redoubt/mvcc"
)

// Set holds the clients of this node that wait in blocking commands. C is the type of a client,
// which this package does not look into.
type Set[C any] struct {
	registeredCount atomic.Int64 // number of clients in queues; while it is 0, writes skip the lookup

	mu                  sync.Mutex // innermost; may be locked while the store's lock is held
	lastWaiterSeq       uint64     // highest Waiter.arrivalSeq; tracks the wall clock, so that it is comparable across nodes
	queues              map[Key]*waitQueue[C]
	queueCountByDB      map[uint32]int  // number of queues in each database
	streamQueues        map[Key][]Key   // queues of each stream, by Key.streamKey
	touchedQueues       []*waitQueue[C] // queues whose keys were written since the last TakeTouched
	swappedOrFlushedDBs []uint32        // databases that were swapped or flushed since the last TakeTouched
	order               *waitOrder[C]
}

// retriesPerWriteMax limits the retries that are staged directly after one write. The remaining
// clients are retried once the write has been applied.
const retriesPerWriteMax = 1024

// Options are what a Set needs from its node.
type Options struct {
	Peers peers.Options // its Context ends Run
	Self  func() uint64 // the id of this member
	// Check counts the elements of some queues, and passes them to RetriesFor. No lock is held.
	Check func([]Key)
}

// Init must be called first.
func (set *Set[C]) Init(options Options) { set.order = newWaitOrder(set, options) }

// Waiter is a blocked command as the queues see it. Its owner sets the exported fields before
// Register.
type Waiter[C any] struct {
	Client         C
	DB             uint32
	Keys           []string
	KeyType        mvcc.Type // the type of keys that can serve the command
	ConsumerGroup  string    // XREADGROUP: the consumer group
	ReadOnly       bool      // the command removes nothing from its keys
	ElementsMin    int       // the fewest elements that the command takes
	ElementsMax    int       // the most elements that the command takes
	MayBeLarge     bool      // it runs as a bounded attempt, which may become a background job
	SeqOnOtherNode uint64    // the arrivalSeq that it had on another node, or 0

	// Set.mu guards the fields of this group.
	inWaitQueues        bool   // the client is in the queues of its keys
	retryInFlight       bool   // a retry is in flight: in a batch, or about to be staged
	retryMayFindNothing bool   // the retry in flight may find nothing
	canceling           bool   // no further retries; the client is answered when none is in flight
	isReported          bool   // other members have been told that it waits
	unregistered        bool   // the client is no longer waiting
	retryQueue          Key    // the queue for which the client was last retried
	arrivalSeq          uint64 // increases in the order in which clients started waiting
	queueEntries        []waitEntry[C]
}

// QueueOf returns the queue in which the client waits for a key.
func (b *Waiter[C]) QueueOf(key string) Key {
	return Key{Name: key, DB: b.DB, KeyType: b.KeyType, ConsumerGroup: b.ConsumerGroup, ReadOnly: b.ReadOnly}
}

// waitQueue holds the clients that wait for elements of one type at one key of a database. They are
// linked in the order in which they started waiting.
type waitQueue[C any] struct {
	id               Key
	orderID          waitorder.QueueID
	first, last      *waitEntry[C]
	firstIdle        *waitEntry[C] // no earlier client can be retried now; nil if none can
	retriesInFlight  int           // number of retries in flight for this queue
	uncertainRetries int           // clients in this queue whose retry in flight, for any queue, may find nothing
	addedElements    int           // by the writes that RetriesFor has not seen yet
	hasLargeRetry    bool          // a retry in flight may become a job, which later retries would overtake
	keyWasWritten    bool          // is in [Set.touchedQueues]
}

// Key names a queue.
type Key struct {
	Name    string
	DB      uint32
	KeyType mvcc.Type

	// A stream has one queue per consumer group, and one for clients that read without a group and
	// consume nothing.
	ConsumerGroup string
	ReadOnly      bool
}

// streamKey returns id without group and ReadOnly. The result is the same for all queues of a
// stream.
func (id Key) streamKey() Key {
	return Key{Name: id.Name, DB: id.DB, KeyType: id.KeyType}
}

// waitEntry is one client's entry in a queue. A client that waits for several keys has an entry in
// the queue of each.
type waitEntry[C any] struct {
	waiter     *Waiter[C]
	queue      *waitQueue[C]
	prev, next *waitEntry[C]
}

// Retry is an attempt to serve a waiter from the queue. It has not been staged yet.
type Retry[C any] struct {
	Waiter         *Waiter[C]
	Queue          Key
	MayFindNothing bool
}

// Any reports whether a client waits.
func (set *Set[C]) Any() bool { return set.registeredCount.Load() > 0 }

// Register adds a client whose command found nothing to its queues. If the client is already
// registered, Register ends its latest retry, and the client keeps waiting. Apply calls Register at
// the command's position in the log. Reads that find nothing call it with the store's read lock
// held.
func (set *Set[C]) Register(b *Waiter[C]) {
	set.mu.Lock()
	defer set.mu.Unlock()
	if b.unregistered {
		return
	}
	if b.inWaitQueues {
		set.endRetry(b)
		// There may be elements that are too few for this client, but not for others. Or a value of
		// another type has replaced a consumer's stream, which is an error for it.
		if b.ElementsMin > 1 || b.KeyType == mvcc.Stream && !b.ReadOnly {
			for i := range b.queueEntries {
				set.touch(b.queueEntries[i].queue)
			}
		}
		return
	}
	if set.queues == nil {
		set.queues = map[Key]*waitQueue[C]{}
		set.queueCountByDB = map[uint32]int{}
		set.streamQueues = map[Key][]Key{}
	}
	set.lastWaiterSeq = max(set.lastWaiterSeq+1, uint64(time.Now().UnixNano()), b.SeqOnOtherNode)
	b.arrivalSeq = cmp.Or(b.SeqOnOtherNode, set.lastWaiterSeq)
	b.inWaitQueues = true
	b.retryInFlight = false
	b.queueEntries = make([]waitEntry[C], 0, len(b.Keys))
	for _, key := range b.Keys {
		set.enqueue(b, b.QueueOf(key))
	}
	set.registeredCount.Add(1)
}

func (set *Set[C]) enqueue(b *Waiter[C], id Key) {
	l := set.queues[id]
	if l == nil {
		l = &waitQueue[C]{id: id, orderID: waitorder.IDOf(id.DB, byte(id.KeyType), id.Name, id.ConsumerGroup)}
		set.queues[id] = l
		set.queueCountByDB[id.DB]++
		if id.KeyType == mvcc.Stream {
			set.streamQueues[id.streamKey()] = append(set.streamQueues[id.streamKey()], id)
		}
	}
	prev := l.last
	for prev != nil && prev.waiter.arrivalSeq > b.arrivalSeq { // b has waited on another node before
		prev = prev.prev
	}
	if prev != nil && prev.waiter == b {
		return // the command names the key twice
	}
	set.order.markChanged(l)
	b.queueEntries = append(b.queueEntries, waitEntry[C]{waiter: b, queue: l, prev: prev})
	p := &b.queueEntries[len(b.queueEntries)-1]
	if prev != nil {
		p.next, prev.next = prev.next, p
	} else {
		p.next, l.first = l.first, p
	}
	if p.next != nil {
		p.next.prev = p
	} else {
		l.last = p
	}
	if l.firstIdle == nil || b.arrivalSeq < l.firstIdle.waiter.arrivalSeq {
		l.firstIdle = p
	}
}

// Unregister removes a client from its queues. recheck is true if the client had a retry in flight
// for the queue retried, and that queue has other clients to retry. The caller must then check that
// queue, as for Options.Check.
func (set *Set[C]) Unregister(b *Waiter[C]) (retried Key, recheck bool) {
	set.mu.Lock()
	defer set.mu.Unlock()
	b.unregistered = true
	if !b.inWaitQueues {
		return Key{}, false
	}
	retried, recheck = b.retryQueue, b.retryInFlight
	if b.isReported && b.retryInFlight { // other members would leave the next element to it too
		trySend(set.order.urgent)
	}
	set.endRetry(b)
	b.inWaitQueues = false
	set.registeredCount.Add(-1)
	for i := range b.queueEntries {
		set.dequeue(&b.queueEntries[i])
	}
	b.queueEntries = nil
	if invariants.Enabled && !set.Any() && len(set.queues)+len(set.queueCountByDB) > 0 {
		panic(fmt.Sprintf("waitqueue: nobody waits in %d queues of %d databases", len(set.queues), len(set.queueCountByDB)))
	}
	l := set.queues[retried]
	return retried, recheck && l != nil && l.firstIdle != nil
}

func (set *Set[C]) dequeue(p *waitEntry[C]) {
	l := p.queue
	set.order.markChanged(l)
	if l.firstIdle == p {
		l.firstIdle = p.next
	}
	if p.prev != nil {
		p.prev.next = p.next
	} else {
		l.first = p.next
	}
	if p.next != nil {
		p.next.prev = p.prev
	} else {
		l.last = p.prev
	}
	if l.first != nil {
		return
	}
	delete(set.queues, l.id)
	set.order.endYield(l)
	if l.id.KeyType == mvcc.Stream {
		set.removeStreamQueue(l.id)
	}
	set.queueCountByDB[l.id.DB]--
	if set.queueCountByDB[l.id.DB] == 0 {
		delete(set.queueCountByDB, l.id.DB)
	}
}

func (set *Set[C]) removeStreamQueue(id Key) {
	list := set.streamQueues[id.streamKey()]
	if list = slices.DeleteFunc(list, func(o Key) bool { return o == id }); len(list) == 0 {
		delete(set.streamQueues, id.streamKey())
	} else {
		set.streamQueues[id.streamKey()] = list
	}
}

// beginRetry marks a client as having a retry in flight for a queue. uncertain means that the retry
// may find nothing. The caller holds set.mu.
func (set *Set[C]) beginRetry(b *Waiter[C], l *waitQueue[C], uncertain bool) Retry[C] {
	b.retryInFlight = true
	b.retryQueue = l.id
	b.retryMayFindNothing = uncertain
	l.retriesInFlight++
	set.order.endYield(l)
	l.hasLargeRetry = b.MayBeLarge && b.KeyType != mvcc.Stream // the order of a group's consumers is not worth waiting for
	if uncertain {
		for i := range b.queueEntries {
			b.queueEntries[i].queue.uncertainRetries++
		}
	}
	return Retry[C]{b, l.id, uncertain}
}

// endRetry marks a client as having no retry in flight, so that it can be retried again. The caller
// holds set.mu.
func (set *Set[C]) endRetry(b *Waiter[C]) {
	if !b.retryInFlight {
		return
	}
	b.retryInFlight = false
	for i := range b.queueEntries {
		p := &b.queueEntries[i]
		if p.queue.id == b.retryQueue {
			p.queue.retriesInFlight--
			p.queue.hasLargeRetry = p.queue.hasLargeRetry && !b.MayBeLarge
		}
		if b.retryMayFindNothing {
			p.queue.uncertainRetries--
		}
		if p.queue.firstIdle == nil || b.arrivalSeq < p.queue.firstIdle.waiter.arrivalSeq {
			p.queue.firstIdle = p
		}
	}
}

// next returns the first client in the queue that can be retried now, or nil.
func (q *waitQueue[C]) next() *Waiter[C] {
	for q.firstIdle != nil && (q.firstIdle.waiter.retryInFlight || q.firstIdle.waiter.canceling) {
		q.firstIdle = q.firstIdle.next
	}
	if q.firstIdle == nil {
		return nil
	}
	return q.firstIdle.waiter
}

// nextFor returns the first client in the queue that can be retried now and needs no more than n
// elements, or nil.
func (q *waitQueue[C]) nextFor(n int) *Waiter[C] {
	b := q.next()
	if b == nil || b.ElementsMin <= n {
		return b
	}
	for p := q.firstIdle.next; p != nil; p = p.next {
		if b := p.waiter; b.ElementsMin <= n && !b.retryInFlight && !b.canceling {
			return b
		}
	}
	return nil
}

// TryCancel unregisters a client, and reports whether it could. It cannot while a retry is in
// flight. In that case it only prevents further retries, and the caller must call it again if the
// current retry finds nothing.
func (set *Set[C]) TryCancel(b *Waiter[C]) bool {
	set.mu.Lock()
	b.canceling = true
	retrying := b.retryInFlight
	set.mu.Unlock()
	if retrying {
		return false
	}
	set.Unregister(b)
	return true
}

// RetriesAfterWrite appends the retries to stage directly after a write. The write adds at most
// maxAdded elements for the queue id, and at least minAdded unless it fails. Nothing is appended
// while a client in the queue has a retry in flight that may find nothing: that client comes first,
// and may need the new elements.
func (set *Set[C]) RetriesAfterWrite(dst []Retry[C], id Key, maxAdded, minAdded int) []Retry[C] {
	set.mu.Lock()
	defer set.mu.Unlock()
	l := set.queues[id]
	if l == nil || l.uncertainRetries > 0 {
		return dst
	}
	for len(dst) < retriesPerWriteMax && maxAdded > 0 && !l.hasLargeRetry {
		b := l.next()
		if b == nil || set.order.ahead(l, b) >= maxAdded {
			break
		}
		dst = append(dst, set.beginRetry(b, l, minAdded < b.ElementsMin))
		maxAdded -= b.ElementsMax
		minAdded -= b.ElementsMax
	}
	return dst
}

// RetriesFor appends retries for a queue that has n elements now. Each retry in flight counts for
// one element; the remaining elements go to clients without a retry in flight, here and at other
// members.
func (set *Set[C]) RetriesFor(dst []Retry[C], id Key, n int) []Retry[C] {
	set.mu.Lock()
	defer set.mu.Unlock()
	l := set.queues[id]
	if l == nil {
		return dst
	}
	taken := max(0, l.addedElements-n) // already, by retries in the batch of the write
	l.addedElements = 0
	defer func() { set.order.assign(l, n+taken) }()
	for n -= l.retriesInFlight; n > 0 && !l.hasLargeRetry; {
		b := l.nextFor(n)
		if b == nil {
			break
		}
		if set.order.ahead(l, b) >= n {
			set.order.yield(l)
			return dst
		}
		dst = append(dst, set.beginRetry(b, l, true))
		n -= b.ElementsMax
	}
	set.order.endYield(l)
	return dst
}

// KeyCounts returns for how many keys clients wait, and for how many of those as consumers of a
// group.
func (set *Set[C]) KeyCounts() (all, withGroups int) {
	set.mu.Lock()
	defer set.mu.Unlock()
	all = len(set.queues)
	for _, ids := range set.streamQueues {
		if all -= len(ids) - 1; slices.ContainsFunc(ids, func(id Key) bool { return !id.ReadOnly }) {
			withGroups++
		}
	}
	return all, withGroups
}

// TakeRetry returns a retry of a waiting client, for the caller to stage. ok is false if the
// client's command is already in the log, or the client is no longer waiting.
func (set *Set[C]) TakeRetry(b *Waiter[C]) (t Retry[C], ok bool) {
	set.mu.Lock()
	defer set.mu.Unlock()
	if b.unregistered || !b.inWaitQueues || b.retryInFlight || b.canceling || len(b.queueEntries) == 0 {
		return t, false
	}
	return set.beginRetry(b, b.queueEntries[0].queue, true), true
}

// IsUnregistered reports whether a client is no longer waiting.
func (set *Set[C]) IsUnregistered(b *Waiter[C]) bool {
	set.mu.Lock()
	defer set.mu.Unlock()
	return b.unregistered
}

// Status returns the position of a client among all that wait, and whether it waits without a
// retry in flight.
func (set *Set[C]) Status(b *Waiter[C]) (arrivalSeq uint64, isIdle bool) {
	set.mu.Lock()
	defer set.mu.Unlock()
	return b.arrivalSeq, b.inWaitQueues && !b.retryInFlight
}

// Clients returns the clients in a queue, in its order.
func (set *Set[C]) Clients(id Key) (list []C) {
	set.mu.Lock()
	defer set.mu.Unlock()
	if l := set.queues[id]; l != nil {
		for p := l.first; p != nil; p = p.next {
			list = append(list, p.waiter.Client)
		}
	}
	return list
}

// GroupQueues returns the queues of a stream's consumer groups.
func (set *Set[C]) GroupQueues(id Key) (list []Key) {
	set.mu.Lock()
	defer set.mu.Unlock()
	for _, l := range set.streamQueues[id] {
		if !l.ReadOnly {
			list = append(list, l)
		}
	}
	return list
}

// ReadOnlyQueues returns the queues whose clients consume nothing.
func (set *Set[C]) ReadOnlyQueues() (list []Key) {
	set.mu.Lock()
	defer set.mu.Unlock()
	for id := range set.queues {
		if id.ReadOnly {
			list = append(list, id)
		}
	}
	return list
}
