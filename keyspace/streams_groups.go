package keyspace

import (
	"encoding/binary"
	"math"

	"github.com/redoubt-db/redoubt/mvcc"
)

// StreamGroup is a consumer group.
type StreamGroup struct {
	Name []byte
	Last StreamID // the last one delivered
	Read int64    // number of entries read, as Redis counts them; -1 if it is not known
}

// StreamConsumer is one consumer of a group.
type StreamConsumer struct {
	Name   []byte
	Seen   int64 // time of its last request, in milliseconds of log time
	Active int64 // when it last got an entry; 0 means never
}

func (g *StreamGroup) decode(e *mvcc.Element) {
	r := sideReader{e.Value}
	g.Name, g.Last, g.Read = e.Name, r.id(), r.signed()
}

// Group returns the group with that name.
func (c *StreamContent) Group(name []byte) (g StreamGroup, ok bool) {
	e, ok := c.c.Side.Find(sideGroup, name)
	if ok {
		g.decode(&e)
	}
	return g, ok
}

// Groups returns all groups, by name.
func (c *StreamContent) Groups() (list []StreamGroup) {
	c.sides(sideGroup, nil, nil, func(_ []byte, e *mvcc.Element) bool {
		list = append(list, StreamGroup{})
		list[len(list)-1].decode(e)
		return true
	})
	return list
}

// GroupCount returns how many groups there are.
func (c *StreamContent) GroupCount() int { return c.sideCount(sideGroup, nil) }

// Lag returns how many entries the group has not read yet.
func (c *StreamContent) Lag(g *StreamGroup) int {
	next, ok := g.Last.Next()
	if !ok {
		return 0
	}
	return c.Len() - c.rank(next)
}

// ShownLag is Lag as XINFO shows it. Redis trusts ENTRIESREAD, so a number that is too high lowers the lag, even below zero.
func (c *StreamContent) ShownLag(g *StreamGroup) int64 {
	lag, deleted := int64(c.Lag(g)), c.Deleted()
	counted := g.Read != noRead && c.Added() > 0 && (deleted.IsZero() || deleted.Compare(g.Last) < 0)
	if counted && c.view.Since(SemanticsOfRedis8) {
		return min(lag, int64(c.Added())-g.Read)
	}
	return lag
}

// Consumers returns the consumers of a group, by name.
func (c *StreamContent) Consumers(group []byte) (list []StreamConsumer) {
	c.sides(sideConsumer, appendSized(nil, group), nil, func(name []byte, e *mvcc.Element) bool {
		r := sideReader{e.Value}
		list = append(list, StreamConsumer{name, r.signed(), r.signed()})
		return true
	})
	return list
}

// ConsumerCount returns how many consumers a group has.
func (c *StreamContent) ConsumerCount(group []byte) int {
	return c.sideCount(sideConsumer, appendSized(nil, group))
}

// Consumer returns the consumer with that name.
func (c *StreamContent) Consumer(group, name []byte) (found StreamConsumer, ok bool) {
	e, ok := c.c.Side.Find(sideConsumer, append(appendSized(nil, group), name...))
	if ok {
		r := sideReader{e.Value}
		found = StreamConsumer{name, r.signed(), r.signed()}
	}
	return found, ok
}

// PutGroup creates or changes a group.
func (s *Stream) PutGroup(g *StreamGroup) {
	s.room = binary.AppendVarint(appendID(s.room[:0], g.Last), g.Read)
	s.putSide(sideGroup, g.Name, s.room)
}

// DropGroup removes a group with its consumers and pending entries.
func (s *Stream) DropGroup(name []byte) {
	for _, major := range [...]uint64{sideConsumer, sideRun} {
		s.dropSides(major, appendSized(nil, name))
	}
	s.dropSide(sideGroup, name)
}

// PutConsumer creates or changes a consumer.
func (s *Stream) PutConsumer(group []byte, m *StreamConsumer) {
	s.room = append(appendSized(s.room[:0], group), m.Name...)
	name := len(s.room)
	s.room = binary.AppendVarint(binary.AppendVarint(s.room, m.Seen), m.Active)
	s.putSide(sideConsumer, s.room[:name], s.room[name:])
}

// seenMillis is how old a consumer's time must be before it is written again. Otherwise each call of a consumer that polls would be a change.
const seenMillis = 100

// See notes a request of a consumer, and whether it got an entry. It creates the consumer if necessary, and reports whether it did.
func (s *Stream) See(group, name []byte, active bool) (made bool) {
	c := s.Content()
	m, had := c.Consumer(group, name)
	now := s.tx.now
	if had && now-m.Seen < seenMillis && (!active || now-m.Active < seenMillis) {
		return false
	}
	m.Name, m.Seen = name, now
	if active {
		m.Active = now
	}
	s.PutConsumer(group, &m)
	return !had
}

// DropConsumer removes a consumer with its pending entries, and returns how many there were.
func (s *Stream) DropConsumer(group, name []byte) (pending int) {
	c := s.Content()
	var ids []StreamID
	c.Pending(group, StreamID{}, StreamIDMax(), func(p *StreamPending) bool {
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
	s.dropSide(sideConsumer, append(appendSized(nil, group), name...))
	return len(ids)
}

// The number of entries read, as Redis counts them. Redis computes the lag of a group from it, and it is part of dumps. It is known as long as
// no entry that the group still has to read was deleted from the middle.

// noRead stands for an unknown number of entries read.
const noRead = -1

// advance moves a group behind an entry that it reads. The entry must exist, and deleted is the greatest id that was ever deleted.
func (c *StreamContent) advance(g *StreamGroup, id, deleted StreamID) {
	if id.Compare(g.Last) <= 0 {
		return
	}
	if g.Read != noRead && (deleted.IsZero() || deleted.Compare(id) < 0) {
		g.Read = min(g.Read, math.MaxInt64-1) + 1
	} else {
		g.Read = c.readUpTo(id, deleted)
	}
	g.Last = id
}

// readUpTo returns how many entries were ever added up to an existing id, or -1 if that is not known.
func (c *StreamContent) readUpTo(id, deleted StreamID) int64 {
	switch {
	case id == c.LastID():
		return int64(min(c.Added(), math.MaxInt64))
	case id == c.FirstID() && deleted.Compare(id) < 0:
		return int64(c.Added()) - int64(c.Len()) + 1
	}
	return noRead
}

// Deliver gives a consumer entries that its group has not read yet, by their ids. If pending is true, they wait for its acknowledgement.
func (s *Stream) Deliver(g StreamGroup, consumer []byte, ids []StreamID, pending bool) {
	c, group := s.Content(), g.Name
	deleted := c.Deleted()
	for _, id := range ids {
		c.advance(&g, id, deleted)
	}
	s.PutGroup(&g)
	if !pending {
		return
	}
	e := s.EditPending(group)
	for _, id := range ids {
		e.Put(StreamPending{ID: id, Consumer: consumer, Delivered: s.tx.now, Deliveries: 1})
	}
	e.Flush()
}
