package waitorder

import (
	"cmp"
	"slices"
	"time"
)

// A client that waits for several queues is served by only one. If every queue left its element to
// the oldest client, they would be handed out one after the other. So a client to which one queue
// has left an element does not count in the others. The members see the elements in the same order,
// and so mostly choose alike:
//
//	a, b and c wait for x, y and z, at three members; one entry adds an element to each queue
//	member of a   x: retries a
//	member of b   x: assigns a   y: retries b
//	member of c   x: assigns a   y: assigns b   z: retries c

// assignmentNanos is how long an assignment lasts, unless the member's next report ends it.
const assignmentNanos = int64(100 * time.Millisecond)

// clientID is the same for all tickets that a client has in one report.
type clientID struct {
	member       uint64
	arrivalNanos int64
}

type assignment struct {
	queue      QueueID
	untilNanos int64
}

// candidate is a client that may take elements of a queue.
type candidate struct {
	clientID
	elements   int
	isAssigned bool // to that queue
}

// Assign records that some elements of a queue go to the oldest of the clients that Ahead counts.
func (t *Table) Assign(id QueueID, elements int, arrivalNanos, nowNanos int64) {
	var free []candidate
	t.visitAhead(id, arrivalNanos, nowNanos, func(c candidate) {
		if c.isAssigned {
			elements -= c.elements
		} else if elements > 0 {
			free = append(free, c)
		}
	})
	slices.SortFunc(free, func(a, b candidate) int { return cmp.Compare(a.arrivalNanos, b.arrivalNanos) })
	if t.assignments == nil {
		t.assignments = map[clientID]assignment{}
	}
	for ; elements > 0 && len(free) > 0; free = free[1:] {
		t.assignments[free[0].clientID] = assignment{id, nowNanos + assignmentNanos}
		elements -= free[0].elements
	}
}
