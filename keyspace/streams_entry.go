package keyspace

import (
	"encoding/binary"
	"slices"

	"github.com/redoubt-db/redoubt/mvcc"
)

// The value of an entry is a shape number, followed by length-prefixed strings. A shape is a list
// of field names. Most entries of a stream share one, so they store only their values. Shape 0
// means none: the entry then stores names and values alternately.
//
//	XADD s * a 1 b 2     0 a 1 b 2
//	XADD s * a 3 b 4     1 3 4         and shape 1 is a b
//	XADD s * a 5 b 6     1 5 6
//
// A shape is created when an entry has the same names as the previous one, so names that never
// repeat create none. Shapes last as long as the stream, because historical views may need them.
const shapesMax = 64 // including 0, which stands for none

// appendEntry appends the value of an entry that becomes the last one. Fields and values alternate
// in pairs.
func (s *StreamWriter) appendEntry(dst []byte, pairs [][]byte) []byte {
	shape := s.shapeFor(pairs)
	dst = binary.AppendUvarint(dst, uint64(shape))
	for i, b := range pairs {
		if shape == 0 || i%2 == 1 {
			dst = appendSized(dst, b)
		}
	}
	return dst
}

// shapeFor returns the shape for the next entry, or 0 if none fits.
func (s *StreamWriter) shapeFor(pairs [][]byte) int {
	last, ok := s.tx.storeTx.End(&s.item, true)
	if !ok {
		return 0
	}
	value := s.tx.ElementValue(&last)
	r := streamMetaDecoder{value}
	shape := int(r.number())
	c := s.Content()
	if shape > 0 {
		if !sameNames(c.shape(shape), pairs) {
			return 0
		}
		return shape
	}
	for i := 0; i < len(pairs); i += 2 {
		if len(r.unread) == 0 || string(r.bytes()) != string(pairs[i]) {
			return 0
		}
		r.bytes()
	}
	if len(r.unread) > 0 {
		return 0
	}
	for shape = 1; shape < shapesMax; shape++ {
		names := c.shape(shape)
		if names == nil {
			break
		}
		if sameNames(names, pairs) {
			return shape
		}
	}
	if shape == shapesMax {
		return 0
	}
	var names []byte
	for i := 0; i < len(pairs); i += 2 {
		names = appendSized(names, pairs[i])
	}
	s.putMeta(metaShape, []byte{byte(shape)}, names)
	return shape
}

// sameNames reports whether an entry has the fields of a shape.
func sameNames(shape []byte, pairs [][]byte) bool {
	r := streamMetaDecoder{shape}
	for i := 0; i < len(pairs); i += 2 {
		if len(r.unread) == 0 || string(r.bytes()) != string(pairs[i]) {
			return false
		}
	}
	return len(r.unread) == 0
}

// shape returns the length-prefixed names of a shape, or nil if there is none.
func (s *StreamReader) shape(number int) []byte {
	e, ok := s.collection.StreamMeta.Find(metaShape, []byte{byte(number)})
	if !ok {
		return nil
	}
	return e.Value
}

// StreamEntry is an entry. Fields and values alternate. It aliases the store.
type StreamEntry struct {
	ID              StreamID
	FieldValuePairs [][]byte
}

// decodeEntry decodes an entry into a StreamEntry, and reuses its FieldValuePairs slice.
func (s *StreamReader) decodeEntry(e *mvcc.Element, into *StreamEntry) {
	into.ID, into.FieldValuePairs = entryID(e), into.FieldValuePairs[:0]
	r := streamMetaDecoder{s.value(e)}
	shape := int(r.number())
	if shape == 0 {
		for len(r.unread) > 0 {
			into.FieldValuePairs = append(into.FieldValuePairs, r.bytes())
		}
		return
	}
	if shape != s.cachedFieldListID || s.cachedFieldNames == nil {
		s.cachedFieldListID, s.cachedFieldNames = shape, s.cachedFieldNames[:0]
		for names := (streamMetaDecoder{s.shape(shape)}); len(names.unread) > 0; {
			s.cachedFieldNames = append(s.cachedFieldNames, names.bytes())
		}
	}
	into.FieldValuePairs = slices.Grow(into.FieldValuePairs, 2*len(s.cachedFieldNames))
	for _, name := range s.cachedFieldNames {
		into.FieldValuePairs = append(into.FieldValuePairs, name, r.bytes())
	}
}

// historicalEntry returns an entry that a stream once had, read from its record. Shapes are never
// removed, so the current ones give its fields. The entry belongs to the caller.
func (v *View) historicalEntry(it mvcc.Item, e *mvcc.Element) (entry StreamEntry) {
	c := StreamReader{collection: mvcc.Collection{StreamMeta: v.storeView.CurrentStreamMeta(it)}}
	c.decodeEntry(e, &entry)
	for i, b := range entry.FieldValuePairs {
		entry.FieldValuePairs[i] = append([]byte{}, b...)
	}
	return entry
}
