package keyspace

import (
	"encoding/binary"

	"github.com/redoubt-db/redoubt/mvcc"
	"github.com/redoubt-db/redoubt/rdb"
)

// streamFiller writes a stream from its first entry to its last, with the same result as Stream.restore. It remembers what it has written,
// where Stream.restore reads that from the store.
type streamFiller struct {
	f      *mvcc.Filler
	shapes [][]byte // from number 1 on
	last   int      // the shape of the previous entry,
	pairs  [][]byte // and its fields and values
	room   []byte
	name   []byte
}

func (s *streamFiller) fill(d *rdb.StreamValue) error {
	for i := range d.Entries {
		if err := s.entry(&d.Entries[i]); err != nil {
			return err
		}
	}
	head := streamHead{last: StreamID(d.Last), deleted: StreamID(d.MaxDeleted), removed: d.Added - uint64(len(d.Entries)), at: s.f.Revision()}
	if err := s.side(sideHead, nil, head.append(s.room[:0])); err != nil {
		return err
	}
	for i := range d.Groups {
		if err := s.group(&d.Groups[i]); err != nil {
			return err
		}
	}
	for e := range onceSides(d.Once) {
		if err := s.f.AddSide(&e); err != nil {
			return err
		}
	}
	return nil
}

func (s *streamFiller) side(major uint64, name, value []byte) error {
	return s.f.AddSide(&mvcc.Element{Major: major, Name: name, Value: value})
}

func (s *streamFiller) entry(e *rdb.Entry) error {
	shape, err := s.shapeFor(e.Pairs)
	if err != nil {
		return err
	}
	s.last, s.pairs = shape, e.Pairs
	s.room = binary.AppendUvarint(s.room[:0], uint64(shape))
	for i, b := range e.Pairs {
		if shape == 0 || i%2 == 1 {
			s.room = appendSized(s.room, b)
		}
	}
	s.name = appendSeq(s.name[:0], e.ID.Seq)
	return s.f.Add(&mvcc.Element{Major: e.ID.Millis, Name: s.name, Value: s.room})
}

// shapeFor is Stream.shapeFor.
func (s *streamFiller) shapeFor(pairs [][]byte) (int, error) {
	if s.last > 0 && sameNames(s.shapes[s.last-1], pairs) {
		return s.last, nil
	}
	if s.last > 0 || len(s.pairs) != len(pairs) {
		return 0, nil
	}
	for i := 0; i < len(pairs); i += 2 {
		if string(s.pairs[i]) != string(pairs[i]) {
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
	return shape, s.side(sideShape, []byte{byte(shape)}, names)
}

func (s *streamFiller) group(g *rdb.Group) error {
	err := s.side(sideGroup, g.Name, binary.AppendVarint(appendID(nil, StreamID(g.Last)), g.Read))
	if err != nil {
		return err
	}
	prefix := appendSized(nil, g.Name)
	for _, m := range g.Consumers {
		if holdsReleased(&m) {
			continue
		}
		s.name = append(append(s.name[:0], prefix...), m.Name...)
		if err := s.side(sideConsumer, s.name, binary.AppendVarint(binary.AppendVarint(nil, m.Seen), max(m.Active, 0))); err != nil {
			return err
		}
	}
	var run []StreamPending
	for _, p := range g.Pending {
		next := StreamPending{ID: StreamID(p.ID), Consumer: g.Consumers[p.Consumer].Name, Delivered: p.Delivered, Deliveries: p.Deliveries}
		if len(run) > 0 && (len(run) == runMax || !next.like(&run[0])) {
			if err := s.run(prefix, run); err != nil {
				return err
			}
			run = run[:0]
		}
		run = append(run, next)
	}
	if len(run) == 0 {
		return nil
	}
	return s.run(prefix, run)
}

func (s *streamFiller) run(prefix []byte, run []StreamPending) error {
	s.name = appendRunName(append(s.name[:0], prefix...), run[0].ID)
	s.room = appendPendingRun(s.room[:0], run[0].ID, run)
	return s.side(sideRun, s.name, s.room)
}
