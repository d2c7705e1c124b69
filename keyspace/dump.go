package keyspace

import (
	"errors"
	"math"

	"github.com/redoubt-db/redoubt/mvcc"
	"github.com/redoubt-db/redoubt/rdb"
)

// Errors of RESTORE.
var (
	// ErrBusyKey means that the key exists.
	ErrBusyKey = errors.New("keyspace: key exists")
	// ErrDumpSum means that the dump's version is unknown, or its checksum wrong.
	ErrDumpSum = errors.New("keyspace: version or checksum of a dump")
	// ErrDump means that the content of the dump is damaged.
	ErrDump = errors.New("keyspace: damaged dump")
)

// Dumped is the content of a dump.
type Dumped struct{ v *rdb.Value }

// dumpBytesMax limits the total uncompressed length of a dump's compressed strings. A value of 1 GB
// or more could not be read from a snapshot, and a request of 12 MB is enough to create one. Also,
// the store accepts no more than 4 GB at once.
const dumpBytesMax = 1000 << 20

// dumpItemBytes is the memory charged for each element while a dump is decoded. Storing the element
// is charged at least as much.
const dumpItemBytes = 1024

// dumpItemScratchBytes is the memory that an element takes while it is decoded on a scratch store.
const dumpItemScratchBytes = 128

// ParseDump reads a payload that Dump or Redis wrote. The result aliases payload.
func (tx *Tx) ParseDump(payload []byte) (Dumped, error) {
	limits := rdb.Limits{Version: rdb.VersionMax, Expanded: dumpBytesMax, Items: math.MaxUint64}
	left := uint64(tx.allowance.Remaining())
	if tx.Since(SemanticsOfBounds) {
		limits.Expanded, limits.Items = min(dumpBytesMax, left), left/dumpItemBytes
	}
	f := tx.Scratch()
	if f != nil && !tx.space.bounds.resultIsSet { // the value is in memory three times: decoded, in the scratch store, and staged
		free := uint64(max(f.opts.Monitor.FreeMemory(), 0))
		limits.Expanded, limits.Items = min(dumpBytesMax, free/3), free/dumpItemScratchBytes
	}
	v, err := rdb.DecodeWithin(limits, payload)
	if f != nil && !tx.space.bounds.resultIsSet && errors.Is(err, rdb.ErrLimit) && limits.Expanded < dumpBytesMax {
		panic(AbortError{ErrNoMemory})
	}
	if rdb.IsNewerStream(payload) && !tx.Since(SemanticsOfRedis8) && (err == nil || errors.Is(err, rdb.ErrLimit)) {
		err = rdb.ErrCorrupt
	}
	switch {
	case errors.Is(err, rdb.ErrLimit) && tx.Since(SemanticsOfBounds) && left < dumpBytesMax:
		if tx.Since(SemanticsOfRelease4) { // a script must not catch it
			panic(mvcc.ErrAllowance)
		}
		return Dumped{}, ErrTooMuch
	case errors.Is(err, rdb.ErrVersion), errors.Is(err, rdb.ErrChecksum):
		return Dumped{}, ErrDumpSum
	case err != nil, v.Type == rdb.Stream && !tx.Since(SemanticsOfStreams):
		return Dumped{}, ErrDump
	}
	return Dumped{v}, nil
}

// Dump returns the value at key in the format of Redis' DUMP. It returns false if there is no such
// key, or if the view has set Need.
func (v *View) Dump(key []byte) (payload []byte, ok bool) {
	d, ok := v.dumpValue(key)
	if !ok {
		return nil, false
	}
	dumper, _ := v.space.dumpers.Get().(*rdb.Dumper)
	if dumper == nil {
		dumper = new(rdb.Dumper)
	}
	v.Unlocked(func() { payload = dumper.Append(nil, d) })
	v.space.dumpers.Put(dumper)
	return payload, true
}

// dumpBytesPerElement is how many bytes of a string take as long to compress as an element takes to
// dump.
const dumpBytesPerElement = 32

func (v *View) dumpValue(key []byte) (*rdb.Value, bool) {
	it, ok := v.Lookup(key)
	if !ok {
		return nil, false
	}
	if it.Type == mvcc.String {
		v.work.chargeBudgeted(it.Len / bytesCopiedPerStep)
		v.recordAccess(it)
		if v.DeferIfLong(it.Len / dumpBytesPerElement) {
			return nil, false
		}
		return &rdb.Value{Type: rdb.String, String: v.text(it).Bytes()}, v.need&NeedDisk == 0
	}
	v.recordAccess(it)
	c := v.openCollection(it)
	if v.DeferLongRead(c.Len()) {
		return nil, false
	}
	return v.dumpCollection(it, c), true
}

// dumpCollection returns the value of a collection.
func (v *View) dumpCollection(it mvcc.Item, c mvcc.Collection) *rdb.Value {
	if it.Type == mvcc.Stream {
		s := v.streamContent(&c)
		return &rdb.Value{Type: rdb.Stream, Stream: s.dumpValue()}
	}
	d := &rdb.Value{Type: dumpType(it.Type), Form: rdb.Packed}
	if it.Hint == HintLarge {
		d.Form = rdb.Table
	}
	tree := c.Tree
	if it.Type == mvcc.ZSet {
		tree = c.Scores
	}
	v.UnlockedFor(c.Len(), func() {
		switch it.Type {
		case mvcc.List:
			d.List = make([][]byte, 0, c.Len())
		case mvcc.Set:
			d.Set = make([][]byte, 0, c.Len())
		case mvcc.Hash:
			d.Hash = make([]rdb.Field, 0, c.Len())
		case mvcc.ZSet:
			d.ZSet = make([]rdb.Member, 0, c.Len())
		}
	})
	tree.Ascend(0, func(e *mvcc.Element) bool {
		v.work.chargeBudgeted(stepsPerLookup + (len(e.Name)+e.Len())/bytesCopiedPerStep)
		switch it.Type {
		case mvcc.List:
			d.List = append(d.List, v.ElementValue(&c, e))
		case mvcc.Set:
			d.Set = append(d.Set, e.Name)
		case mvcc.Hash:
			if e.Deadline == 0 || v.notExpired(e.Deadline) {
				d.Hash = append(d.Hash, rdb.Field{Name: e.Name, Value: v.ElementValue(&c, e), Deadline: e.Deadline})
			}
		case mvcc.ZSet:
			d.ZSet = append(d.ZSet, rdb.Member{Name: e.Name, Score: mvcc.MajorScore(e.Major)})
		}
		return true
	})
	return d
}

func dumpType(t mvcc.Type) rdb.Type {
	return map[mvcc.Type]rdb.Type{
		mvcc.List: rdb.List, mvcc.Set: rdb.Set, mvcc.ZSet: rdb.ZSet, mvcc.Hash: rdb.Hash, mvcc.Stream: rdb.Stream,
	}[t]
}

// Restore stores the value at key, with a deadline in milliseconds of log time, or 0 for none. It
// returns ErrBusyKey if key exists and replace is false. If the deadline has passed, the old value
// is deleted and the new one is not stored.
func (tx *Tx) Restore(key []byte, dump Dumped, deadline int64, replace bool) error {
	d := dump.v
	_, existed := tx.Lookup(key)
	if existed && !replace {
		return ErrBusyKey
	}
	if deadline != 0 && deadline <= tx.expiryTime {
		if existed {
			tx.mv.Delete(tx.ks, key)
			tx.Notify(ClassGeneric, "del", key)
		}
		return nil
	}
	if d.Type == rdb.String {
		tx.Put(key, mvcc.Attr{Type: mvcc.String, Deadline: deadline}, d.String)
	} else {
		tx.restoreElements(key, d, deadline)
	}
	if existed {
		tx.Notify(ClassNew, "new", key) // even if it replaces a value, as in Redis
	}
	tx.Notify(ClassGeneric, "restore", key)
	return nil
}

// restoreElements makes key a collection with the elements of the dump.
func (tx *Tx) restoreElements(key []byte, d *rdb.Value, deadline int64) {
	limits := &tx.space.limits
	var e elements
	switch d.Type {
	case rdb.List:
		e = tx.createForRestore(key, mvcc.List, HintCompact)
		l := List{e}
		l.Push(Right, d.List...)
		e = l.elements
	case rdb.Set:
		e = tx.createForRestore(key, mvcc.Set, limits.setHint(d.Set))
		for _, name := range d.Set {
			e.put(mvcc.Element{Name: name})
		}
	case rdb.Hash:
		e = tx.createForRestore(key, mvcc.Hash, limits.hashHint(d))
		for _, f := range d.Hash {
			if f.Deadline == 0 || f.Deadline > tx.expiryTime {
				e.put(mvcc.Element{Name: f.Name, Value: f.Value, Deadline: f.Deadline})
			}
		}
		if e.Len() == 0 {
			e.deleteKey()
			return
		}
	case rdb.Stream:
		e = tx.createForRestore(key, mvcc.Stream, HintCompact)
		s := Stream{elements: e}
		s.restore(d.Stream)
		e = s.elements
	case rdb.ZSet:
		e = tx.createForRestore(key, mvcc.ZSet, limits.zsetHint(d))
		buf := new([8]byte)
		for _, m := range d.ZSet {
			e.put(scoredElement(Scored{m.Name, m.Score}, buf))
		}
	}
	if deadline != 0 {
		a := e.it.Attr
		a.Deadline = deadline
		tx.mv.SetAttr(tx.ks, key, a)
	}
}

func (tx *Tx) createForRestore(key []byte, t mvcc.Type, hint uint8) elements {
	e := tx.newElements(key, t)
	e.create(hint)
	return e
}

// These methods return the hint for the content of a dump: whether it fits the compact encoding of
// its type. If it was compact in the dump, only the number of elements counts, as in Redis.

func (l *compactLimits) setHint(names [][]byte) uint8 {
	for _, n := range names {
		if _, ok := ParseInt(n); !ok {
			return HintLarge
		}
	}
	return hintFor(int64(len(names)) <= l.setInts)
}

func (l *compactLimits) hashHint(d *rdb.Value) uint8 {
	fits := int64(len(d.Hash)) <= l.hashEntries
	if d.Form != rdb.Packed {
		for _, f := range d.Hash {
			fits = fits && int64(max(len(f.Name), len(f.Value))) <= l.hashValue
		}
	}
	return hintFor(fits)
}

func (l *compactLimits) zsetHint(d *rdb.Value) uint8 {
	fits := int64(len(d.ZSet)) <= l.zsetEntries
	if d.Form != rdb.Packed {
		for _, m := range d.ZSet {
			fits = fits && int64(len(m.Name)) <= l.zsetValue
		}
	}
	return hintFor(fits)
}

func hintFor(compact bool) uint8 {
	if compact {
		return HintCompact
	}
	return HintLarge
}
