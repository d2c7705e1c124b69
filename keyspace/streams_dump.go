package keyspace

import (
	"bytes"
	"encoding/binary"
	"iter"
	"math"
	"slices"

	"github.com/redoubt-db/redoubt/mvcc"
	"github.com/redoubt-db/redoubt/rdb"
)

// stepsPerDumpedEntry is what a script is charged for an entry that is copied and packed again.
const stepsPerDumpedEntry = 300

// dumpValue returns the stream in the form for dumps and RDB files. Its strings alias the store.
func (s *StreamReader) dumpValue() *rdb.StreamValue {
	d := s.dumpHeader(s.FirstID(), s.NewestID(), s.Len())
	s.view.stepMeter.chargeScriptOnly(s.Len() * stepsPerDumpedEntry)
	s.view.UnlockedFor(s.Len(), func() { d.Entries = make([]rdb.Entry, 0, s.Len()) })
	s.Range(StreamID{}, StreamIDMax(), s.Len(), false, func(e *StreamEntry) {
		d.Entries = append(d.Entries, rdb.Entry{ID: rdb.StreamID(e.ID), Pairs: slices.Clone(e.FieldValuePairs)})
	})
	d.Groups = s.dumpGroups()
	return d
}

// dumpHeader reads no entry. It takes the first and the last ID of the entries, and their number.
func (s *StreamReader) dumpHeader(first, last StreamID, count int) *rdb.StreamValue {
	h := s.head()
	if h.lastID.Compare(last) > 0 {
		last = h.lastID
	}
	return &rdb.StreamValue{
		Last: rdb.StreamID(last), First: rdb.StreamID(first),
		MaxDeleted: rdb.StreamID(h.maxDeletedID), Added: h.removedCount + uint64(count),
	}
}

func (s *StreamReader) dumpGroups() (groups []rdb.Group) {
	for _, g := range s.Groups() {
		out := rdb.Group{Name: g.Name, Last: rdb.StreamID(g.LastDeliveredID), Read: g.EntriesRead}
		consumerIndex := map[string]int{}
		members := s.Consumers(g.Name)
		if _, has := s.Consumer(g.Name, nil); !has && s.hasReleased(g.Name) {
			members = append([]StreamConsumer{{}}, members...) // the format has no entries without a consumer
		}
		for i, m := range members {
			consumerIndex[string(m.Name)] = i
			out.Consumers = append(out.Consumers, rdb.Consumer{Name: m.Name, Seen: m.SeenAtMillis, Active: m.ActiveAtMillis})
		}
		s.Pending(g.Name, StreamID{}, StreamIDMax(), func(p *PendingEntry) bool {
			out.Pending = appendYielding(out.Pending, rdb.Pending{
				ID: rdb.StreamID(p.ID), Consumer: consumerIndex[string(p.Consumer)], Delivered: p.DeliveredAtMillis,
				Deliveries: p.DeliveryCount,
			})
			return true
		})
		groups = append(groups, out)
	}
	return groups
}

// idTimeErrorMax is by how many milliseconds the time of a producer's ID may differ from that of
// its entry before a dump needs StreamOnce.HasTimes.
const idTimeErrorMax = 1000

// dumpIdempotency returns nil if the stream has never used or configured IDMP.
func (s *StreamReader) dumpIdempotency() *rdb.StreamOnce {
	o, ok := s.Idempotency()
	if !ok {
		return nil
	}
	d := &rdb.StreamOnce{Seconds: o.RetentionSeconds, Most: o.IDsPerProducerMax, Added: o.AddedCount, Duplicates: o.DuplicateCount}
	s.eachMeta(metaProducerID, nil, nil, func(name []byte, e *mvcc.Element) bool {
		key, value := streamMetaDecoder{name}, streamMetaDecoder{e.Value}
		producer := key.bytes()
		if n := len(d.Producers); n == 0 || !bytes.Equal(d.Producers[n-1].Name, producer) {
			d.Producers = append(d.Producers, rdb.Producer{Name: producer})
		}
		sent := rdb.Sent{Name: key.unread, Entry: rdb.StreamID(value.id()), AtMillis: uint64(value.signed())}
		d.HasTimes = d.HasTimes || max(sent.AtMillis, sent.Entry.Millis)-min(sent.AtMillis, sent.Entry.Millis) > idTimeErrorMax
		p := &d.Producers[len(d.Producers)-1]
		p.Sent = append(p.Sent, sent)
		return true
	})
	for _, p := range d.Producers {
		slices.SortFunc(p.Sent, func(a, b rdb.Sent) int { return StreamID(a.Entry).Compare(StreamID(b.Entry)) })
	}
	return d
}

// restore fills an empty stream from a dump.
func (s *StreamWriter) restore(d *rdb.StreamValue) {
	s.Reserve(len(d.Entries))
	for _, e := range d.Entries {
		s.Add(StreamID(e.ID), e.Pairs)
	}
	s.putHead(&streamHeader{
		lastID: StreamID(d.Last), maxDeletedID: StreamID(d.MaxDeleted), removedCount: d.Added - uint64(len(d.Entries)),
		lastRemovalRev: s.tx.nextRevision(),
	})
	for i := range d.Groups {
		g := &d.Groups[i]
		s.PutGroup(&StreamGroup{Name: g.Name, LastDeliveredID: StreamID(g.Last), EntriesRead: g.Read})
		for _, m := range g.Consumers {
			if s.tx.Since(SemanticsOfRedis8) {
				if isReleasedPlaceholder(&m) {
					continue
				}
				m.Active = max(m.Active, 0) // Redis writes -1 for never
			}
			s.PutConsumer(g.Name, &StreamConsumer{Name: m.Name, SeenAtMillis: m.Seen, ActiveAtMillis: m.Active})
		}
		e := s.EditPending(g.Name)
		for _, p := range g.Pending {
			e.Put(PendingEntry{ID: StreamID(p.ID), Consumer: g.Consumers[p.Consumer].Name, DeliveredAtMillis: p.Delivered,
				DeliveryCount: p.Deliveries})
		}
		e.Flush()
	}
	for e := range idempotencyMeta(d.Once) {
		s.putMeta(e.OrderKey, e.Name, e.Value)
	}
}

// isReleasedPlaceholder reports whether a consumer of a dump is only there to hold the entries that
// XNACK has released.
func isReleasedPlaceholder(m *rdb.Consumer) bool { return len(m.Name) == 0 && m.Seen == 0 }

// idempotencyMeta returns the meta elements for the producer IDs in a dump. As in Redis, an ID is
// as old as its entry, unless the dump has times.
func idempotencyMeta(d *rdb.StreamOnce) iter.Seq[mvcc.Element] {
	return func(yield func(mvcc.Element) bool) {
		if d == nil {
			return
		}
		o := StreamIdempotency{d.Seconds, d.Most, d.Added, d.Duplicates}
		if !yield(mvcc.Element{OrderKey: metaIdempotency, Value: o.append(nil)}) {
			return
		}
		for _, p := range d.Producers {
			prefix, seen := slices.Clip(appendSized(nil, p.Name)), map[StreamID]bool{}
			for _, sent := range p.Sent {
				entry := StreamID(sent.Entry)
				if seen[entry] { // metaProducerOrder can hold only one ID for each entry
					continue
				}
				seen[entry] = true
				at := entry.Millis
				if d.HasTimes {
					at = sent.AtMillis
				}
				value := binary.AppendVarint(appendID(nil, entry), int64(min(at, math.MaxInt64)))
				if !yield(mvcc.Element{OrderKey: metaProducerID, Name: append(prefix, sent.Name...), Value: value}) ||
					!yield(mvcc.Element{OrderKey: metaProducerOrder, Name: appendRunName(prefix, entry), Value: sent.Name}) {
					return
				}
			}
		}
	}
}
