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

// dumpBytesMax is how long the compressed strings of a dump may be together. A value of 1 GB or more could not be read from a snapshot, and a
// request of 12 MB is enough to make one. Also, the store takes no more than 4 GB at once.
const dumpBytesMax = 1000 << 20

// dumpItemBytes is what an element of a dump counts for while it is read. It will count for at least as much when it is stored.
const dumpItemBytes = 1024

// dumpItemForkBytes is the memory that such an element takes while a fork reads it.
const dumpItemForkBytes = 128

// ParseDump reads a payload that Dump or Redis wrote. The result aliases payload.
func (tx *Tx) ParseDump(payload []byte) (Dumped, error) {
	limits := rdb.Limits{Version: rdb.VersionMax, Expanded: dumpBytesMax, Items: math.MaxUint64}
	left := uint64(tx.allowance.Left())
	if tx.Since(SemanticsOfBounds) {
		limits.Expanded, limits.Items = min(dumpBytesMax, left), left/dumpItemBytes
	}
	f := tx.Fork()
	if f != nil && !tx.space.bounds.resultIsSet { // the value is in memory as it is decoded, on the fork, and as a draft
		free := uint64(max(f.o.Monitor.FreeMemory(), 0))
		limits.Expanded, limits.Items = min(dumpBytesMax, free/3), free/dumpItemForkBytes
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

// Dump returns the value at key in the format of Redis' dumps. It returns false if there is none, or if the view needs something first.
func (v *View) Dump(key []byte) (payload []byte, ok bool) {
	d, ok := v.dumped(key)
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

// dumpedAsElement is how many bytes of a string take as long to compress as an element takes to dump.
const dumpedAsElement = 32

func (v *View) dumped(key []byte) (*rdb.Value, bool) {
	it, ok := v.Lookup(key)
	if !ok {
		return nil, false
	}
	if it.Type == mvcc.String {
		v.work.more(it.Len / bytesCopiedOfStep)
		v.noteUse(it)
		if v.TooLong(it.Len / dumpedAsElement) {
			return nil, false
		}
		return &rdb.Value{Type: rdb.String, String: v.text(it).Bytes()}, v.need&NeedDisk == 0
	}
	v.noteUse(it)
	c := v.open(it)
	if v.Long(c.Len()) {
		return nil, false
	}
	return v.dumpedElements(it, c), true
}

// dumpedElements returns the value of a key with elements.
func (v *View) dumpedElements(it mvcc.Item, c mvcc.Collection) *rdb.Value {
	if it.Type == mvcc.Stream {
		s := v.streamContent(&c)
		return &rdb.Value{Type: rdb.Stream, Stream: s.dumped()}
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
		v.work.more(stepsOfLookup + (len(e.Name)+e.Len())/bytesCopiedOfStep)
		switch it.Type {
		case mvcc.List:
			d.List = append(d.List, v.ElementValue(&c, e))
		case mvcc.Set:
			d.Set = append(d.Set, e.Name)
		case mvcc.Hash:
			if e.Deadline == 0 || v.before(e.Deadline) {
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

// Restore stores the value at key, with a deadline in milliseconds of log time, or 0 for none. It returns ErrBusyKey if key exists and replace
// is false. If the deadline has passed, the old value is deleted and the new one is not stored.
func (tx *Tx) Restore(key []byte, dump Dumped, deadline int64, replace bool) error {
	d := dump.v
	_, had := tx.Lookup(key)
	if had && !replace {
		return ErrBusyKey
	}
	if deadline != 0 && deadline <= tx.passed {
		if had {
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
	if had {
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
		e = tx.restoring(key, mvcc.List, HintCompact)
		l := List{e}
		l.Push(Right, d.List...)
		e = l.elements
	case rdb.Set:
		e = tx.restoring(key, mvcc.Set, limits.set(d.Set))
		for _, name := range d.Set {
			e.put(mvcc.Element{Name: name})
		}
	case rdb.Hash:
		e = tx.restoring(key, mvcc.Hash, limits.hash(d))
		for _, f := range d.Hash {
			if f.Deadline == 0 || f.Deadline > tx.passed {
				e.put(mvcc.Element{Name: f.Name, Value: f.Value, Deadline: f.Deadline})
			}
		}
		if e.Len() == 0 {
			e.end()
			return
		}
	case rdb.Stream:
		e = tx.restoring(key, mvcc.Stream, HintCompact)
		s := Stream{elements: e}
		s.restore(d.Stream)
		e = s.elements
	case rdb.ZSet:
		e = tx.restoring(key, mvcc.ZSet, limits.zset(d))
		room := new([8]byte)
		for _, m := range d.ZSet {
			e.put(scoredElement(Scored{m.Name, m.Score}, room))
		}
	}
	if deadline != 0 {
		a := e.it.Attr
		a.Deadline = deadline
		tx.mv.SetAttr(tx.ks, key, a)
	}
}

func (tx *Tx) restoring(key []byte, t mvcc.Type, hint uint8) elements {
	e := tx.newElements(key, t)
	e.make(hint)
	return e
}

// Whether the content of a dump fits the compact form of its type. If it was compact in the dump, only the number of elements counts, as in
// Redis.

func (l *compactLimits) set(names [][]byte) uint8 {
	for _, n := range names {
		if _, ok := ParseInt(n); !ok {
			return HintLarge
		}
	}
	return hintFor(int64(len(names)) <= l.setInts)
}

func (l *compactLimits) hash(d *rdb.Value) uint8 {
	fits := int64(len(d.Hash)) <= l.hashEntries
	if d.Form != rdb.Packed {
		for _, f := range d.Hash {
			fits = fits && int64(max(len(f.Name), len(f.Value))) <= l.hashValue
		}
	}
	return hintFor(fits)
}

func (l *compactLimits) zset(d *rdb.Value) uint8 {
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
