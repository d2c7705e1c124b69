package keyspace

import (
	"math"
	"strconv"

	"github.com/redoubt-db/redoubt/mvcc"
)

// Notes about a collection, in mvcc.Attr.Hint. They record Redis' internal form, which only OBJECT ENCODING shows. As in Redis, a collection
// that has outgrown its compact form does not return to it. The numbers are on disk and never reused.
const (
	HintCompact uint8 = 0 // "listpack", of a set "intset"
	HintLarge   uint8 = 1 // "hashtable", "skiplist"
)

// Limits of the compact forms, set by the directives *-max-listpack-*. The hint that is stored depends on them, so they are the same on every
// replica.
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

// use applies a directive.
func (l *compactLimits) use(name, value string) {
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

// elements is a key's collection while a command changes it. The first element creates the key, and the key is deleted with the last one.
type elements struct {
	tx   *Tx
	key  []byte
	typ  mvcc.Type
	it   mvcc.Item
	live bool // the key exists
	anew bool // the command makes it as a whole
}

// elements finds the collection at key; an absent one is no error.
func (tx *Tx) elements(key []byte, t mvcc.Type) (e elements, err error) {
	e.tx, e.key, e.typ = tx, key, t
	if e.live = tx.find(&e.it, tx.ks, key); e.live && e.it.Type != t {
		return elements{}, ErrWrongType
	}
	return e, nil
}

// newElements returns an absent collection at key. Its first element supersedes whatever the key has.
func (tx *Tx) newElements(key []byte, t mvcc.Type) elements {
	return elements{tx: tx, key: key, typ: t, anew: true}
}

// now returns the present collection. The key must be live. What the collection returns is valid until the next change.
func (e *elements) now() mvcc.Collection { return e.tx.mv.Collection(e.it) }

// searched is now for a walk that may pass all elements.
func (e *elements) searched() mvcc.Collection {
	c := e.now()
	e.tx.work.budget.use(&c)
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

// lookup returns the element of a name, or nil. It is valid until the next look-up or change.
func (e *elements) lookup(name []byte) *mvcc.Element {
	if !e.live {
		return nil
	}
	return e.tx.mv.Find(&e.it, name)
}

// make creates the key, with the deadline or lease in a, and raises the event "new".
func (e *elements) make(hint uint8) {
	_, was := e.tx.Lookup(e.key)
	e.it = e.tx.mv.Make(e.tx.ks, e.key, mvcc.Attr{Type: e.typ, Hint: hint})
	e.live = true
	if !was {
		e.tx.Notify(ClassNew, "new", e.key)
	}
}

// Reserve prepares memory for n changes of elements. It saves time if the number is known beforehand.
func (e *elements) Reserve(n int) {
	if n > 1 {
		e.tx.mv.Reserve(n)
	}
}

// put adds or supersedes an element, and reports whether it added one. It copies the element.
func (e *elements) put(el mvcc.Element) bool {
	if e.anew {
		e.tx.work.budget.owe(stepsOfStored)
	}
	if !e.live {
		e.make(HintCompact)
	}
	e.tx.countElement(len(el.Name) + len(el.Value))
	return e.tx.mv.PutElement(e.it.Ref, el)
}

// countElement counts the work for an element with so many bytes that is stored.
func (tx *Tx) countElement(bytes int) {
	tx.work.read(bytes)
	tx.takeElement(bytes)
}

// remove removes an element, and the key with its last one; false if the element is not there. A caller that raises an event for the element
// calls Gone after that event.
func (e *elements) remove(el mvcc.Element) bool {
	if !e.live {
		return false
	}
	if e.Len() == 1 {
		if !e.has(e.now(), el) {
			return false
		}
		e.end()
		return true
	}
	return e.tx.mv.DeleteElement(e.it.Ref, el)
}

// value returns the value of an element that is in the collection, or was until this request removed it.
func (e *elements) value(el *mvcc.Element) []byte { return e.tx.ElementValue(el) }

func (e *elements) has(c mvcc.Collection, el mvcc.Element) (ok bool) {
	if e.typ == mvcc.List || e.typ == mvcc.Stream {
		_, ok = c.Find(el.Major, el.Name)
	} else {
		_, ok = c.Lookup(el.Name)
	}
	return ok
}

// end deletes the key with all remaining elements.
func (e *elements) end() {
	e.tx.mv.Delete(e.tx.ks, e.key)
	e.live = false
}

// Gone raises the event "del" if the key went with its last element. Call it after the event of the removal.
func (e *elements) Gone() {
	if !e.live {
		e.tx.Notify(ClassGeneric, "del", e.key)
	}
}

// large notes that the collection has outgrown its compact form.
func (e *elements) large() {
	if !e.live {
		e.make(HintLarge)
	} else if e.it.Hint == HintCompact {
		a := e.it.Attr
		a.Hint = HintLarge
		e.tx.mv.SetAttr(e.tx.ks, e.key, a)
		e.it, _ = e.tx.mv.Lookup(e.tx.ks, e.key)
	}
}

// longMin is the number of elements from which a walk over a collection, or a reply with so many, is too long for an event loop.
const longMin = 4096

// Long notes a walk over n elements, and reports whether the view leaves it to another goroutine.
func (v *View) Long(n int) bool {
	v.Walked(n)
	if n < math.MaxInt { // which stands for an unknown number
		v.work.budget.spend(int64(n) * stepsOfReply) // scripts count their replies themselves
	}
	return v.TooLong(n)
}

// TooLong is Long for a walk that may end early. The caller tells Walked how far the walk went.
func (v *View) TooLong(n int) bool {
	if n < longMin || !v.Hurried() {
		return false
	}
	v.need |= NeedLong
	return true
}

// Elements returns the collection at key, which must be of type t. It returns false if there is none, and ErrWrongType if it is of another
// type. It counts as a use of the key. The collection is valid as long as the view.
func (v *View) Elements(key []byte, t mvcc.Type) (mvcc.Collection, bool, error) {
	it, ok := v.Lookup(key)
	if !ok {
		return mvcc.Collection{}, false, nil
	}
	if it.Type != t {
		return mvcc.Collection{}, false, ErrWrongType
	}
	v.noteUse(it)
	return v.open(it), true, nil
}

// ElementValue returns the value of an element, and reads it from disk if it is cold. The element is in the store, or was before this request.
func (tx *Tx) ElementValue(e *mvcc.Element) []byte {
	if e.Cold == 0 {
		return e.Value
	}
	return tx.work.budget.coldValue(e, tx.mv.LoadElement)
}

// ElementValue returns the value of an element of a collection that this view opened. If a cold value may not be read, the view notes NeedDisk
// and returns nil.
func (v *View) ElementValue(c *mvcc.Collection, e *mvcc.Element) []byte {
	if e.Cold == 0 {
		return e.Value
	}
	if !v.mayLoad {
		v.need |= NeedDisk
		return nil
	}
	v.loads(e.Cold)
	return v.work.budget.coldValue(e, c.Load)
}

// ElementIs reports whether an element has that value. It reads the disk only if the lengths are equal.
func (v *View) ElementIs(c *mvcc.Collection, e *mvcc.Element, value []byte) bool {
	if e.Len() != len(value) {
		return false
	}
	v.Read(len(value))
	return string(v.ElementValue(c, e)) == string(value)
}

// copiedAtOnce is how many elements copyElements reads before it writes them. So few are still in the processor's cache when they are written.
const copiedAtOnce = 1024

// copyElements makes dest a collection with the elements of an item. Each element is a change.
func (tx *Tx) copyElements(it mvcc.Item, to mvcc.Keyspace, dest []byte) {
	n := tx.mv.Collection(it).Len()
	tx.work.budget.owe(n * stepsOfStored)
	tx.beginStore(n)
	made := tx.mv.Make(to, dest, it.Attr)
	if tx.mv.Many(n) && (it.Type != mvcc.Hash || n > mvcc.OrderedFieldsMax) { // the revisions of a small hash are its order
		tx.mv.Collection(it).Ascend(0, func(e *mvcc.Element) bool {
			tx.countElement(len(e.Name) + e.Len())
			return true
		})
		tx.mv.CopyElements(&it, &made)
		return
	}
	if it.Type == mvcc.Stream {
		tx.copySide(it, &made)
	}
	list := make([]mvcc.Element, 0, min(n, copiedAtOnce))
	var strings arena
	for at := 0; at < n; at += len(list) {
		list, strings.block = list[:0], strings.block[:0]
		tx.mv.Collection(it).Ascend(at, func(e *mvcc.Element) bool {
			list = append(list, mvcc.Element{
				Major: e.Major, Name: strings.copy(e.Name), Value: strings.copy(tx.ElementValue(e)), Deadline: e.Deadline,
			})
			return len(list) < copiedAtOnce
		})
		for _, e := range list {
			tx.countElement(len(e.Name) + len(e.Value))
			tx.mv.PutElement(made.Ref, e)
		}
	}
}
