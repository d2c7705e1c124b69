// Package waitorder lets the members of a group serve their blocked clients in about the order of
// arrival. Each member reports the first clients of its wait queues to the others, outside the log.
// The reports are hints: one that is late, lost or wrong changes which client gets an element, and
// when, but the log alone decides that only one does.
//
// Times are nanoseconds on the clock of the member that holds them. A report has ages instead, so
// the members' clocks need not agree.
//
// # Goroutines
//
// Sender.Send starts one per member, which exits when it has nothing left to send.
package waitorder

import (
	"encoding/binary"
	"hash/fnv"
	"maps"
	"time"
)

const (
	// TicketsMax is how many clients of one queue a member reports. If a queue has more elements
	// than that, the members compete for the rest.
	TicketsMax = 32

	// RefreshInterval is how often a member repeats its reports. They expire after three intervals.
	RefreshInterval = time.Second

	// OrderedPerSecond is how many elements of a queue follow the order in each second. One that
	// goes to another member than the producer's takes a second log entry, which would slow a busy
	// queue.
	OrderedPerSecond = 128

	// busyPerSecond is the rate above which none do. Even a few would make the members compete for
	// the elements that follow, for as long as these keep coming.
	busyPerSecond = 4 * OrderedPerSecond

	expiryNanos = int64(3 * RefreshInterval)
	ignoreNanos = int64(RefreshInterval) // see Table.Ignore
	elementsMax = 1 << 20                // more count as this many
)

// QueueID is a hash of what the clients of a queue wait for. A collision only delays an element.
type QueueID uint64

// IDOf returns the ID of the queue for a key, its type, and its consumer group if it is a stream.
func IDOf(db uint32, keyType byte, key, group string) QueueID {
	h := fnv.New64a()
	h.Write(binary.BigEndian.AppendUint64([]byte{keyType}, uint64(db)<<32|uint64(len(key))))
	h.Write([]byte(key + group))
	return QueueID(h.Sum64())
}

// Ticket stands for a waiting client.
type Ticket struct {
	ArrivalNanos int64
	Elements     int // the most that it takes
}

// Report has the tickets of some queues, in the order of arrival. A queue without tickets is empty.
type Report map[QueueID][]Ticket

// Table has what the other members have reported. The zero value is empty. It has no lock.
type Table struct {
	queues      map[QueueID]*queue
	assignments map[clientID]assignment
}

type queue struct {
	byMember          map[uint64]reported
	ignoredUntilNanos int64
	secondEndNanos    int64 // the end of the second in which elements are being counted
	addedElements     int
}

type reported struct {
	tickets []Ticket
	atNanos int64
}

// Update replaces a member's tickets for the queues that the report names.
func (t *Table) Update(member uint64, r Report, nowNanos int64) {
	if t.queues == nil {
		t.queues = map[QueueID]*queue{}
	}
	for id, tickets := range r {
		if t.queues[id] == nil {
			t.queues[id] = &queue{byMember: map[uint64]reported{}}
		}
		t.queues[id].byMember[member] = reported{tickets, nowNanos}
	}
}

// Ahead returns how many elements the clients of other members may take before a client that
// arrived at arrivalNanos. It leaves out those that are assigned to other queues.
func (t *Table) Ahead(id QueueID, arrivalNanos, nowNanos int64) (elements int) {
	t.visitAhead(id, arrivalNanos, nowNanos, func(c candidate) { elements += c.elements })
	return elements
}

func (t *Table) visitAhead(id QueueID, arrivalNanos, nowNanos int64, visit func(candidate)) {
	q := t.queues[id]
	if q == nil || nowNanos < q.ignoredUntilNanos {
		return
	}
	for member, r := range q.byMember {
		for _, ticket := range r.tickets {
			if ticket.ArrivalNanos >= arrivalNanos || r.hasExpired(nowNanos) {
				break
			}
			client := clientID{member, ticket.ArrivalNanos}
			a := t.assignments[client]
			if isAssigned := nowNanos < a.untilNanos; !isAssigned || a.queue == id {
				visit(candidate{client, ticket.Elements, isAssigned})
			}
		}
	}
}

// Ignore disregards the tickets of a queue for a while, also those that are reported meanwhile. It
// is for a queue whose elements the other members have not taken in time.
func (t *Table) Ignore(id QueueID, nowNanos int64) {
	if q := t.queues[id]; q != nil {
		q.ignoredUntilNanos = nowNanos + ignoreNanos
	}
}

// CountElement records that an element was added to a queue. After OrderedPerSecond of them, the
// tickets are ignored for the rest of the second, and after busyPerSecond for the next one too.
func (t *Table) CountElement(id QueueID, nowNanos int64) {
	q := t.queues[id]
	if q == nil {
		return
	}
	if nowNanos >= q.secondEndNanos {
		q.secondEndNanos, q.addedElements = nowNanos+int64(time.Second), 0
	}
	switch q.addedElements++; {
	case q.addedElements > busyPerSecond:
		q.ignoredUntilNanos = q.secondEndNanos + int64(time.Second)
	case q.addedElements > OrderedPerSecond:
		q.ignoredUntilNanos = max(q.ignoredUntilNanos, q.secondEndNanos)
	}
}

// Forget removes all tickets of a member.
func (t *Table) Forget(member uint64) {
	for _, q := range t.queues {
		delete(q.byMember, member)
	}
}

// Prune frees the memory of empty and expired reports, and returns how many queues remain.
func (t *Table) Prune(nowNanos int64) int {
	maps.DeleteFunc(t.assignments, func(_ clientID, a assignment) bool { return nowNanos >= a.untilNanos })
	for id, q := range t.queues {
		maps.DeleteFunc(q.byMember, func(_ uint64, r reported) bool { return len(r.tickets) == 0 || r.hasExpired(nowNanos) })
		if len(q.byMember) == 0 {
			delete(t.queues, id)
		}
	}
	return len(t.queues)
}

func (r reported) hasExpired(nowNanos int64) bool { return nowNanos-r.atNanos > expiryNanos }
