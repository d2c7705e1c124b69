package keyspace

import (
	"encoding/binary"

	"github.com/redoubt-db/redoubt/mvcc"
)

// The pending entries of a group, delivered and not acknowledged, are stored in runs. A run has ids, in order, that one consumer holds and
// that were delivered at the same time and equally often. Its name is its first id, or one before that. Runs of a group never overlap, so an
// id is found with one search.
//
//	XREADGROUP ... COUNT 3      1-0: [1-0 2-0 3-0] of a
//	XACK 1-0                    1-0: [2-0 3-0] of a
//	XCLAIM ... b 0 2-0          1-0: [2-0] of b     3-0: [3-0] of a
const runMax = 32 // ids; twice as many would save little, and make XACK slower

// Steps of a request's budget for a run that is searched and decoded, and for one that is written.
const (
	stepsOfRunRead    = 200 // and stepsOfWalk for each id
	stepsOfRunWritten = 400
)

// StreamPending is an entry that a consumer has not acknowledged.
type StreamPending struct {
	ID         StreamID
	Consumer   []byte
	Delivered  int64 // in milliseconds of log time
	Deliveries uint64
}

// like reports whether two pending entries may share a run.
func (p *StreamPending) like(o *StreamPending) bool {
	return p.Delivered == o.Delivered && p.Deliveries == o.Deliveries && string(p.Consumer) == string(o.Consumer)
}

// appendRunName appends the name of a run to that of the group.
func appendRunName(dst []byte, id StreamID) []byte {
	return appendSeq(binary.BigEndian.AppendUint64(dst, id.Millis), id.Seq)
}

func runID(name []byte) StreamID {
	return StreamID{binary.BigEndian.Uint64(name), readSeq(name[8:])}
}

// appendPendingRun appends the value of a run: consumer, time, deliveries, and each id as the distance from the one before.
func appendPendingRun(dst []byte, from StreamID, list []StreamPending) []byte {
	dst = appendSized(dst, list[0].Consumer)
	dst = binary.AppendVarint(dst, list[0].Delivered)
	dst = binary.AppendUvarint(dst, list[0].Deliveries)
	for i := range list {
		id := list[i].ID
		dst = binary.AppendUvarint(dst, id.Millis-from.Millis)
		if id.Millis == from.Millis {
			dst = binary.AppendUvarint(dst, id.Seq-from.Seq)
		} else {
			dst = binary.AppendUvarint(dst, id.Seq)
		}
		from = id
	}
	return dst
}

// readPendingRun appends the entries of a run whose name begins with from.
func readPendingRun(list []StreamPending, from StreamID, value []byte) []StreamPending {
	r := sideReader{value}
	p := StreamPending{ID: from, Consumer: r.bytes(), Delivered: r.signed(), Deliveries: r.number()}
	for len(r.b) > 0 {
		if millis := r.number(); millis > 0 {
			p.ID = StreamID{p.ID.Millis + millis, r.number()}
		} else {
			p.ID.Seq += r.number()
		}
		list = append(list, p)
	}
	return list
}

// eachRun calls fn with the runs of a group that may have ids from the given one on. The list is the same slice each time.
func (c *StreamContent) eachRun(group []byte, from StreamID, fn func(list []StreamPending) bool) {
	list := make([]StreamPending, 0, runMax)
	c.storedRuns(group, from, func(name, value []byte) bool {
		list = readPendingRun(list[:0], runID(name), value)
		c.countRun(len(list), list[0].Consumer)
		return fn(list)
	})
}

func (c *StreamContent) countRun(ids int, consumer []byte) {
	c.work().more(ids * (2*stepsOfWalk + len(consumer)/bytesOfStep))
}

// storedRuns is eachRun without decoding. The names are without that of the group.
func (c *StreamContent) storedRuns(group []byte, from StreamID, fn func(name, value []byte) bool) {
	prefix := appendSized(nil, group)
	begin := appendRunName(prefix[:len(prefix):len(prefix)], from)
	rank, exact := c.c.Side.Rank(sideRun, begin)
	if !exact && rank > 0 {
		if e, ok := c.c.Side.At(rank - 1); ok && e.Major == sideRun && hasPrefix(e.Name, prefix) {
			rank--
		}
	}
	c.work().more(stepsOfSort + len(group)/bytesCopiedOfStep)
	c.c.Side.Ascend(rank, func(e *mvcc.Element) bool {
		return e.Major == sideRun && hasPrefix(e.Name, prefix) && fn(e.Name[len(prefix):], e.Value)
	})
}

func hasPrefix(b, prefix []byte) bool {
	return len(b) >= len(prefix) && string(b[:len(prefix)]) == string(prefix)
}

// Pending calls fn with the pending entries of a group from one id to another, both included, in order, until fn returns false.
func (c *StreamContent) Pending(group []byte, from, to StreamID, fn func(*StreamPending) bool) {
	c.eachRun(group, from, func(list []StreamPending) bool {
		for i := range list {
			switch p := &list[i]; {
			case p.ID.Compare(from) < 0:
			case p.ID.Compare(to) > 0 || !fn(p):
				return false
			}
		}
		return true
	})
}

// PendingSummary tells how many entries a group has not acknowledged.
type PendingSummary struct {
	Count       int
	Of          map[string]int // by consumer
	First, Last StreamID
}

// PendingSummary counts the pending entries of a group.
func (c *StreamContent) PendingSummary(group []byte) PendingSummary {
	sum := PendingSummary{Of: map[string]int{}}
	var lastName, lastValue []byte
	c.storedRuns(group, StreamID{}, func(name, value []byte) bool {
		if sum.Count == 0 {
			sum.First = readPendingRun(nil, runID(name), value)[0].ID
		}
		consumer, n := countPendingRun(value)
		c.countRun(n, consumer)
		sum.Count, sum.Of[string(consumer)] = sum.Count+n, sum.Of[string(consumer)]+n
		lastName, lastValue = name, value
		return true
	})
	if sum.Count > 0 {
		list := readPendingRun(nil, runID(lastName), lastValue)
		sum.Last = list[len(list)-1].ID
	}
	return sum
}

// countPendingRun counts the ids of a run. Each is two numbers, and only the last byte of a number is below 128.
func countPendingRun(value []byte) (consumer []byte, ids int) {
	r := sideReader{value}
	consumer, _, _ = r.bytes(), r.signed(), r.number()
	more := 0
	for _, b := range r.b {
		more += int(b >> 7)
	}
	return consumer, (len(r.b) - more) / 2
}

// PendingEditor changes the pending entries of a group. It keeps the run that it changed last, so changes in the order of ids write each run
// once. Call Flush at the end; until then nobody else may read the group's runs.
type PendingEditor struct {
	s      *Stream
	prefix []byte
	held   bool            // there is a present run; otherwise list is empty
	stored bool            // and the store has it,
	name   []byte          // under this name, which begins with the prefix,
	was    []byte          // with this value, which the consumers in list alias
	from   StreamID        // from name; of a run that is not stored, its first id
	list   []StreamPending // of the present run
	dirty  bool
	looked bool     // it is known where the next run begins:
	last   bool     // there is none,
	next   StreamID // or at this id
	value  []byte   // buffers for a run that is written
	room   []byte
}

// EditPending begins changes of a group's pending entries. There is one editor, whose buffers are used again.
func (s *Stream) EditPending(group []byte) *PendingEditor {
	e := &s.tx.space.pending
	*e = PendingEditor{s: s, prefix: appendSized(e.prefix[:0], group), name: e.name[:0], was: e.was[:0], list: e.list[:0], value: e.value[:0], room: e.room[:0]}
	return e
}

// seek makes the run that has an id, or would have it, the present one.
func (e *PendingEditor) seek(id StreamID) {
	e.s.tx.work.more(stepsOfLookup + (len(e.prefix)+len(e.was))/bytesOfStep)
	if e.held && e.covers(id) {
		return
	}
	e.Flush()
	side := e.s.now().Side
	e.room = appendRunName(append(e.room[:0], e.prefix...), id)
	rank, exact := side.Rank(sideRun, e.room)
	if !exact {
		rank--
	}
	e.held, e.stored, e.looked, e.from = true, false, false, id
	if run, ok := side.At(rank); ok && run.Major == sideRun && hasPrefix(run.Name, e.prefix) {
		e.stored = true
		e.name = append(e.name[:0], run.Name...)
		e.was = append(e.was[:0], run.Value...)
		e.from = runID(e.name[len(e.prefix):])
		e.list = readPendingRun(e.list[:0], e.from, e.was)
	}
	e.s.tx.work.budget.spend(int64(stepsOfRunRead + len(e.list)*stepsOfWalk))
}

// covers reports whether the present run has an id, or would have it.
func (e *PendingEditor) covers(id StreamID) bool {
	if id.Compare(e.from) < 0 {
		return false
	}
	if n := len(e.list); n > 0 && id.Compare(e.list[n-1].ID) <= 0 {
		return true
	}
	if !e.looked {
		e.findNext()
	}
	return e.last || id.Compare(e.next) < 0
}

func (e *PendingEditor) findNext() {
	side := e.s.now().Side
	e.room = appendRunName(append(e.room[:0], e.prefix...), e.from)
	rank, exact := side.Rank(sideRun, e.room)
	if exact {
		rank++
	}
	behind, ok := side.At(rank)
	if e.looked, e.last = true, !ok || behind.Major != sideRun || !hasPrefix(behind.Name, e.prefix); !e.last {
		e.next = runID(behind.Name[len(e.prefix):])
	}
}

// place returns where an id is in the present run, or would be.
func (e *PendingEditor) place(id StreamID) (at int, found bool) {
	at = len(e.list)
	for at > 0 && e.list[at-1].ID.Compare(id) >= 0 {
		at--
	}
	return at, at < len(e.list) && e.list[at].ID == id
}

// Find returns the pending entry of an id, or nil if it is not pending. It is valid until the next call.
func (e *PendingEditor) Find(id StreamID) *StreamPending {
	e.seek(id)
	if at, found := e.place(id); found {
		return &e.list[at]
	}
	return nil
}

// Remove removes an id. It returns false if the id is not pending.
func (e *PendingEditor) Remove(id StreamID) bool {
	e.seek(id)
	at, found := e.place(id)
	if found {
		e.list = append(e.list[:at], e.list[at+1:]...)
		e.dirty = true
	}
	return found
}

// Put makes an entry pending, or changes it. The consumer's name must stay valid until Flush.
func (e *PendingEditor) Put(p StreamPending) {
	e.seek(p.ID)
	at, found := e.place(p.ID)
	if !found {
		e.list = append(e.list, StreamPending{})
		copy(e.list[at+1:], e.list[at:])
	}
	e.list[at] = p
	e.dirty = true
	if len(e.list) >= 4*runMax { // otherwise the list would grow with each of many deliveries
		e.Flush()
	}
}

// Flush writes the present run, as one or several.
func (e *PendingEditor) Flush() {
	if !e.dirty {
		e.held, e.list = false, e.list[:0]
		return
	}
	first, from := e.stored, e.from // the first part keeps the name of the run
	for rest := e.list; len(rest) > 0; {
		n := 1
		for n < min(len(rest), runMax) && rest[n].like(&rest[0]) {
			n++
		}
		name := e.name
		if !first {
			from = rest[0].ID
			e.room = appendRunName(append(e.room[:0], e.prefix...), from)
			name = e.room
		}
		if e.value = appendPendingRun(e.value[:0], from, rest[:n]); !first || string(e.value) != string(e.was) {
			e.s.tx.work.budget.spend(stepsOfRunWritten)
			e.s.putSide(sideRun, name, e.value)
		}
		first, rest = false, rest[n:]
	}
	if e.stored && len(e.list) == 0 {
		e.s.dropSide(sideRun, e.name)
	}
	e.held, e.dirty, e.list = false, false, e.list[:0]
}
