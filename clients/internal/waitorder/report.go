package waitorder

import (
	"encoding/binary"
	"maps"
	"slices"
	"time"
)

// An encoded report is a sequence of queues, whose numbers are all varints:
//
//	id, count, and for each ticket its age in microseconds and its elements
//
// A report ages on its way, so the receiver takes these clients for a little younger than they are.
// In a close call, both members therefore try to take the element, rather than neither.

const ageMicrosMax = 1 << 50

// Append appends the encoded report.
func (r Report) Append(dst []byte, nowNanos int64) []byte {
	for _, id := range slices.Sorted(maps.Keys(r)) {
		dst = binary.AppendUvarint(binary.AppendUvarint(dst, uint64(id)), uint64(len(r[id])))
		for _, t := range r[id] {
			dst = binary.AppendUvarint(dst, uint64(time.Duration(max(0, nowNanos-t.ArrivalNanos)).Microseconds()))
			dst = binary.AppendUvarint(dst, uint64(min(t.Elements, elementsMax)))
		}
	}
	return dst
}

// Parse decodes a report. ok is false if it is malformed.
func Parse(b []byte, nowNanos int64) (r Report, ok bool) {
	r, ok = Report{}, true
	next := func(limit uint64) uint64 {
		v, n := binary.Uvarint(b)
		if n <= 0 || v > limit {
			b, ok = nil, false
			return 0
		}
		b = b[n:]
		return v
	}
	for len(b) > 0 {
		id := QueueID(next(1<<64 - 1))
		r[id] = make([]Ticket, next(TicketsMax))
		for i := range r[id] {
			age := time.Duration(next(ageMicrosMax)) * time.Microsecond
			r[id][i] = Ticket{ArrivalNanos: nowNanos - int64(age), Elements: int(next(elementsMax))}
		}
	}
	return r, ok
}
