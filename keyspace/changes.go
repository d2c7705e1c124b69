package keyspace

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"strconv"

	"github.com/redoubt-db/redoubt/mvcc"
)

// The log of changes in words. It has all that a follower needs to keep the same keys elsewhere. A changed string is shown whole or by its
// changed part, and a collection element by element, so an entry is never larger than its change:
//
//	SET k v EX 10              set     value v, expires 1792505000000
//	HSET user:7 name Ada       create  type hash
//	                           put     field name, value Ada
//	RENAME user:7 u            del     moved 1
//	                           create  type hash, from user:7
//
// The names of operations and fields are part of what clients rely on.
const (
	opSet    = "set"    // a string has a new value
	opPatch  = "patch"  // a part of a string was written
	opCreate = "create" // a collection was made: empty, or with the elements that it had under its old name
	opAttr   = "attr"   // only the deadline or lease of a key has changed
	opPut    = "put"    // an element was added or has a new value
	opRemove = "remove"
	opCut    = "cut"   // an element was removed, with all in front of it or all behind it
	opDel    = "del"   // a key was deleted
	opFlush  = "flush" // all keys of a database were deleted
	opSwap   = "swap"  // two databases were exchanged
	opCome   = "come"  // the shard has taken slots, with their keys in all databases
	opGone   = "gone"  // another shard has taken slots of this one
)

// Change is one change of the log. It is valid until the function that received it returns.
type Change struct {
	Rev      mvcc.Revision
	Op       string
	Database uint32
	With     uint32 // opSwap: the other database
	Key      []byte // nil if the change concerns the whole database
	Fields   []ChangeField
	Old      []byte // the previous value, if ChangeReader.Old is set; nil if there was none, or if it is not shown
}

// ChangeField is a named value that belongs to a change.
type ChangeField struct {
	Name  string
	Value []byte
}

// Swaps reports whether the change exchanged two databases.
func (c *Change) Swaps() bool { return c.Op == opSwap }

// Everywhere reports whether the change concerns all databases.
func (c *Change) Everywhere() bool { return c.Op == opCome || c.Op == opGone }

// Removes reports whether the change removed its key, or elements of it.
func (c *Change) Removes() bool { return c.Op == opDel || c.Op == opRemove || c.Op == opCut }

func (c *Change) tell(name string, value []byte) {
	c.Fields = append(c.Fields, ChangeField{name, value})
}

func (c *Change) tellNumber(name string, n int64) { c.tell(name, strconv.AppendInt(nil, n, 10)) }

// ChangeReader reads the log of changes. It is for one goroutine at a time.
type ChangeReader struct {
	Old   bool                                   // fill in Change.Old
	Keys  bool                                   // read operations and keys only, without values
	Score func(dst []byte, score float64) []byte // writes scores as text

	log    mvcc.ChangeReader
	change Change
}

// Read is mvcc.ChangeReader.Read, in words. It takes the store's read lock only for moments.
func (r *ChangeReader) Read(s *Space, after mvcc.Revision, n, size int, fn func(*Change) error) (to uint64, err error) {
	r.log.Store, r.log.Old, r.log.Keys, r.log.Look, r.log.Notes = s.Store, r.Old, r.Keys, shapeNames, true
	return r.readOwn(s, after, n, size, func(l *mvcc.Logged) error {
		r.put(l)
		return fn(&r.change)
	})
}

// shapeNames returns the field names of an entry that is added to a stream, each with its length in front. It returns nil if the entry has
// the names itself.
func shapeNames(e *mvcc.Element, side mvcc.Tree) []byte {
	shape, _ := binary.Uvarint(e.Value)
	if shape == 0 {
		return nil
	}
	names, _ := side.Find(sideShape, []byte{byte(shape)})
	return bytes.Clone(names.Value)
}

// put translates a change into words.
func (r *ChangeReader) put(l *mvcc.Logged) {
	c := &r.change
	*c = Change{Rev: l.Rev, Database: l.Database, Key: l.Key, Fields: c.Fields[:0]}
	if l.Note {
		c.Op, c.Key = string(l.Key), nil
		c.tell("slots", l.Value)
		return
	}
	if l.Had && r.Old {
		c.Old = l.Was
	}
	switch l.Kind {
	case mvcc.ChangePut:
		c.putKey(l)
	case mvcc.ChangeDelete:
		c.Op = opDel
		if l.Moved {
			c.tellNumber("moved", 1)
		}
	case mvcc.ChangeBind:
		c.Op = opFlush
		if !l.Dropped {
			c.Op, c.With = opSwap, l.FromDatabase
			c.tellNumber("with", int64(l.FromDatabase))
		}
	case mvcc.ChangeElementPut:
		c.Op = opPut
		r.putElement(l)
	case mvcc.ChangeElementDelete:
		c.Op = opRemove
		if c.tellPlace(l); l.Cut {
			c.Op = opCut
			end := "first"
			if l.Last {
				end = "last"
			}
			c.tell("end", []byte(end))
		}
	}
	if c.Old != nil && l.Attr.Type == mvcc.ZSet {
		c.Old = r.Score(nil, mvcc.Score(c.Old))
	} else if l.Attr.Type == mvcc.Stream || l.Attr.Type == mvcc.Set {
		c.Old = nil // an entry never changes, and a member has no value
	}
}

func (c *Change) putKey(l *mvcc.Logged) {
	switch {
	case l.SameAttr, l.Attr.Type != mvcc.String && !l.Made && l.From == nil:
		c.Op, c.Old = opAttr, nil
	case l.Attr.Type != mvcc.String:
		c.Op = opCreate
		c.tell("type", []byte(TypeName(l.Attr.Type)))
		if l.From != nil && !l.Made {
			c.tell("from", l.From)
			if l.FromDatabase != l.Database {
				c.tellNumber("from-db", int64(l.FromDatabase))
			}
		}
	case l.Part:
		c.Op, c.Old = opPatch, nil
		c.tellNumber("offset", int64(l.Offset))
		c.tell("value", l.Value)
		c.tellNumber("length", int64(l.Length))
	default:
		c.Op = opSet
		c.tell("value", l.Value)
	}
	if l.Attr.Deadline != 0 {
		c.tellNumber("expires", l.Attr.Deadline)
	}
	if l.Attr.Lease != 0 {
		c.tell("lease", strconv.AppendUint(nil, l.Attr.Lease, 10))
	}
}

func (r *ChangeReader) putElement(l *mvcc.Logged) {
	c, e := &r.change, &l.Element
	c.tellPlace(l)
	switch l.Attr.Type {
	case mvcc.Hash, mvcc.List:
		c.tell("value", e.Value)
	case mvcc.ZSet:
		c.tell("score", r.Score(nil, mvcc.Score(e.Value)))
	case mvcc.Stream:
		for pairs := entryPairs(e.Value, l.Names); len(pairs) > 1; pairs = pairs[2:] {
			c.tell("."+string(pairs[0]), pairs[1])
		}
	}
	if e.Deadline != 0 {
		c.tellNumber("expires", e.Deadline)
	}
}

// tellPlace adds the fields that identify an element. Places of a list's items are written so that they sort in the list's order.
func (c *Change) tellPlace(l *mvcc.Logged) {
	e := &l.Element
	switch l.Attr.Type {
	case mvcc.Hash:
		c.tell("field", e.Name)
	case mvcc.Set, mvcc.ZSet:
		c.tell("member", e.Name)
	case mvcc.List:
		place := append(binary.BigEndian.AppendUint64(nil, e.Major), e.Name...)
		c.tell("place", hex.AppendEncode(nil, place))
	case mvcc.Stream:
		c.tell("id", entryID(e).Append(nil))
	}
}

// entryPairs returns the fields and values of a stream's entry. names are those of its shape.
func entryPairs(value, names []byte) [][]byte {
	c := StreamContent{names: [][]byte{}}
	shape, _ := binary.Uvarint(value)
	c.known = int(shape)
	for r := (sideReader{names}); len(r.b) > 0; {
		c.names = append(c.names, r.bytes())
	}
	var e StreamEntry
	c.entry(&mvcc.Element{Value: value}, &e)
	return e.Pairs
}
