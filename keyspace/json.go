package keyspace

import (
	"errors"

	"github.com/redoubt-db/redoubt/internal/jsondoc"
	"github.com/redoubt-db/redoubt/mvcc"
	"github.com/redoubt-db/redoubt/rdb"
)

// A JSON document is one value: its text, in the canonical form of package jsondoc. A change that
// keeps the length of a long document is stored as a patch. Any other change stores the whole text.

// jsonQuickSteps is how many steps a read of documents may take on an event loop: about a
// millisecond.
const jsonQuickSteps = 200_000

// errDeferred stops the work of a view that has set NeedLong. Its reply is discarded.
var errDeferred = errors.New("keyspace: read is deferred")

// JSONWork returns a Work that charges the view's budget and allowance. If the view defers long
// reads, the Work stops early and sets NeedLong.
func (v *View) JSONWork() *jsondoc.Work {
	total := 0
	return v.space.jsonWork(func(steps, bytes int) error {
		if total += steps; total > jsonQuickSteps && v.DefersLongReads() {
			v.DeferRead()
			return errDeferred
		}
		v.stepMeter.charge(steps)
		v.replyAllowance.Charge(bytes)
		return nil
	})
}

// JSONWork returns a Work that charges the request's budget and allowance.
func (tx *Tx) JSONWork() *jsondoc.Work {
	return tx.space.jsonWork(func(steps, bytes int) error {
		tx.stepMeter.charge(steps)
		tx.storeTx.Allowance().Charge(bytes)
		return nil
	})
}

func (s *Space) jsonWork(check func(steps, bytes int) error) *jsondoc.Work {
	w := &jsondoc.Work{Check: check, AsRelease4: s.semantics < SemanticsOfJSONFilters}
	if f := s.scratch; f != nil { // it has no allowance
		w.Announce = func(bytes int) { f.check(ResourceUsage{UpcomingBytes: int64(bytes)}) }
	}
	return w
}

// JSON returns the document at key; false if there is none, or if the view has set Need. It is
// valid as long as the view, also while that pauses.
func (v *View) JSON(key []byte) (doc []byte, ok bool, err error) {
	t, ok, err := v.JSONText(key)
	if !ok {
		return nil, false, err
	}
	return t.Bytes(), true, nil
}

// JSONText is like JSON, but does not pause. So several calls see the same state.
func (v *View) JSONText(key []byte) (t StringReader, ok bool, err error) {
	if t, ok, err = v.valueOfType(key, mvcc.JSON); !ok || t.deferIfLong(t.Len()) {
		return StringReader{}, false, err
	}
	v.stepMeter.chargeRead(t.Len())
	return t, true, nil
}

// Document is a handle for changing the JSON document at a key. It is valid until the next change.
type Document struct {
	tx     *Tx
	key    []byte
	it     mvcc.Item
	exists bool
}

// JSON returns the document at key, which may be absent, or ErrWrongType.
func (tx *Tx) JSON(key []byte) (Document, error) {
	it, ok := tx.Lookup(key)
	if ok && it.Type != mvcc.JSON {
		return Document{}, ErrWrongType
	}
	return Document{tx: tx, key: key, it: it, exists: ok}, nil
}

// Exists reports whether the key exists.
func (d *Document) Exists() bool { return d.exists }

// Edit returns an editor for the document, which must exist. Its text aliases the store.
func (d *Document) Edit(w *jsondoc.Work) jsondoc.Editor {
	d.tx.stepMeter.chargeRead(d.it.ValueLen)
	return jsondoc.Editor{Doc: d.tx.Value(d.it), Work: w}
}

// Save stores the changes of an editor, raises the event, and returns the number of changes that
// had an effect. Without changes it does nothing.
func (d *Document) Save(e *jsondoc.Editor, event string) (changes int, err error) {
	return d.save(e, event, false)
}

// SaveOrDelete is like Save, but deletes the key if the changes leave an empty array or object.
func (d *Document) SaveOrDelete(e *jsondoc.Editor, event string) (changes int, err error) {
	return d.save(e, event, true)
}

func (d *Document) save(e *jsondoc.Editor, event string, deleteIfEmpty bool) (changes int, err error) {
	if !e.Changed() {
		return 0, e.Work.Err()
	}
	text, changes, err := e.Result(d.tx.stringMax())
	if err != nil {
		return 0, err
	}
	if deleteIfEmpty && (string(text) == "{}" || string(text) == "[]") {
		d.Delete(event)
		return changes, nil
	}
	if len(text) == len(e.Doc) && d.tx.shouldSplice(&d.it) {
		if from, to := changedRange(e.Doc, text); to-from < len(text)/4 {
			d.tx.patchValue(d.key, &d.it, from, text[from:to])
			d.tx.Notify(ClassModule, event, d.key)
			return changes, nil
		}
	}
	return changes, d.Put(text, event)
}

// Put replaces the whole document, and raises the event. The key keeps its deadline or lease.
func (d *Document) Put(text []byte, event string) error {
	if len(text) > max(d.tx.stringMax(), d.it.ValueLen) {
		return jsondoc.ErrTooLong
	}
	d.tx.stepMeter.chargeRead(len(text))
	d.tx.Put(d.key, mvcc.KeyAttrs{Type: mvcc.JSON, DeadlineMillis: d.it.DeadlineMillis, LeaseID: d.it.LeaseID}, text)
	d.tx.Notify(ClassModule, event, d.key)
	return nil
}

// Delete deletes the key, and raises the event.
func (d *Document) Delete(event string) {
	d.tx.Delete(d.key)
	d.tx.Notify(ClassModule, event, d.key)
}

func dumpJSON(stored []byte) *rdb.Value { return &rdb.Value{Type: rdb.JSON, String: stored} }

func restoreJSON(w *jsondoc.Work, d *rdb.Value) ([]byte, error) { return jsondoc.Parse(w, d.String) }
