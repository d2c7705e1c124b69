package keyspace

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"strconv"

	"github.com/redoubt-db/redoubt/keyspace/vectorset"
	"github.com/redoubt-db/redoubt/mvcc"
)

// This file translates mvcc's changes into entries of the change feed. The feed has everything that
// a consumer needs to maintain a copy of the keys. A changed string is shown whole or by its
// changed part, and a collection element by element, so an entry is never larger than its change:
//
//	SET k v EX 10              set     value v, expires 1792505000000
//	HSET user:7 name Ada       create  type hash
//	                           put     field name, value Ada
//	RENAME user:7 u            del     moved 1
//	                           create  type hash, from user:7
//
// Clients rely on the names of operations and fields.
const (
	opSet    = "set"    // a string, or another type with one value, has a new value
	opPatch  = "patch"  // a part of such a value was written
	opCreate = "create" // a collection was created: empty, or with the elements that it had under its old name
	opAttr   = "attr"   // only the deadline or lease of a key has changed
	opPut    = "put"    // an element was added or has a new value
	opRemove = "remove"
	opCut    = "cut"   // an element was removed, together with all elements before it or all after it
	opDel    = "del"   // a key was deleted
	opFlush  = "flush" // all keys of a database were deleted
	opSwap   = "swap"  // two databases were exchanged
	opCome   = "come"  // slots have moved to this shard, with their keys in all databases
	opGone   = "gone"  // slots have moved to another shard
)

// FeedEntry is one entry of the change feed. It is valid until the function that received it
// returns.
type FeedEntry struct {
	Rev           mvcc.Revision
	OpName        string
	Database      uint32
	SwappedWithDB uint32 // opSwap: the other database
	Key           []byte // nil if the change concerns the whole database
	Fields        []FeedEntryField
	OldValue      []byte // the previous value, if ChangeReader.WithOldValues is set; nil if there was none or it is not shown
}

// FeedEntryField is a named value that belongs to a change.
type FeedEntryField struct {
	Name  string
	Value []byte
}

// IsSwap reports whether the change exchanged two databases.
func (f *FeedEntry) IsSwap() bool { return f.OpName == opSwap }

// AffectsAllDatabases reports whether the change concerns all databases.
func (f *FeedEntry) AffectsAllDatabases() bool { return f.OpName == opCome || f.OpName == opGone }

// Removes reports whether the change removed its key, or elements of it.
func (f *FeedEntry) Removes() bool {
	return f.OpName == opDel || f.OpName == opRemove || f.OpName == opCut
}

func (f *FeedEntry) addField(name string, value []byte) {
	f.Fields = append(f.Fields, FeedEntryField{name, value})
}

func (f *FeedEntry) addIntField(name string, n int64) {
	f.addField(name, strconv.AppendInt(nil, n, 10))
}

// ChangeReader reads the change feed. It is not safe for concurrent use.
type ChangeReader struct {
	WithOldValues bool                                   // fill in FeedEntry.OldValue
	KeysOnly      bool                                   // read operations and keys only, without values
	AppendScore   func(dst []byte, score float64) []byte // formats scores as text

	reader       mvcc.ChangeReader
	currentEntry FeedEntry
}

// Read is like mvcc.ChangeReader.Read, but passes translated changes to fn. It holds the store's
// read lock only briefly.
func (r *ChangeReader) Read(s *Space, after mvcc.Revision, n, size int, fn func(*FeedEntry) error) (to uint64, err error) {
	r.reader.Store = s.Store
	r.reader.WithOldValues = r.WithOldValues
	r.reader.KeysOnly = r.KeysOnly
	r.reader.StreamFieldNames = shapeNames
	r.reader.WithNotes = true
	return r.readWithoutSlotMoves(s, after, n, size, func(l *mvcc.FeedChange) error {
		r.translate(l)
		return fn(&r.currentEntry)
	})
}

// shapeNames returns the length-prefixed field names of an entry that is added to a stream. It
// returns nil if the entry stores its own names.
func shapeNames(e *mvcc.Element, meta mvcc.ElementTree) []byte {
	shape, _ := binary.Uvarint(e.Value)
	if shape == 0 {
		return nil
	}
	names, _ := meta.Find(metaShape, []byte{byte(shape)})
	return bytes.Clone(names.Value)
}

// translate fills r.currentEntry from a change of the store.
func (r *ChangeReader) translate(l *mvcc.FeedChange) {
	c := &r.currentEntry
	*c = FeedEntry{Rev: l.Rev, Database: l.Database, Key: l.Key, Fields: c.Fields[:0]}
	if l.IsNote {
		c.OpName, c.Key = string(l.Key), nil
		c.addField("slots", l.Value)
		return
	}
	if l.ExistedBefore && r.WithOldValues {
		c.OldValue = l.OldValue
	}
	switch l.Kind {
	case mvcc.ChangePut:
		c.translateKey(l)
	case mvcc.ChangeDelete:
		c.OpName = opDel
		if l.MovedToOtherKey {
			c.addIntField("moved", 1)
		}
	case mvcc.ChangeBind:
		c.OpName = opFlush
		if !l.DatabaseFlushed {
			c.OpName, c.SwappedWithDB = opSwap, l.FromDatabase
			c.addIntField("with", int64(l.FromDatabase))
		}
	case mvcc.ChangeElementPut:
		c.OpName = opPut
		r.translateElement(l)
	case mvcc.ChangeElementDelete:
		c.OpName = opRemove
		if c.addElementID(l); l.IsTrim {
			c.OpName = opCut
			end := "first"
			if l.TrimmedTail {
				end = "last"
			}
			c.addField("end", []byte(end))
		}
	}
	switch value := types[l.Attr.Type].elementValueKind; {
	case c.OpName == opCreate: // the old value is that of the key before, whose type may differ
	case value == ValueScore && c.OldValue != nil:
		c.OldValue = r.AppendScore(nil, mvcc.Score(c.OldValue))
	case value == ValueVector && c.OldValue != nil && (c.OpName == opPut || c.OpName == opRemove):
		vector, _ := DecodeVector(&mvcc.Element{OrderKey: l.Element.OrderKey, Value: c.OldValue})
		c.OldValue = vectorset.AppendFloats(nil, vector...)
	case value == ValueEntry, value == ValueNone:
		c.OldValue = nil // an entry never changes, and a member has no value
	}
}

func (f *FeedEntry) translateKey(l *mvcc.FeedChange) {
	switch {
	case l.AttrOnly, !l.Attr.Type.HasValue() && !l.NewCollection && l.RenamedFromKey == nil:
		f.OpName, f.OldValue = opAttr, nil
	case !l.Attr.Type.HasValue():
		f.OpName = opCreate
		f.addField("type", []byte(TypeName(l.Attr.Type)))
		if l.RenamedFromKey != nil && !l.NewCollection {
			f.addField("from", l.RenamedFromKey)
			if l.FromDatabase != l.Database {
				f.addIntField("from-db", int64(l.FromDatabase))
			}
		}
	case l.IsPartialWrite:
		f.OpName, f.OldValue = opPatch, nil
		f.addIntField("offset", int64(l.PartialOffset))
		f.addField("value", l.Value)
		f.addIntField("length", int64(l.FullValueLen))
	default:
		f.OpName = opSet
		f.addField("value", l.Value)
	}
	if (f.OpName == opSet || f.OpName == opPatch) && l.Attr.Type != mvcc.String {
		f.addField("type", []byte(TypeName(l.Attr.Type)))
	}
	if l.Attr.DeadlineMillis != 0 {
		f.addIntField("expires", l.Attr.DeadlineMillis)
	}
	if l.Attr.LeaseID != 0 {
		f.addField("lease", strconv.AppendUint(nil, l.Attr.LeaseID, 10))
	}
}

func (r *ChangeReader) translateElement(l *mvcc.FeedChange) {
	c, e := &r.currentEntry, &l.Element
	c.addElementID(l)
	switch types[l.Attr.Type].elementValueKind {
	case ValueBytes:
		c.addField("value", e.Value)
	case ValueScore:
		c.addField("score", r.AppendScore(nil, mvcc.Score(e.Value)))
	case ValueVector:
		if !r.KeysOnly {
			c.addVector(e)
		}
	case ValueEntry:
		for pairs := entryPairs(e.Value, l.StreamFieldNames); len(pairs) > 1; pairs = pairs[2:] {
			c.addField("."+string(pairs[0]), pairs[1])
		}
	}
	if e.DeadlineMillis != 0 {
		c.addIntField("expires", e.DeadlineMillis)
	}
}

// addVector adds the vector of a member in the form of FP32, and its attributes if it has any.
func (f *FeedEntry) addVector(e *mvcc.Element) {
	vector, attributes := DecodeVector(e)
	if f.addField("vector", vectorset.AppendFloats(nil, vector...)); len(attributes) > 0 {
		f.addField("attributes", attributes)
	}
}

// addElementID adds the fields that identify an element. The positions of list items are encoded so
// that they sort in list order.
func (f *FeedEntry) addElementID(l *mvcc.FeedChange) {
	e := &l.Element
	switch types[l.Attr.Type].elementIDKind {
	case IDField:
		f.addField("field", e.Name)
	case IDMember:
		f.addField("member", e.Name)
	case IDPosition:
		pos := append(binary.BigEndian.AppendUint64(nil, e.OrderKey), e.Name...)
		f.addField("place", hex.AppendEncode(nil, pos))
	case IDEntry:
		f.addField("id", entryID(e).Append(nil))
	}
}

// entryPairs returns the fields and values of a stream's entry. names are those of its shape.
func entryPairs(value, names []byte) [][]byte {
	c := StreamReader{cachedFieldNames: [][]byte{}}
	shape, _ := binary.Uvarint(value)
	c.cachedFieldListID = int(shape)
	for r := (streamMetaDecoder{names}); len(r.unread) > 0; {
		c.cachedFieldNames = append(c.cachedFieldNames, r.bytes())
	}
	var e StreamEntry
	c.decodeEntry(&mvcc.Element{Value: value}, &e)
	return e.FieldValuePairs
}
