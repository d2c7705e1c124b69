package keyspace

import (
	"encoding/binary"
	"math"
	"math/bits"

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

// PendingEntry is an entry that a consumer has not acknowledged.
type PendingEntry struct {
	ID                StreamID
	Consumer          []byte
	DeliveredAtMillis int64 // in milliseconds of log time
	DeliveryCount     uint64
}

// canShareRun reports whether two pending entries may share a run.
func (p *PendingEntry) canShareRun(o *PendingEntry) bool {
	return p.DeliveredAtMillis == o.DeliveredAtMillis && p.DeliveryCount == o.DeliveryCount && string(p.Consumer) == string(o.Consumer)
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
func appendPendingRun(dst []byte, from StreamID, list []PendingEntry) []byte {
	dst = appendSized(dst, list[0].Consumer)
	dst = binary.AppendVarint(dst, list[0].DeliveredAtMillis)
	dst = binary.AppendUvarint(dst, list[0].DeliveryCount)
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
func readPendingRun(list []PendingEntry, from StreamID, value []byte) []PendingEntry {
	r := streamMetaDecoder{value}
	p := PendingEntry{ID: from, Consumer: r.bytes(), DeliveredAtMillis: r.signed(), DeliveryCount: r.number()}
	for len(r.unread) > 0 {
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
func (s *StreamReader) eachRun(group []byte, from StreamID, fn func(list []PendingEntry) bool) {
	list := make([]PendingEntry, 0, runMax)
	s.storedRuns(group, from, func(name, value []byte) bool {
		list = readPendingRun(list[:0], runID(name), value)
		s.chargeRun(len(list), list[0].Consumer)
		return fn(list)
	})
}

func (s *StreamReader) chargeRun(ids int, consumer []byte) {
	s.work().chargeBudgeted(ids * (2*stepsPerVisit + len(consumer)/bytesPerStep))
}

// storedRuns is eachRun without decoding. The names are without that of the group.
func (s *StreamReader) storedRuns(group []byte, from StreamID, fn func(name, value []byte) bool) {
	prefix := appendSized(nil, group)
	begin := appendRunName(prefix[:len(prefix):len(prefix)], from)
	rank, exact := s.collection.StreamMeta.Rank(metaRun, begin)
	if !exact && rank > 0 {
		if e, ok := s.collection.StreamMeta.At(rank - 1); ok && e.OrderKey == metaRun && hasPrefix(e.Name, prefix) {
			rank--
		}
	}
	s.work().chargeBudgeted(stepsPerSortedItem + len(group)/bytesCopiedPerStep)
	s.collection.StreamMeta.Ascend(rank, func(e *mvcc.Element) bool {
		return e.OrderKey == metaRun && hasPrefix(e.Name, prefix) && fn(e.Name[len(prefix):], e.Value)
	})
}

func hasPrefix(b, prefix []byte) bool {
	return len(b) >= len(prefix) && string(b[:len(prefix)]) == string(prefix)
}

// Pending calls fn with the pending entries of a group from one id to another, both included, in
// order, until fn returns false.
func (s *StreamReader) Pending(group []byte, from, to StreamID, fn func(*PendingEntry) bool) {
	s.PendingOf(group, nil, from, to, fn)
}

// PendingOf is Pending, but may leave out the entries of consumers other than the given one, unless
// that is nil. It is charged for those that it passes.
func (s *StreamReader) PendingOf(group, consumer []byte, from, to StreamID, fn func(*PendingEntry) bool) {
	remaining := math.MaxInt // entries of the consumer that have not been visited
	var share *mvcc.MetaShare
	if consumer != nil && s.hasPendingCounts() {
		share = s.pendingCounts(group)[string(consumer)]
		if share == nil {
			return
		}
		remaining = share.Count
	}
	var list []PendingEntry
	visit := func(name, value []byte) bool {
		owner, n := countPendingRun(value)
		s.chargeRun(n, owner)
		if string(owner) == string(consumer) {
			remaining -= n
		} else if consumer != nil && to == StreamIDMax() {
			return true
		}
		list = readPendingRun(list[:0], runID(name), value)
		for i := range list {
			switch p := &list[i]; {
			case p.ID.Compare(from) < 0:
			case p.ID.Compare(to) > 0 || !fn(p):
				return false
			}
		}
		return remaining > 0
	}
	if share != nil && s.hasPendingIndex() {
		s.runsOf(share, group, from, visit)
	} else {
		s.storedRuns(group, from, visit)
	}
}

// DeferPendingRead is View.DeferLongRead for a call of PendingOf that ends after that many entries
// of the consumer. The charge is that for all runs that it could visit.
func (s *StreamReader) DeferPendingRead(group, consumer []byte, entriesMax int64) bool {
	runs, areOwn := s.runsVisited(group, consumer)
	s.view.ChargeWalk(runs)
	s.view.stepMeter.budget.spend(int64(runs) * stepsPerReplyItem)
	if areOwn {
		runs = int(min(entriesMax, int64(runs)))
	}
	return s.view.DeferIfLong(runs)
}

// PendingSummary summarizes the entries that a group has not acknowledged.
type PendingSummary struct {
	Count           int
	CountByConsumer map[string]int // by consumer
	FirstID, LastID StreamID
}

// PendingSummary counts the pending entries of a group.
func (s *StreamReader) PendingSummary(group []byte) PendingSummary {
	if s.hasPendingCounts() {
		return s.summaryFromCounts(group)
	}
	sum := PendingSummary{CountByConsumer: map[string]int{}}
	counts := map[string]*int{} // an assignment to a map would copy the name for each run
	var lastName, lastValue, lastConsumer []byte
	var count *int // of lastConsumer
	s.storedRuns(group, StreamID{}, func(name, value []byte) bool {
		if sum.Count == 0 {
			sum.FirstID = readPendingRun(nil, runID(name), value)[0].ID
		}
		consumer, n := countPendingRun(value)
		s.chargeRun(n, consumer)
		if string(consumer) != string(lastConsumer) {
			count, lastConsumer = counts[string(consumer)], consumer
		}
		if count == nil {
			count = new(int)
			counts[string(consumer)] = count
		}
		sum.Count, *count = sum.Count+n, *count+n
		lastName, lastValue = name, value
		return true
	})
	for consumer, count := range counts {
		sum.CountByConsumer[consumer] = *count
	}
	if sum.Count > 0 {
		list := readPendingRun(nil, runID(lastName), lastValue)
		sum.LastID = list[len(list)-1].ID
	}
	return sum
}

// countPendingRun counts the ids of a run. Each is two numbers, like the time and the deliveries
// before them, and only the last byte of a number is below 128.
func countPendingRun(value []byte) (consumer []byte, ids int) {
	r := streamMetaDecoder{value}
	consumer = r.bytes()
	more := 0
	rest := r.unread
	for ; len(rest) >= 8; rest = rest[8:] {
		more += bits.OnesCount64(binary.LittleEndian.Uint64(rest) & 0x8080808080808080)
	}
	for _, b := range rest {
		more += int(b >> 7)
	}
	return consumer, (len(r.unread)-more)/2 - 1
}

// PendingEntryEditor changes the pending entries of a group. It buffers the run that it changed
// last, so changes in ID order write each run once. Call Flush at the end; until then no other code
// may read the group's runs.
type PendingEntryEditor struct {
	stream        *StreamWriter
	runNamePrefix []byte
	hasRun        bool           // there is a current run; otherwise runEntries is empty
	runIsStored   bool           // the current run exists in the store
	runName       []byte         // stored name of the run, including runNamePrefix
	storedValue   []byte         // the consumer names in runEntries alias it
	runStartID    StreamID       // the ID in runName, or the first ID if the run is not stored
	runEntries    []PendingEntry // entries of the current run
	runModified   bool
	nextRunKnown  bool     // isLastRun and nextRunID are valid
	isLastRun     bool     // no run follows the current one
	nextRunID     StreamID // where the next run starts
	valueBuf      []byte   // buffers for writing a run
	nameBuf       []byte
}

// EditPending starts changing a group's pending entries. There is only one editor, whose buffers
// are reused.
func (s *StreamWriter) EditPending(group []byte) *PendingEntryEditor {
	e := &s.tx.space.pendingEditor
	*e = PendingEntryEditor{stream: s, runNamePrefix: appendSized(e.runNamePrefix[:0], group), runName: e.runName[:0],
		storedValue: e.storedValue[:0], runEntries: e.runEntries[:0],
		valueBuf: e.valueBuf[:0], nameBuf: e.nameBuf[:0]}
	return e
}

// seek makes the run that has an ID, or would have it, the current one.
func (e *PendingEntryEditor) seek(id StreamID) {
	e.stream.tx.stepMeter.chargeBudgeted(stepsPerLookup + (len(e.runNamePrefix)+len(e.storedValue))/bytesPerStep)
	if e.hasRun && e.covers(id) {
		return
	}
	e.Flush()
	meta := e.stream.collection().StreamMeta
	e.nameBuf = appendRunName(append(e.nameBuf[:0], e.runNamePrefix...), id)
	rank, exact := meta.Rank(metaRun, e.nameBuf)
	if !exact {
		rank--
	}
	e.hasRun = true
	e.runIsStored = false
	e.nextRunKnown = false
	e.runStartID = id
	if run, ok := meta.At(rank); ok && run.OrderKey == metaRun && hasPrefix(run.Name, e.runNamePrefix) {
		e.runIsStored = true
		e.runName = append(e.runName[:0], run.Name...)
		e.storedValue = append(e.storedValue[:0], run.Value...)
		e.runStartID = runID(e.runName[len(e.runNamePrefix):])
		e.runEntries = readPendingRun(e.runEntries[:0], e.runStartID, e.storedValue)
	}
	e.stream.tx.stepMeter.budget.spend(int64(stepsPerRunRead + len(e.runEntries)*stepsPerVisit))
}

// covers reports whether the current run has an ID, or would have it.
func (e *PendingEntryEditor) covers(id StreamID) bool {
	if id.Compare(e.runStartID) < 0 {
		return false
	}
	if n := len(e.runEntries); n > 0 && id.Compare(e.runEntries[n-1].ID) <= 0 {
		return true
	}
	if !e.nextRunKnown {
		e.findNext()
	}
	return e.isLastRun || id.Compare(e.nextRunID) < 0
}

func (e *PendingEntryEditor) findNext() {
	meta := e.stream.collection().StreamMeta
	e.nameBuf = appendRunName(append(e.nameBuf[:0], e.runNamePrefix...), e.runStartID)
	rank, exact := meta.Rank(metaRun, e.nameBuf)
	if exact {
		rank++
	}
	following, ok := meta.At(rank)
	if e.nextRunKnown, e.isLastRun = true, !ok || following.OrderKey != metaRun ||
		!hasPrefix(following.Name, e.runNamePrefix); !e.isLastRun {
		e.nextRunID = runID(following.Name[len(e.runNamePrefix):])
	}
}

// search returns the index of an ID in the current run, or where it would be inserted.
func (e *PendingEntryEditor) search(id StreamID) (at int, found bool) {
	at = len(e.runEntries)
	for at > 0 && e.runEntries[at-1].ID.Compare(id) >= 0 {
		at--
	}
	return at, at < len(e.runEntries) && e.runEntries[at].ID == id
}

// Find returns the pending entry of an id, or nil if it is not pending. It is valid until the next
// call.
func (e *PendingEntryEditor) Find(id StreamID) *PendingEntry {
	e.seek(id)
	if at, found := e.search(id); found {
		return &e.runEntries[at]
	}
	return nil
}

// Remove removes an id. It returns false if the id is not pending.
func (e *PendingEntryEditor) Remove(id StreamID) bool {
	e.seek(id)
	at, found := e.search(id)
	if found {
		e.runEntries = append(e.runEntries[:at], e.runEntries[at+1:]...)
		e.runModified = true
	}
	return found
}

// Put makes an entry pending, or changes it. The consumer's name must stay valid until Flush.
func (e *PendingEntryEditor) Put(p PendingEntry) {
	e.seek(p.ID)
	at, found := e.search(p.ID)
	if !found {
		e.runEntries = append(e.runEntries, PendingEntry{})
		copy(e.runEntries[at+1:], e.runEntries[at:])
	}
	e.runEntries[at] = p
	e.runModified = true
	if len(e.runEntries) >= 4*runMax { // otherwise the list would grow with each of many deliveries
		e.Flush()
	}
}

// Flush writes the current run, split into several if necessary.
func (e *PendingEntryEditor) Flush() {
	if !e.runModified {
		e.hasRun, e.runEntries = false, e.runEntries[:0]
		return
	}
	first, from := e.runIsStored, e.runStartID // the first part keeps the name of the run
	for rest := e.runEntries; len(rest) > 0; {
		n := 1
		for n < min(len(rest), runMax) && rest[n].canShareRun(&rest[0]) {
			n++
		}
		name := e.runName
		if !first {
			from = rest[0].ID
			e.nameBuf = appendRunName(append(e.nameBuf[:0], e.runNamePrefix...), from)
			name = e.nameBuf
		}
		e.valueBuf = appendPendingRun(e.valueBuf[:0], from, rest[:n])
		if !first || string(e.valueBuf) != string(e.storedValue) {
			e.stream.tx.stepMeter.budget.spend(stepsPerRunWritten)
			e.stream.putMeta(metaRun, name, e.valueBuf)
		}
		first, rest = false, rest[n:]
	}
	if e.runIsStored && len(e.runEntries) == 0 {
		e.stream.deleteMeta(metaRun, e.runName)
	}
	e.hasRun = false
	e.runModified = false
	e.runEntries = e.runEntries[:0]
}
