package keyspace

import (
	"encoding/binary"
	"math"

	"github.com/redoubt-db/redoubt/mvcc"
)

// StreamGroup is a consumer group.
type StreamGroup struct {
	Name            []byte
	LastDeliveredID StreamID // the last one delivered
	EntriesRead     int64    // number of entries read, as Redis counts them; -1 if it is not known
}

// StreamConsumer is one consumer of a group.
type StreamConsumer struct {
	Name           []byte
	SeenAtMillis   int64 // time of its last request, in milliseconds of log time
	ActiveAtMillis int64 // when it last got an entry; 0 means never
}

func (g *StreamGroup) decode(e *mvcc.Element) {
	r := streamMetaDecoder{e.Value}
	g.Name = e.Name
	g.LastDeliveredID = r.id()
	g.EntriesRead = r.signed()
}

// Group returns the group with that name.
func (s *StreamReader) Group(name []byte) (g StreamGroup, ok bool) {
	e, ok := s.collection.StreamMeta.Find(metaGroup, name)
	if ok {
		g.decode(&e)
	}
	return g, ok
}

// Groups returns all groups, by name.
func (s *StreamReader) Groups() (list []StreamGroup) {
	s.eachMeta(metaGroup, nil, nil, func(_ []byte, e *mvcc.Element) bool {
		list = append(list, StreamGroup{})
		list[len(list)-1].decode(e)
		return true
	})
	return list
}

// GroupCount returns how many groups there are.
func (s *StreamReader) GroupCount() int { return s.countMeta(metaGroup, nil) }

// Lag returns how many entries the group has not read yet.
func (s *StreamReader) Lag(g *StreamGroup) int {
	next, ok := g.LastDeliveredID.Next()
	if !ok {
		return 0
	}
	return s.Len() - s.rank(next)
}

// ShownLag is Lag as XINFO shows it. Redis trusts ENTRIESREAD, so a number that is too high lowers
// the lag, even below zero.
func (s *StreamReader) ShownLag(g *StreamGroup) int64 {
	lag, deleted := int64(s.Lag(g)), s.MaxDeletedID()
	counted := g.EntriesRead != entriesReadUnknown && s.Added() > 0 && (deleted.IsZero() || deleted.Compare(g.LastDeliveredID) < 0)
	if counted && s.view.Since(SemanticsOfRedis8) {
		return min(lag, int64(s.Added())-g.EntriesRead)
	}
	return lag
}

// Consumers returns the consumers of a group, by name.
func (s *StreamReader) Consumers(group []byte) (list []StreamConsumer) {
	s.eachMeta(metaConsumer, appendSized(nil, group), nil, func(name []byte, e *mvcc.Element) bool {
		r := streamMetaDecoder{e.Value}
		list = append(list, StreamConsumer{name, r.signed(), r.signed()})
		return true
	})
	return list
}

// ConsumerCount returns how many consumers a group has.
func (s *StreamReader) ConsumerCount(group []byte) int {
	return s.countMeta(metaConsumer, appendSized(nil, group))
}

// Consumer returns the consumer with that name.
func (s *StreamReader) Consumer(group, name []byte) (found StreamConsumer, ok bool) {
	e, ok := s.collection.StreamMeta.Find(metaConsumer, append(appendSized(nil, group), name...))
	if ok {
		r := streamMetaDecoder{e.Value}
		found = StreamConsumer{name, r.signed(), r.signed()}
	}
	return found, ok
}

// PutGroup creates or changes a group.
func (s *StreamWriter) PutGroup(g *StreamGroup) {
	s.buf = binary.AppendVarint(appendID(s.buf[:0], g.LastDeliveredID), g.EntriesRead)
	s.putMeta(metaGroup, g.Name, s.buf)
}

// DropGroup removes a group with its consumers and pending entries.
func (s *StreamWriter) DropGroup(name []byte) {
	for _, major := range [...]uint64{metaConsumer, metaRun} {
		s.deleteMetaPrefix(major, appendSized(nil, name))
	}
	s.deleteMeta(metaGroup, name)
}

// PutConsumer creates or changes a consumer.
func (s *StreamWriter) PutConsumer(group []byte, m *StreamConsumer) {
	s.buf = append(appendSized(s.buf[:0], group), m.Name...)
	name := len(s.buf)
	s.buf = binary.AppendVarint(binary.AppendVarint(s.buf, m.SeenAtMillis), m.ActiveAtMillis)
	s.putMeta(metaConsumer, s.buf[:name], s.buf[name:])
}

// seenResolutionMillis is how old a consumer's timestamp must be before it is written again.
// Otherwise each call of a polling consumer would be a change.
const seenResolutionMillis = 100

// TouchConsumer records a request of a consumer, and whether it got an entry. It creates the
// consumer if necessary, and reports whether it did.
func (s *StreamWriter) TouchConsumer(group, name []byte, active bool) (created bool) {
	c := s.Content()
	m, existed := c.Consumer(group, name)
	now := s.tx.nowMillis
	if existed && now-m.SeenAtMillis < seenResolutionMillis && (!active || now-m.ActiveAtMillis < seenResolutionMillis) {
		return false
	}
	m.Name, m.SeenAtMillis = name, now
	if active {
		m.ActiveAtMillis = now
	}
	s.PutConsumer(group, &m)
	return !existed
}

// pollResolutionMillis is seenResolutionMillis for an XREADGROUP that finds no entry. Such a call
// otherwise needs no log entry, so this limits what an idle worker writes.
const pollResolutionMillis = 3000

// MustRecordPoll reports whether an XREADGROUP that finds no entry has to call TouchConsumer.
func (s *StreamReader) MustRecordPoll(group, consumer []byte, nowMillis int64) bool {
	m, exists := s.Consumer(group, consumer)
	return !exists || nowMillis-m.SeenAtMillis >= pollResolutionMillis
}

// MustRecordPoll is StreamReader.MustRecordPoll for a key that GroupReady has accepted. It counts
// no lookup.
func (v *View) MustRecordPoll(key, group, consumer []byte) bool {
	it, _ := v.storeView.Lookup(v.keyspace, key)
	s := StreamReader{collection: v.storeView.Collection(it)}
	return s.MustRecordPoll(group, consumer, v.Clock())
}

// DropConsumer removes a consumer with its pending entries, and returns how many there were.
func (s *StreamWriter) DropConsumer(group, name []byte) (pending int) {
	c := s.Content()
	var ids []StreamID
	c.PendingOf(group, name, StreamID{}, StreamIDMax(), func(p *PendingEntry) bool {
		if string(p.Consumer) == string(name) {
			ids = append(ids, p.ID)
		}
		return true
	})
	e := s.EditPending(group)
	for _, id := range ids {
		e.Remove(id)
	}
	e.Flush()
	s.deleteMeta(metaConsumer, append(appendSized(nil, group), name...))
	return len(ids)
}

// The number of entries read, as Redis counts them. Redis computes the lag of a group from it, and
// it is part of dumps. It is known as long as no entry that the group still has to read was deleted
// from the middle.

// entriesReadUnknown stands for an unknown number of entries read.
const entriesReadUnknown = -1

// advance moves a group's position to an entry that it reads. The entry must exist, and deleted is
// the greatest ID that was ever deleted.
func (s *StreamReader) advance(g *StreamGroup, id, deleted StreamID) {
	if id.Compare(g.LastDeliveredID) <= 0 {
		return
	}
	if g.EntriesRead != entriesReadUnknown && (deleted.IsZero() || deleted.Compare(id) < 0) {
		g.EntriesRead = min(g.EntriesRead, math.MaxInt64-1) + 1
	} else {
		g.EntriesRead = s.readUpTo(id, deleted)
	}
	g.LastDeliveredID = id
}

// readUpTo returns how many entries were ever added up to an existing id, or -1 if that is not
// known.
func (s *StreamReader) readUpTo(id, deleted StreamID) int64 {
	switch {
	case id == s.LastID():
		return int64(min(s.Added(), math.MaxInt64))
	case id == s.FirstID() && deleted.Compare(id) < 0:
		return int64(s.Added()) - int64(s.Len()) + 1
	}
	return entriesReadUnknown
}

// Deliver gives a consumer entries that its group has not read yet, by their ids. If pending is
// true, they wait for its acknowledgement.
func (s *StreamWriter) Deliver(g StreamGroup, consumer []byte, ids []StreamID, pending bool) {
	c, group := s.Content(), g.Name
	deleted := c.MaxDeletedID()
	for _, id := range ids {
		c.advance(&g, id, deleted)
	}
	s.PutGroup(&g)
	if !pending {
		return
	}
	e := s.EditPending(group)
	for _, id := range ids {
		e.Put(PendingEntry{ID: id, Consumer: consumer, DeliveredAtMillis: s.tx.nowMillis, DeliveryCount: 1})
	}
	e.Flush()
}
