package keyspace

import (
	"math"
	"strconv"

	"github.com/redoubt-db/redoubt/mvcc"
)

// Values of mvcc.Attr.Hint for a collection. They record Redis' internal encoding, which only
// OBJECT ENCODING shows. As in Redis, a collection that has outgrown its compact encoding does not
// return to it. The numbers are on disk and never reused.
const (
	HintCompact uint8 = 0 // "listpack", or "intset" for a set
	HintLarge   uint8 = 1 // "hashtable", "skiplist"
)

// compactLimits are the limits of the compact encodings, set by the directives *-max-listpack-*.
// The stored hint depends on them, so they are the same on every replica.
type compactLimits struct {
	hashEntries, hashValue     int64
	zsetEntries, zsetValue     int64
	setInts                    int64
	setEntries, setValue       int64
	listSize                   int64
	streamEntries, streamBytes int64
}

func defaultLimits() compactLimits {
	return compactLimits{
		hashEntries: 512, hashValue: 64, zsetEntries: 128, zsetValue: 64, setInts: 512, setEntries: 128, setValue: 64, listSize: -2,
		streamEntries: 100, streamBytes: 4096,
	}
}

// configure applies a directive.
func (l *compactLimits) configure(name, value string) {
	into := map[string]*int64{
		"hash-max-listpack-entries": &l.hashEntries, "hash-max-listpack-value": &l.hashValue,
		"zset-max-listpack-entries": &l.zsetEntries, "zset-max-listpack-value": &l.zsetValue,
		"set-max-listpack-entries": &l.setEntries, "set-max-listpack-value": &l.setValue, "list-max-listpack-size": &l.listSize,
		"set-max-intset-entries": &l.setInts, "stream-node-max-entries": &l.streamEntries, "stream-node-max-bytes": &l.streamBytes,
	}[name]
	if n, err := strconv.ParseInt(value, 10, 64); err == nil && into != nil {
		*into = n
	}
}

// elements is a handle for changing the collection at a key. Adding the first element creates the
// key, and removing the last one deletes it.
type elements struct {
	tx        *Tx
	key       []byte
	typ       mvcc.Type
	it        mvcc.Item
	live      bool // the key exists
	replacing bool // the command builds the collection as a whole, replacing any old value
}

// elements finds the collection at key. A missing key is not an error.
func (tx *Tx) elements(key []byte, t mvcc.Type) (e elements, err error) {
	e.tx, e.key, e.typ = tx, key, t
	if e.live = tx.find(&e.it, tx.ks, key); e.live && e.it.Type != t {
		return elements{}, ErrWrongType
	}
	return e, nil
}

// newElements returns an empty collection for key. Adding its first element replaces the key's
// current value.
func (tx *Tx) newElements(key []byte, t mvcc.Type) elements {
	return elements{tx: tx, key: key, typ: t, replacing: true}
}

// collection returns the current collection. The key must exist. Values read from it are valid
// until the next change.
func (e *elements) collection() mvcc.Collection { return e.tx.mv.Collection(e.it) }

// collectionForScan is like collection, and adds the steps for visiting all elements to the budget.
func (e *elements) collectionForScan() mvcc.Collection {
	c := e.collection()
	e.tx.work.budget.grantCollection(&c)
	return c
}

// Exists reports whether the key exists.
func (e *elements) Exists() bool { return e.live }

// Len returns the number of elements, 0 when the key does not exist.
func (e *elements) Len() int {
	if !e.live {
		return 0
	}
	return e.tx.mv.Count(&e.it)
}

// lookup returns the element with that name, or nil. It is valid until the next lookup or change.
func (e *elements) lookup(name []byte) *mvcc.Element {
	if !e.live {
		return nil
	}
	return e.tx.mv.Find(&e.it, name)
}

// create creates the key, and raises the event "new" unless it replaces another value.
func (e *elements) create(hint uint8) {
	_, was := e.tx.Lookup(e.key)
	e.it = e.tx.mv.Make(e.tx.ks, e.key, mvcc.Attr{Type: e.typ, Hint: hint})
	e.live = true
	if !was {
		e.tx.Notify(ClassNew, "new", e.key)
	}
}

// Reserve prepares memory for n changes of elements. It saves time if the number is known
// beforehand.
func (e *elements) Reserve(n int) {
	if n > 1 {
		e.tx.mv.Reserve(n)
	}
}

// put adds or replaces an element, and reports whether it added one. It copies the element.
func (e *elements) put(el mvcc.Element) bool {
	if e.replacing {
		e.tx.work.budget.deferSteps(stepsPerStoredElement)
	}
	if !e.live {
		e.create(HintCompact)
	}
	e.tx.countElement(len(el.Name) + len(el.Value))
	return e.tx.mv.PutElement(e.it.Ref, el)
}

// countElement charges the work for storing an element of that many bytes.
func (tx *Tx) countElement(bytes int) {
	tx.work.chargeRead(bytes)
	tx.chargeLongElement(bytes)
}

// remove removes an element, and deletes the key if it was the last one. It returns false if there
// is no such element. A caller that raises an event for the element calls NotifyIfDeleted after
// that event.
func (e *elements) remove(el mvcc.Element) bool {
	if !e.live {
		return false
	}
	if e.Len() == 1 {
		if !e.has(e.collection(), el) {
			return false
		}
		e.deleteKey()
		return true
	}
	return e.tx.mv.DeleteElement(e.it.Ref, el)
}

// value returns the value of an element that is in the collection, or was until this request
// removed it.
func (e *elements) value(el *mvcc.Element) []byte { return e.tx.ElementValue(el) }

func (e *elements) has(c mvcc.Collection, el mvcc.Element) (ok bool) {
	if e.typ.IsPositional() {
		_, ok = c.Find(el.Major, el.Name)
	} else {
		_, ok = c.Lookup(el.Name)
	}
	return ok
}

// deleteKey deletes the key with all remaining elements.
func (e *elements) deleteKey() {
	e.tx.mv.Delete(e.tx.ks, e.key)
	e.live = false
}

// NotifyIfDeleted raises the event "del" if the key was deleted with its last element. Call it
// after the event for the removal.
func (e *elements) NotifyIfDeleted() {
	if !e.live {
		e.tx.Notify(ClassGeneric, "del", e.key)
	}
}

// markLarge records that the collection has outgrown its compact encoding.
func (e *elements) markLarge() {
	if !e.live {
		e.create(HintLarge)
	} else if e.it.Hint == HintCompact {
		a := e.it.Attr
		a.Hint = HintLarge
		e.tx.mv.SetAttr(e.tx.ks, e.key, a)
		e.it, _ = e.tx.mv.Lookup(e.tx.ks, e.key)
	}
}

// longMin is the number of elements from which a scan of a collection, or a reply, takes too long
// for an event loop.
const longMin = 4096

// DeferLongRead charges for visiting n elements and returning them in a reply. It reports whether
// the view defers the read to another goroutine.
func (v *View) DeferLongRead(n int) bool {
	v.ChargeWalk(n)
	if n < math.MaxInt { // MaxInt stands for an unknown number
		v.work.budget.spend(int64(n) * stepsPerReplyItem) // scripts count their replies themselves
	}
	return v.DeferIfLong(n)
}

// DeferIfLong is DeferLongRead for a scan that may end early. It charges nothing: the caller passes
// the number of visited elements to ChargeWalk.
func (v *View) DeferIfLong(n int) bool {
	if n < longMin || !v.DefersLongReads() {
		return false
	}
	v.need |= NeedLong
	return true
}

// Elements returns the collection at key, which must be of type t. It returns false if there is
// none, and ErrWrongType if it is of another type. It counts as an access to the key. The
// collection is valid as long as the view.
func (v *View) Elements(key []byte, t mvcc.Type) (mvcc.Collection, bool, error) {
	it, ok := v.Lookup(key)
	if !ok {
		return mvcc.Collection{}, false, nil
	}
	if it.Type != t {
		return mvcc.Collection{}, false, ErrWrongType
	}
	v.recordAccess(it)
	return v.openCollection(it), true, nil
}

// ElementValue returns the value of an element, and reads it from disk if it is cold. The element
// is in the store, or was before this request.
func (tx *Tx) ElementValue(e *mvcc.Element) []byte {
	if e.Cold == 0 {
		return e.Value
	}
	return tx.work.budget.coldValue(e, tx.mv.LoadElement)
}

// ElementValue returns the value of an element of a collection that this view opened. If a cold
// value may not be read, the view sets NeedDisk and returns nil.
func (v *View) ElementValue(c *mvcc.Collection, e *mvcc.Element) []byte {
	if e.Cold == 0 {
		return e.Value
	}
	if !v.mayLoad {
		v.need |= NeedDisk
		return nil
	}
	if v.DeferCold {
		v.DeferRead()
		return nil
	}
	v.chargeDiskRead(e.Cold)
	return v.work.budget.coldValue(e, c.Load)
}

// ElementIs reports whether an element has that value. It reads the disk only if the lengths are
// equal.
func (v *View) ElementIs(c *mvcc.Collection, e *mvcc.Element, value []byte) bool {
	if e.Len() != len(value) {
		return false
	}
	v.ChargeRead(len(value))
	return string(v.ElementValue(c, e)) == string(value)
}

// copyBatchSize is how many elements copyElements reads before it writes them. That many are still
// in the CPU cache when they are written.
const copyBatchSize = 1024

// copyElements makes dest a collection with the elements of an item. Each element is a change.
func (tx *Tx) copyElements(it mvcc.Item, to mvcc.Keyspace, dest []byte) {
	n := tx.mv.Collection(it).Len()
	tx.work.budget.deferSteps(n * stepsPerStoredElement)
	tx.beginStore(n)
	made := tx.mv.Make(to, dest, it.Attr)
	// the field order of a small hash is given by their revisions
	if tx.mv.IsBulkChange(n) && !it.Type.KeepsWriteOrder(n) {
		tx.mv.Collection(it).Ascend(0, func(e *mvcc.Element) bool {
			tx.countElement(len(e.Name) + e.Len())
			return true
		})
		tx.mv.CopyElements(&it, &made)
		return
	}
	if it.Type.HasMeta() {
		tx.copyStreamMeta(it, &made)
	}
	list := make([]mvcc.Element, 0, min(n, copyBatchSize))
	var strings arena
	for at := 0; at < n; at += len(list) {
		list, strings.block = list[:0], strings.block[:0]
		tx.mv.Collection(it).Ascend(at, func(e *mvcc.Element) bool {
			list = append(list, mvcc.Element{
				Major: e.Major, Name: strings.copy(e.Name), Value: strings.copy(tx.ElementValue(e)), Deadline: e.Deadline,
			})
			return len(list) < copyBatchSize
		})
		for _, e := range list {
			tx.countElement(len(e.Name) + len(e.Value))
			tx.mv.PutElement(made.Ref, e)
		}
	}
}
