package keyspace

import (
	"encoding/binary"

	"github.com/redoubt-db/redoubt/mvcc"
)

// The pending entries of a group, which are delivered but not acknowledged, are stored in runs. A
// run is a sorted list of IDs with the same consumer, delivery time and delivery count. Its name is
// its first ID, or an earlier one. The runs of a group never overlap, so one search finds an ID.
//
//	XREADGROUP ... COUNT 3      1-0: [1-0 2-0 3-0] of a
//	XACK 1-0                    1-0: [2-0 3-0] of a
//	XCLAIM ... b 0 2-0          1-0: [2-0] of b     3-0: [3-0] of a
const runMax = 32 // ids; twice as many would save little, and make XACK slower

// Steps of a request's budget for a run that is searched and decoded, and for one that is written.
const (
	stepsPerRunRead    = 200 // and stepsPerVisit for each id
	stepsPerRunWritten = 400
)

// StreamPending is an entry that a consumer has not acknowledged.
type StreamPending struct {
	ID         StreamID
	Consumer   []byte
	Delivered  int64 // in milliseconds of log time
	Deliveries uint64
}

// canShareRun reports whether two pending entries may share a run.
func (p *StreamPending) canShareRun(o *StreamPending) bool {
	return p.Delivered == o.Delivered && p.Deliveries == o.Deliveries && string(p.Consumer) == string(o.Consumer)
}

// appendRunName appends the name of a run to that of the group.
func appendRunName(dst []byte, id StreamID) []byte {
	return appendSeq(binary.BigEndian.AppendUint64(dst, id.Millis), id.Seq)
}

func runID(name []byte) StreamID {
	return StreamID{binary.BigEndian.Uint64(name), readSeq(name[8:])}
}

// appendPendingRun appends the value of a run: consumer, time, deliveries, and each id as the
// distance from the one before.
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
	r := metaReader{value}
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

// eachRun calls fn with the runs of a group that may have IDs at or after from. The list is the
// same slice each time.
func (c *StreamContent) eachRun(group []byte, from StreamID, fn func(list []StreamPending) bool) {
	list := make([]StreamPending, 0, runMax)
	c.storedRuns(group, from, func(name, value []byte) bool {
		list = readPendingRun(list[:0], runID(name), value)
		c.chargeRun(len(list), list[0].Consumer)
		return fn(list)
	})
}

func (c *StreamContent) chargeRun(ids int, consumer []byte) {
	c.work().chargeBudgeted(ids * (2*stepsPerVisit + len(consumer)/bytesPerStep))
}

// storedRuns is eachRun without decoding. The names are without that of the group.
func (c *StreamContent) storedRuns(group []byte, from StreamID, fn func(name, value []byte) bool) {
	prefix := appendSized(nil, group)
	begin := appendRunName(prefix[:len(prefix):len(prefix)], from)
	rank, exact := c.c.Meta.Rank(metaRun, begin)
	if !exact && rank > 0 {
		if e, ok := c.c.Meta.At(rank - 1); ok && e.Major == metaRun && hasPrefix(e.Name, prefix) {
			rank--
		}
	}
	c.work().chargeBudgeted(stepsPerSortedItem + len(group)/bytesCopiedPerStep)
	c.c.Meta.Ascend(rank, func(e *mvcc.Element) bool {
		return e.Major == metaRun && hasPrefix(e.Name, prefix) && fn(e.Name[len(prefix):], e.Value)
	})
}

func hasPrefix(b, prefix []byte) bool {
	return len(b) >= len(prefix) && string(b[:len(prefix)]) == string(prefix)
}

// Pending calls fn with the pending entries of a group from one id to another, both included, in
// order, until fn returns false.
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

// PendingSummary summarizes the entries that a group has not acknowledged.
type PendingSummary struct {
	Count       int
	ByConsumer  map[string]int // by consumer
	First, Last StreamID
}

// PendingSummary counts the pending entries of a group.
func (c *StreamContent) PendingSummary(group []byte) PendingSummary {
	sum := PendingSummary{ByConsumer: map[string]int{}}
	var lastName, lastValue []byte
	c.storedRuns(group, StreamID{}, func(name, value []byte) bool {
		if sum.Count == 0 {
			sum.First = readPendingRun(nil, runID(name), value)[0].ID
		}
		consumer, n := countPendingRun(value)
		c.chargeRun(n, consumer)
		sum.Count, sum.ByConsumer[string(consumer)] = sum.Count+n, sum.ByConsumer[string(consumer)]+n
		lastName, lastValue = name, value
		return true
	})
	if sum.Count > 0 {
		list := readPendingRun(nil, runID(lastName), lastValue)
		sum.Last = list[len(list)-1].ID
	}
	return sum
}

// countPendingRun counts the ids of a run. Each is two numbers, and only the last byte of a number
// is below 128.
func countPendingRun(value []byte) (consumer []byte, ids int) {
	r := metaReader{value}
	consumer, _, _ = r.bytes(), r.signed(), r.number()
	more := 0
	for _, b := range r.b {
		more += int(b >> 7)
	}
	return consumer, (len(r.b) - more) / 2
}

// PendingEditor changes the pending entries of a group. It buffers the run that it changed last, so
// changes in ID order write each run once. Call Flush at the end; until then no other code may read
// the group's runs.
type PendingEditor struct {
	s           *Stream
	prefix      []byte
	hasRun      bool            // there is a current run; otherwise list is empty
	stored      bool            // the current run exists in the store
	name        []byte          // stored name of the run, including prefix
	storedValue []byte          // the consumer names in list alias it
	from        StreamID        // the ID in name, or the first ID if the run is not stored
	list        []StreamPending // entries of the current run
	dirty       bool
	nextKnown   bool     // isLastRun and nextRunID are valid
	isLastRun   bool     // no run follows the current one
	nextRunID   StreamID // where the next run starts
	valueBuf    []byte   // buffers for writing a run
	nameBuf     []byte
}

// EditPending starts changing a group's pending entries. There is only one editor, whose buffers
// are reused.
func (s *Stream) EditPending(group []byte) *PendingEditor {
	e := &s.tx.space.pendingEditor
	*e = PendingEditor{s: s, prefix: appendSized(e.prefix[:0], group), name: e.name[:0], storedValue: e.storedValue[:0], list: e.list[:0],
		valueBuf: e.valueBuf[:0], nameBuf: e.nameBuf[:0]}
	return e
}

// seek makes the run that has an ID, or would have it, the current one.
func (e *PendingEditor) seek(id StreamID) {
	e.s.tx.work.chargeBudgeted(stepsPerLookup + (len(e.prefix)+len(e.storedValue))/bytesPerStep)
	if e.hasRun && e.covers(id) {
		return
	}
	e.Flush()
	meta := e.s.collection().Meta
	e.nameBuf = appendRunName(append(e.nameBuf[:0], e.prefix...), id)
	rank, exact := meta.Rank(metaRun, e.nameBuf)
	if !exact {
		rank--
	}
	e.hasRun, e.stored, e.nextKnown, e.from = true, false, false, id
	if run, ok := meta.At(rank); ok && run.Major == metaRun && hasPrefix(run.Name, e.prefix) {
		e.stored = true
		e.name = append(e.name[:0], run.Name...)
		e.storedValue = append(e.storedValue[:0], run.Value...)
		e.from = runID(e.name[len(e.prefix):])
		e.list = readPendingRun(e.list[:0], e.from, e.storedValue)
	}
	e.s.tx.work.budget.spend(int64(stepsPerRunRead + len(e.list)*stepsPerVisit))
}

// covers reports whether the current run has an ID, or would have it.
func (e *PendingEditor) covers(id StreamID) bool {
	if id.Compare(e.from) < 0 {
		return false
	}
	if n := len(e.list); n > 0 && id.Compare(e.list[n-1].ID) <= 0 {
		return true
	}
	if !e.nextKnown {
		e.findNext()
	}
	return e.isLastRun || id.Compare(e.nextRunID) < 0
}

func (e *PendingEditor) findNext() {
	meta := e.s.collection().Meta
	e.nameBuf = appendRunName(append(e.nameBuf[:0], e.prefix...), e.from)
	rank, exact := meta.Rank(metaRun, e.nameBuf)
	if exact {
		rank++
	}
	following, ok := meta.At(rank)
	if e.nextKnown, e.isLastRun = true, !ok || following.Major != metaRun || !hasPrefix(following.Name, e.prefix); !e.isLastRun {
		e.nextRunID = runID(following.Name[len(e.prefix):])
	}
}

// search returns the index of an ID in the current run, or where it would be inserted.
func (e *PendingEditor) search(id StreamID) (at int, found bool) {
	at = len(e.list)
	for at > 0 && e.list[at-1].ID.Compare(id) >= 0 {
		at--
	}
	return at, at < len(e.list) && e.list[at].ID == id
}

// Find returns the pending entry of an id, or nil if it is not pending. It is valid until the next
// call.
func (e *PendingEditor) Find(id StreamID) *StreamPending {
	e.seek(id)
	if at, found := e.search(id); found {
		return &e.list[at]
	}
	return nil
}

// Remove removes an id. It returns false if the id is not pending.
func (e *PendingEditor) Remove(id StreamID) bool {
	e.seek(id)
	at, found := e.search(id)
	if found {
		e.list = append(e.list[:at], e.list[at+1:]...)
		e.dirty = true
	}
	return found
}

// Put makes an entry pending, or changes it. The consumer's name must stay valid until Flush.
func (e *PendingEditor) Put(p StreamPending) {
	e.seek(p.ID)
	at, found := e.search(p.ID)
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

// Flush writes the current run, split into several if necessary.
func (e *PendingEditor) Flush() {
	if !e.dirty {
		e.hasRun, e.list = false, e.list[:0]
		return
	}
	first, from := e.stored, e.from // the first part keeps the name of the run
	for rest := e.list; len(rest) > 0; {
		n := 1
		for n < min(len(rest), runMax) && rest[n].canShareRun(&rest[0]) {
			n++
		}
		name := e.name
		if !first {
			from = rest[0].ID
			e.nameBuf = appendRunName(append(e.nameBuf[:0], e.prefix...), from)
			name = e.nameBuf
		}
		if e.valueBuf = appendPendingRun(e.valueBuf[:0], from, rest[:n]); !first || string(e.valueBuf) != string(e.storedValue) {
			e.s.tx.work.budget.spend(stepsPerRunWritten)
			e.s.putMeta(metaRun, name, e.valueBuf)
		}
		first, rest = false, rest[n:]
	}
	if e.stored && len(e.list) == 0 {
		e.s.deleteMeta(metaRun, e.name)
	}
	e.hasRun, e.dirty, e.list = false, false, e.list[:0]
}
