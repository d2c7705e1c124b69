package clients

import (
	"cmp"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redoubt-db/redoubt/clients/internal/waitorder"
	"github.com/redoubt-db/redoubt/mvcc"
)

// A blocking command such as BLPOP that finds nothing changes nothing, and its client waits on this
// node. It is registered with the store's lock held, by a read (blocking_peek.go) or by apply, so
// it misses no later write. The server retries the command for the one key that was written:
//
//   - in the same batch, directly after a write of this node to that key, so that no other client
//     takes the new elements in between: see stageRetriesAfter;
//   - after a batch of any node was applied, if the key has more elements than the retries in
//     flight can take: see retriesFor.
//
// Retrying all clients of a key after each write would be simpler, but wrong. A client may have
// only one retry in flight, because a second one might take an element for a client that has
// already been served. And while a client's retry is failing, a new element would go to a client
// that started waiting later. So the clients in a queue are retried in the order in which they
// started waiting, and only as many as the elements can serve. Older clients at other members
// count too: see blocking_order.go.
//
// Retrying too rarely would also be wrong: a client would wait although there is an element for it.
// So if a client stops waiting during its retry, or because the retry failed, the server checks the
// key again and retries the next client.

// blockedClients holds the clients of this node that wait in blocking commands.
type blockedClients struct {
	registeredCount atomic.Int64 // number of clients in queues; while it is 0, writes skip the lookup
	blockedCount    atomic.Int64 // clients whose command has found nothing yet: blocked_clients of INFO
	timedCount      atomic.Int64 // those of them that have a timeout

	mu                  sync.Mutex // innermost; may be locked while the store's lock is held
	lastWaiterSeq       uint64     // highest waiter.arrivalSeq; tracks the wall clock, so that it is comparable across nodes
	queues              map[waitQueueKey]*waitQueue
	queueCountByDB      map[uint32]int                  // number of queues in each database
	streamQueues        map[waitQueueKey][]waitQueueKey // queues of each stream, by waitQueueKey.streamKey
	touchedQueues       []*waitQueue                    // queues whose keys were written since the last checkTouched
	swappedOrFlushedDBs []uint32                        // databases that were swapped or flushed since the last checkTouched
	retryLoop           *loop                           // stages all retries that checkQueues finds, so that they have a single order
	order               *waitOrder
}

// waitQueue holds the clients that wait for elements of one type at one key of a database. They are
// linked in the order in which they started waiting.
type waitQueue struct {
	id               waitQueueKey
	orderID          waitorder.QueueID
	first, last      *waitEntry
	firstIdle        *waitEntry // no earlier client can be retried now; nil if none can
	retriesInFlight  int        // number of retries in flight for this queue
	uncertainRetries int        // clients in this queue whose retry in flight, for any queue, may find nothing
	addedElements    int        // by the writes that retriesFor has not seen yet
	hasLargeRetry    bool       // a retry in flight may become a job, which later retries would overtake
	keyWasWritten    bool       // is in [blockedClients.touchedQueues]
}

type waitQueueKey struct {
	key     string
	db      uint32
	keyType mvcc.Type

	// A stream has one queue per consumer group, and one for clients that read without a group and
	// consume nothing.
	consumerGroup string
	readOnly      bool
}

// streamKey returns id without group and readOnly. The result is the same for all queues of a
// stream.
func (id waitQueueKey) streamKey() waitQueueKey {
	return waitQueueKey{key: id.key, db: id.db, keyType: id.keyType}
}

// waitEntry is one client's entry in a queue. A client that waits for several keys has an entry in
// the queue of each.
type waitEntry struct {
	waiter     *waiter
	queue      *waitQueue
	prev, next *waitEntry
}

// waiterRetry is an attempt to serve a waiter from the queue queueID. It has not been staged yet.
type waiterRetry struct {
	waiter  *waiter
	queueID waitQueueKey
}

func (bc *blockedClients) any() bool { return bc.registeredCount.Load() > 0 }

// register adds a client whose command found nothing to its queues. If the client is already
// registered, register ends its latest retry, and the client keeps waiting. Apply calls register at
// the command's position in the log. Reads that find nothing call it with the store's read lock
// held.
func (bc *blockedClients) register(b *waiter) {
	bc.mu.Lock()
	defer bc.mu.Unlock()
	if b.unregistered {
		return
	}
	if b.inWaitQueues {
		bc.endRetry(b)
		// There may be elements that are too few for this client, but not for others. Or a value of
		// another type has replaced a consumer's stream, which is an error for it.
		if b.elementsMin > 1 || b.keyType == mvcc.Stream && !b.readOnly {
			for i := range b.queueEntries {
				bc.touch(b.queueEntries[i].queue)
			}
		}
		return
	}
	if bc.queues == nil {
		bc.queues = map[waitQueueKey]*waitQueue{}
		bc.queueCountByDB = map[uint32]int{}
		bc.streamQueues = map[waitQueueKey][]waitQueueKey{}
	}
	if bc.retryLoop == nil {
		bc.retryLoop = b.session.loop
	}
	bc.lastWaiterSeq = max(bc.lastWaiterSeq+1, uint64(time.Now().UnixNano()), b.seqOnOtherNode)
	b.arrivalSeq = cmp.Or(b.seqOnOtherNode, bc.lastWaiterSeq)
	b.inWaitQueues = true
	b.retryInFlight = false
	b.queueEntries = make([]waitEntry, 0, len(b.keys))
	for _, key := range b.keys {
		bc.enqueue(b, b.queueOf(key))
	}
	bc.registeredCount.Add(1)
}

func (bc *blockedClients) enqueue(b *waiter, id waitQueueKey) {
	l := bc.queues[id]
	if l == nil {
		l = &waitQueue{id: id, orderID: waitorder.IDOf(id.db, byte(id.keyType), id.key, id.consumerGroup)}
		bc.queues[id] = l
		bc.queueCountByDB[id.db]++
		if id.keyType == mvcc.Stream {
			bc.streamQueues[id.streamKey()] = append(bc.streamQueues[id.streamKey()], id)
		}
	}
	prev := l.last
	for prev != nil && prev.waiter.arrivalSeq > b.arrivalSeq { // b has waited on another node before
		prev = prev.prev
	}
	if prev != nil && prev.waiter == b {
		return // the command names the key twice
	}
	bc.order.markChanged(l)
	b.queueEntries = append(b.queueEntries, waitEntry{waiter: b, queue: l, prev: prev})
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

// unregister removes a client from its queues. recheck is true if the client had a retry in flight
// for the queue retried, and that queue has other clients to retry. The caller must then call
// Service.checkQueues for it.
func (bc *blockedClients) unregister(b *waiter) (retried waitQueueKey, recheck bool) {
	bc.mu.Lock()
	defer bc.mu.Unlock()
	b.unregistered = true
	if !b.inWaitQueues {
		return waitQueueKey{}, false
	}
	retried, recheck = b.retryQueue, b.retryInFlight
	if b.isReported && b.retryInFlight { // other members would leave the next element to it too
		trySend(bc.order.urgent)
	}
	bc.endRetry(b)
	b.inWaitQueues = false
	bc.registeredCount.Add(-1)
	for i := range b.queueEntries {
		bc.dequeue(&b.queueEntries[i])
	}
	b.queueEntries = nil
	l := bc.queues[retried]
	return retried, recheck && l != nil && l.firstIdle != nil
}

func (bc *blockedClients) dequeue(p *waitEntry) {
	l := p.queue
	bc.order.markChanged(l)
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
	delete(bc.queues, l.id)
	bc.order.endYield(l)
	if l.id.keyType == mvcc.Stream {
		bc.removeStreamQueue(l.id)
	}
	bc.queueCountByDB[l.id.db]--
	if bc.queueCountByDB[l.id.db] == 0 {
		delete(bc.queueCountByDB, l.id.db)
	}
}

func (bc *blockedClients) removeStreamQueue(id waitQueueKey) {
	list := bc.streamQueues[id.streamKey()]
	if list = slices.DeleteFunc(list, func(o waitQueueKey) bool { return o == id }); len(list) == 0 {
		delete(bc.streamQueues, id.streamKey())
	} else {
		bc.streamQueues[id.streamKey()] = list
	}
}

// beginRetry marks a client as having a retry in flight for a queue. uncertain means that the retry
// may find nothing. The caller holds bc.mu.
func (bc *blockedClients) beginRetry(b *waiter, l *waitQueue, uncertain bool) waiterRetry {
	b.retryInFlight = true
	b.retryQueue = l.id
	b.retryMayFindNothing = uncertain
	l.retriesInFlight++
	bc.order.endYield(l)
	l.hasLargeRetry = b.mayBeLarge && b.keyType != mvcc.Stream // the order of a group's consumers is not worth waiting for
	if uncertain {
		for i := range b.queueEntries {
			b.queueEntries[i].queue.uncertainRetries++
		}
	}
	return waiterRetry{b, l.id}
}

// endRetry marks a client as having no retry in flight, so that it can be retried again. The caller
// holds bc.mu.
func (bc *blockedClients) endRetry(b *waiter) {
	if !b.retryInFlight {
		return
	}
	b.retryInFlight = false
	for i := range b.queueEntries {
		p := &b.queueEntries[i]
		if p.queue.id == b.retryQueue {
			p.queue.retriesInFlight--
			p.queue.hasLargeRetry = p.queue.hasLargeRetry && !b.mayBeLarge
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
func (q *waitQueue) next() *waiter {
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
func (q *waitQueue) nextFor(n int) *waiter {
	b := q.next()
	if b == nil || b.elementsMin <= n {
		return b
	}
	for p := q.firstIdle.next; p != nil; p = p.next {
		if b := p.waiter; b.elementsMin <= n && !b.retryInFlight && !b.canceling {
			return b
		}
	}
	return nil
}

// tryCancel unregisters a client, and reports whether it could. It cannot while a retry is in
// flight. In that case it only prevents further retries, and the caller must call it again if the
// current retry finds nothing.
func (bc *blockedClients) tryCancel(b *waiter) bool {
	bc.mu.Lock()
	b.canceling = true
	retrying := b.retryInFlight
	bc.mu.Unlock()
	if retrying {
		return false
	}
	bc.unregister(b)
	return true
}

// retriesAfterWrite appends the retries to stage directly after a write. The write adds at most
// maxAdded elements for the queue id, and at least minAdded unless it fails. Nothing is appended
// while a client in the queue has a retry in flight that may find nothing: that client comes first,
// and may need the new elements.
func (bc *blockedClients) retriesAfterWrite(dst []waiterRetry, id waitQueueKey, maxAdded, minAdded int) []waiterRetry {
	bc.mu.Lock()
	defer bc.mu.Unlock()
	l := bc.queues[id]
	if l == nil || l.uncertainRetries > 0 {
		return dst
	}
	for len(dst) < retriesPerWriteMax && maxAdded > 0 && !l.hasLargeRetry {
		b := l.next()
		if b == nil || bc.order.ahead(l, b) >= maxAdded {
			break
		}
		dst = append(dst, bc.beginRetry(b, l, minAdded < b.elementsMin))
		maxAdded -= b.elementsMax
		minAdded -= b.elementsMax
	}
	return dst
}

// touch marks a queue for the next checkTouched. l may be nil. A queue in which no client can be
// retried now is skipped: either a retry in flight finds the new elements, or the queue is checked
// when that retry ends.
func (bc *blockedClients) touch(l *waitQueue) {
	if l != nil && !l.keyWasWritten && l.next() != nil {
		l.keyWasWritten = true
		bc.touchedQueues = append(bc.touchedQueues, l)
	}
}

// checkTouched retries the clients whose keys may have received elements from the batch that was
// just applied. After a snapshot was loaded, all is true, and it checks every queue. The apply
// goroutine calls it with no lock held.
func (svc *Service) checkTouched(all bool) {
	w := &svc.blockedClients
	svc.changeFeed.NotifyApplied()
	if !w.any() {
		return
	}
	w.mu.Lock()
	queues := w.touchedQueues
	for _, l := range queues {
		l.keyWasWritten = false
	}
	if all || len(w.swappedOrFlushedDBs) > 0 {
		queues = append(queues, w.queuesOf(w.swappedOrFlushedDBs, all)...)
	}
	w.touchedQueues, w.swappedOrFlushedDBs = nil, w.swappedOrFlushedDBs[:0]
	w.mu.Unlock()
	svc.checkQueues(idsOf(queues))
}

func idsOf(queues []*waitQueue) []waitQueueKey {
	ids := make([]waitQueueKey, len(queues))
	for i, l := range queues {
		ids[i] = l.id
	}
	return ids
}

// queuesOf returns the queues of some databases, or of all. The caller holds bc.mu.
func (bc *blockedClients) queuesOf(dbs []uint32, all bool) (queues []*waitQueue) {
	for id, l := range bc.queues {
		if all || slices.Contains(dbs, id.db) {
			queues = append(queues, l)
		}
	}
	return sortedByArrival(queues)
}

// sortedByArrival puts the queue first whose first client has waited longest.
func sortedByArrival(queues []*waitQueue) []*waitQueue {
	slices.SortFunc(queues, func(a, b *waitQueue) int {
		return cmp.Or(cmp.Compare(a.first.waiter.arrivalSeq, b.first.waiter.arrivalSeq), cmp.Compare(a.id.key, b.id.key))
	})
	return queues
}

// checkQueues counts the elements that are available for some queues, and retries as many clients
// as these can serve. Clients that only read are woken instead. Any goroutine may call it, with no
// lock held.
func (svc *Service) checkQueues(ids []waitQueueKey) {
	if len(ids) == 0 {
		return
	}
	var retries []waiterRetry
	if svc.machine.RLock() {
		for _, id := range ids {
			if id.readOnly {
				svc.blockedClients.wake(id)
				continue
			}
			view := svc.machine.View(id.db, svc.machine.LogTime(), true)
			if id.keyType == mvcc.Stream {
				n, err := view.GroupReady([]byte(id.key), []byte(id.consumerGroup))
				if err != nil {
					svc.blockedClients.failQueue(id, err)
				}
				retries = svc.blockedClients.retriesFor(retries, id, n)
				continue
			}
			retries = svc.blockedClients.retriesFor(retries, id, view.Ready([]byte(id.key), id.keyType))
		}
	}
	svc.machine.RUnlock()
	if len(retries) > 0 {
		retryLoop := svc.blockedClients.retryLoop // needs no lock: set when the first client registered, and never changed
		retryLoop.post(func() { retryLoop.stageRetries(retries) })
	}
}

// retriesFor appends retries for a queue that has n elements now. Each retry in flight counts for
// one element; the remaining elements go to clients without a retry in flight, here and at other
// members.
func (bc *blockedClients) retriesFor(dst []waiterRetry, id waitQueueKey, n int) []waiterRetry {
	bc.mu.Lock()
	defer bc.mu.Unlock()
	l := bc.queues[id]
	if l == nil {
		return dst
	}
	taken := max(0, l.addedElements-n) // already, by retries in the batch of the write
	l.addedElements = 0
	defer func() { bc.order.assign(l, n+taken) }()
	for n -= l.retriesInFlight; n > 0 && !l.hasLargeRetry; {
		b := l.nextFor(n)
		if b == nil {
			break
		}
		if bc.order.ahead(l, b) >= n {
			bc.order.yield(l)
			return dst
		}
		dst = append(dst, bc.beginRetry(b, l, true))
		n -= b.elementsMax
	}
	bc.order.endYield(l)
	return dst
}

// keyCounts returns for how many keys clients wait, and for how many of those as consumers of a
// group.
func (bc *blockedClients) keyCounts() (all, withGroups int) {
	bc.mu.Lock()
	defer bc.mu.Unlock()
	all = len(bc.queues)
	for _, ids := range bc.streamQueues {
		if all -= len(ids) - 1; slices.ContainsFunc(ids, func(id waitQueueKey) bool { return !id.readOnly }) {
			withGroups++
		}
	}
	return all, withGroups
}
