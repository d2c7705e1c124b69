package keyspace

import (
	"encoding/binary"

	"github.com/redoubt-db/redoubt/mvcc"
	"github.com/redoubt-db/redoubt/rdb"
)

// streamFiller writes a stream from its first entry to its last, with the same result as
// Stream.restore. It remembers what it has written, where Stream.restore reads that from the store.
type streamFiller struct {
	f         *mvcc.Filler
	shapes    [][]byte // shape number 1 is at index 0
	lastShape int      // the shape of the previous entry
	lastPairs [][]byte // the fields and values of the previous entry
	buf       []byte
	name      []byte
}

func (s *streamFiller) fill(d *rdb.StreamValue) error {
	for i := range d.Entries {
		if err := s.addEntry(&d.Entries[i]); err != nil {
			return err
		}
	}
	head := streamHead{last: StreamID(d.Last), maxDeleted: StreamID(d.MaxDeleted), removed: d.Added - uint64(len(d.Entries)),
		removedAt: s.f.Revision()}
	if err := s.addMeta(metaHead, nil, head.append(s.buf[:0])); err != nil {
		return err
	}
	for i := range d.Groups {
		if err := s.addGroup(&d.Groups[i]); err != nil {
			return err
		}
	}
	for e := range idempotencyMeta(d.Once) {
		if err := s.f.AddStreamMeta(&e); err != nil {
			return err
		}
	}
	return nil
}

func (s *streamFiller) addMeta(major uint64, name, value []byte) error {
	return s.f.AddStreamMeta(&mvcc.Element{Major: major, Name: name, Value: value})
}

func (s *streamFiller) addEntry(e *rdb.Entry) error {
	shape, err := s.shapeFor(e.Pairs)
	if err != nil {
		return err
	}
	s.lastShape, s.lastPairs = shape, e.Pairs
	s.buf = binary.AppendUvarint(s.buf[:0], uint64(shape))
	for i, b := range e.Pairs {
		if shape == 0 || i%2 == 1 {
			s.buf = appendSized(s.buf, b)
		}
	}
	s.name = appendSeq(s.name[:0], e.ID.Seq)
	return s.f.Add(&mvcc.Element{Major: e.ID.Millis, Name: s.name, Value: s.buf})
}

// shapeFor is Stream.shapeFor.
func (s *streamFiller) shapeFor(pairs [][]byte) (int, error) {
	if s.lastShape > 0 && sameNames(s.shapes[s.lastShape-1], pairs) {
		return s.lastShape, nil
	}
	if s.lastShape > 0 || len(s.lastPairs) != len(pairs) {
		return 0, nil
	}
	for i := 0; i < len(pairs); i += 2 {
		if string(s.lastPairs[i]) != string(pairs[i]) {
			return 0, nil
		}
	}
	for i, names := range s.shapes {
		if sameNames(names, pairs) {
			return i + 1, nil
		}
	}
	shape := len(s.shapes) + 1
	if shape == shapesMax {
		return 0, nil
	}
	var names []byte
	for i := 0; i < len(pairs); i += 2 {
		names = appendSized(names, pairs[i])
	}
	s.shapes = append(s.shapes, names)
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
		s.name = append(append(s.name[:0], prefix...), m.Name...)
		if err := s.addMeta(metaConsumer, s.name, binary.AppendVarint(binary.AppendVarint(nil, m.Seen), max(m.Active, 0))); err != nil {
			return err
		}
	}
	var run []StreamPending
	for _, p := range g.Pending {
		next := StreamPending{ID: StreamID(p.ID), Consumer: g.Consumers[p.Consumer].Name, Delivered: p.Delivered, Deliveries: p.Deliveries}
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

func (s *streamFiller) addRun(prefix []byte, run []StreamPending) error {
	s.name = appendRunName(append(s.name[:0], prefix...), run[0].ID)
	s.buf = appendPendingRun(s.buf[:0], run[0].ID, run)
	return s.addMeta(metaRun, s.name, s.buf)
}
