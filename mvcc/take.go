package mvcc

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
)

// Keys go from one store to another as orders: "make this collection", "put this element". copy.go writes them, and Take carries them out. An
// order has no revision and no hash, since those are the store's own. Orders are in logs, so their format never changes:
//
//	kind, db, key, type, hint, deadline, number, name, value
//
// with kind, type and hint as one byte, numbers as varints, and a length in front of each byte string.
const (
	orderPut      = iota + 1 // a string with its value, or an empty collection
	orderPatch               // value is written into a string at the offset number
	orderAttr                // only hint and deadline change
	orderRename              // the key gets the value of the key name in the database number
	orderDelete              // the key is deleted
	orderElement             // number, name, value and deadline are an element
	orderRemove              // the element at this place is removed, if it exists
	orderSide                // as orderElement, for the side of a stream
	orderNoSide              // as orderRemove, for the side of a stream
	orderCutFirst            // all elements up to this place are removed
	orderCutLast             // all elements from this place on are removed
	orderFlush               // the database is emptied
	orderSwap                // it is exchanged with the database number
)

type order struct {
	kind        byte
	db          uint32
	key         []byte
	attr        Attr
	number      uint64
	name, value []byte
}

func (o *order) append(dst []byte) []byte {
	dst = appendBytes(binary.AppendUvarint(append(dst, o.kind), uint64(o.db)), o.key)
	dst = binary.AppendVarint(append(dst, byte(o.attr.Type), o.attr.Hint), o.attr.Deadline)
	return appendBytes(appendBytes(binary.AppendUvarint(dst, o.number), o.name), o.value)
}

func (o *order) decode(d *decoder) {
	o.kind, o.db, o.key = d.byte(), uint32(d.number(math.MaxUint32)), d.bytes()
	o.attr = Attr{Type: Type(d.byte()), Hint: d.byte(), Deadline: d.signed()}
	o.number, o.name, o.value = d.number(math.MaxUint64), d.bytes(), d.bytes()
}

// ErrOrder means that orders are damaged, or do not fit the keys that the store has.
var ErrOrder = errors.New("the copied changes do not fit the keys here")

// takenLengthMax is the highest offset at which an order may write into a string.
const takenLengthMax = 1 << 31

// Take carries out a piece of a Page. It changes only keys that are chosen. After ErrOrder the caller has to roll back; any other error is one of the
// disk. adaptSide may change an element before it is put on the side of a stream; it may be nil.
func (tx *Tx) Take(piece []byte, keys Choice, adaptSide func(stream *Item, e *Element)) error {
	var o order
	for d := (decoder{b: piece}); len(d.b) > 0; {
		if o.decode(&d); d.bad || !keys.has(uint64(o.db), o.key) || o.kind == orderRename && !keys.has(o.number, o.name) {
			return ErrOrder
		}
		switch {
		case o.kind == orderFlush && keys.Wanted == nil:
			tx.Flush(o.db)
		case o.kind == orderSwap && keys.Wanted == nil && keys.has(o.number, nil):
			tx.Swap(o.db, uint32(o.number))
		default:
			if err := tx.takeKey(&o, adaptSide); err != nil {
				return err
			}
		}
	}
	return nil
}

func (tx *Tx) takeKey(o *order, adaptSide func(*Item, *Element)) error {
	ks := tx.Keyspace(o.db)
	from, name := ks, o.key
	if o.kind == orderRename {
		from, name = tx.Keyspace(uint32(o.number)), o.name
	}
	it, live := tx.Lookup(from, name)
	switch typ := o.attr.Type; {
	case o.kind == orderPut && typ == String:
		tx.Put(ks, o.key, o.attr, o.value)
	case o.kind == orderPut && String < typ && typ <= Stream:
		tx.Make(ks, o.key, o.attr)
	case o.kind == orderDelete && live:
		tx.Delete(ks, o.key)
	case !live || it.Type != typ:
		return ErrOrder
	case o.kind == orderAttr:
		tx.SetAttr(ks, o.key, o.attr)
	case o.kind == orderRename && (from != ks || !bytes.Equal(name, o.key)):
		tx.Move(from, name, ks, o.key, o.attr)
	case o.kind == orderPatch && typ == String && o.number <= takenLengthMax:
		whole, err := tx.Load(it)
		if err != nil {
			return err
		}
		tx.Patch(ks, o.key, o.attr, whole, int(o.number), o.value)
	default:
		return tx.takeElement(&it, o, adaptSide)
	}
	return nil
}

func (tx *Tx) takeElement(it *Item, o *order, adaptSide func(*Item, *Element)) error {
	e := Element{Major: o.number, Name: o.name, Value: o.value, Deadline: o.attr.Deadline}
	switch {
	case it.Type == String, e.Deadline != 0 && it.Type != Hash:
		return ErrOrder
	case o.kind == orderElement && (it.Type != ZSet || len(e.Value) == len(ScoreBytes(0))):
		tx.PutElement(it.Ref, e)
	case o.kind == orderRemove:
		tx.DeleteElement(it.Ref, e)
	case o.kind == orderSide && it.Type == Stream:
		if adaptSide != nil {
			adaptSide(it, &e)
		}
		tx.PutSide(it, e)
	case o.kind == orderNoSide && it.Type == Stream:
		tx.DeleteSide(it, e)
	case (o.kind == orderCutFirst || o.kind == orderCutLast) && it.Type == placed(it.Type):
		n, there := tx.Collection(*it).Rank(e.Major, e.Name)
		if o.kind == orderCutLast {
			n = tx.Count(it) - n
		} else if there {
			n++
		}
		if n > 0 {
			tx.Cut(it, o.kind == orderCutLast, n)
		}
	default:
		return ErrOrder
	}
	return nil
}

// Pass makes main the newest revision, without a change. It cannot be undone, so it must be a transaction's only work.
func (tx *Tx) Pass(main uint64) {
	if len(tx.changes) > 0 || main < tx.s.current {
		panic(fmt.Sprintf("mvcc: pass on to revision %d at %v", main, tx.Revision()))
	}
	tx.b.closeChunk()
	tx.s.current = main
}

// ChangedUpTo returns the newest revision up to main that has records, or 0. Revisions that were passed over have none.
func (s *Store) ChangedUpTo(main uint64) (last uint64, err error) {
	rows, err := recordRowsFrom(s.db, main, main)
	if err != nil {
		return 0, err
	}
	for _, it := range rows.all {
		it.Last()
	}
	err = rows.each(func(rev Revision, _ []byte) error {
		last = max(last, min(rev.Main, main))
		return nil
	})
	return last, errors.Join(err, rows.close())
}
