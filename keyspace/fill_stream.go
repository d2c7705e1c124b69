package keyspace

import (
	"encoding/binary"

	"github.com/redoubt-db/redoubt/mvcc"
	"github.com/redoubt-db/redoubt/rdb"
)

// streamFiller writes a stream from its first entry to its last, with the same result as
// StreamWriter.restore. It remembers what it has written, where StreamWriter.restore reads that
// from the store.
type streamFiller struct {
	storeFiller         *mvcc.BulkLoader
	fieldNameLists      [][]byte // shape number 1 is at index 0
	lastFieldListID     int      // the shape of the previous entry
	lastFieldValuePairs [][]byte // the fields and values of the previous entry
	buf                 []byte
	nameBuf             []byte
}

func (s *streamFiller) fill(d *rdb.StreamValue) error {
	for i := range d.Entries {
		if err := s.addEntry(&d.Entries[i]); err != nil {
			return err
		}
	}
	head := streamHeader{lastID: StreamID(d.Last), maxDeletedID: StreamID(d.MaxDeleted), removedCount: d.Added - uint64(len(d.Entries)),
		lastRemovalRev: s.storeFiller.Revision()}
	if err := s.addMeta(metaHead, nil, head.append(s.buf[:0])); err != nil {
		return err
	}
	for i := range d.Groups {
		if err := s.addGroup(&d.Groups[i]); err != nil {
			return err
		}
	}
	for e := range idempotencyMeta(d.Once) {
		if err := s.storeFiller.AddStreamMeta(&e); err != nil {
			return err
		}
	}
	return nil
}

func (s *streamFiller) addMeta(major uint64, name, value []byte) error {
	return s.storeFiller.AddStreamMeta(&mvcc.Element{OrderKey: major, Name: name, Value: value})
}

func (s *streamFiller) addEntry(e *rdb.Entry) error {
	shape, err := s.shapeFor(e.Pairs)
	if err != nil {
		return err
	}
	s.lastFieldListID, s.lastFieldValuePairs = shape, e.Pairs
	s.buf = binary.AppendUvarint(s.buf[:0], uint64(shape))
	for i, b := range e.Pairs {
		if shape == 0 || i%2 == 1 {
			s.buf = appendSized(s.buf, b)
		}
	}
	s.nameBuf = appendSeq(s.nameBuf[:0], e.ID.Seq)
	return s.storeFiller.Add(&mvcc.Element{OrderKey: e.ID.Millis, Name: s.nameBuf, Value: s.buf})
}

// shapeFor is StreamWriter.shapeFor.
func (s *streamFiller) shapeFor(pairs [][]byte) (int, error) {
	if s.lastFieldListID > 0 && sameNames(s.fieldNameLists[s.lastFieldListID-1], pairs) {
		return s.lastFieldListID, nil
	}
	if s.lastFieldListID > 0 || len(s.lastFieldValuePairs) != len(pairs) {
		return 0, nil
	}
	for i := 0; i < len(pairs); i += 2 {
		if string(s.lastFieldValuePairs[i]) != string(pairs[i]) {
			return 0, nil
		}
	}
	for i, names := range s.fieldNameLists {
		if sameNames(names, pairs) {
			return i + 1, nil
		}
	}
	shape := len(s.fieldNameLists) + 1
	if shape == shapesMax {
		return 0, nil
	}
	var names []byte
	for i := 0; i < len(pairs); i += 2 {
		names = appendSized(names, pairs[i])
	}
	s.fieldNameLists = append(s.fieldNameLists, names)
	return shape, s.addMeta(metaShape, []byte{byte(shape)}, names)
}

func (s *streamFiller) addGroup(g *rdb.Group) error {
	err := s.addMeta(metaGroup, g.Name, binary.AppendVarint(appendID(nil, StreamID(g.Last)), g.Read))
	if err != nil {
		return err
	}
	prefix := appendSized(nil, g.Name)
	for _, m := range g.Consumers {
		if isReleasedPlaceholder(&m) {
			continue
		}
		s.nameBuf = append(append(s.nameBuf[:0], prefix...), m.Name...)
		if err := s.addMeta(metaConsumer, s.nameBuf, binary.AppendVarint(binary.AppendVarint(nil, m.Seen), max(m.Active, 0))); err != nil {
			return err
		}
	}
	var run []PendingEntry
	for _, p := range g.Pending {
		next := PendingEntry{ID: StreamID(p.ID), Consumer: g.Consumers[p.Consumer].Name, DeliveredAtMillis: p.Delivered,
			DeliveryCount: p.Deliveries}
		if len(run) > 0 && (len(run) == runMax || !next.canShareRun(&run[0])) {
			if err := s.addRun(prefix, run); err != nil {
				return err
			}
			run = run[:0]
		}
		run = append(run, next)
	}
	if len(run) == 0 {
		return nil
	}
	return s.addRun(prefix, run)
}

func (s *streamFiller) addRun(prefix []byte, run []PendingEntry) error {
	s.nameBuf = appendRunName(append(s.nameBuf[:0], prefix...), run[0].ID)
	s.buf = appendPendingRun(s.buf[:0], run[0].ID, run)
	return s.addMeta(metaRun, s.nameBuf, s.buf)
}
