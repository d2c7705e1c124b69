package keyspace

import (
	"github.com/redoubt-db/redoubt/mvcc"
)

// View reads at one revision. It cannot write, and it never waits. If it cannot answer, it notes the reason in Need and treats the key as
// absent. Then the caller discards the reply, provides what is needed and asks again. The store's read lock must be held while a View and its
// results are in use.
type View struct {
	Seed uint64 // for random choices, such as RANDOMKEY; set by the creator of the View

	// Pauses lets long reads release the store's read lock, so that they do not block the applier. Only a caller that holds that
	// lock as a reader, and keeps no byte strings of the store across calls, may set it. Release must follow.
	Pauses bool

	// Quick makes a view that may read the disk note NeedLong too, for long walks over collections and strings.
	Quick bool

	Discreet bool // reads do not count as uses of a key, except Touch

	space      *Space
	mv         mvcc.View
	now        int64    // applied log time
	estimate   int64    // this node's estimate of log time, at least now
	running    [2]int64 // now and estimate in a database that is not locked; zero if there was no lock when the view was made
	db         uint32
	ks         mvcc.Keyspace
	past       bool // the view is at a revision, where only tombstones end a key
	mayLoad    bool // may read the disk (in apply, or on a goroutine of the pool)
	need       Need
	pinned     bool  // of the present, and fixed at a revision across pauses
	replicated bool  // the results may be stored: see Tx.ReplicatedView
	misses     *news // collects events for absent keys; nil if there are no subscribers
	lookups    Lookups
	tally      *Lookups  // counts look-ups; nil means the field lookups
	held       *holdings // of a view that pauses; nil until it needs them
	kept       *KeptKeys // if not nil, the view has only these keys
	loaded     loaded
	work       meter

	allowance *mvcc.Allowance // of memory for the answer; nil means no limit
	reader    bool            // the view belongs to a reader, so it may count sizes that differ between members
	gapped    bool            // a value with gaps was loaded. The first one is not counted, so that GETBIT can read any bitmap
}

// Within limits the memory of the answer. Beyond it, calls panic with mvcc.ErrAllowance.
func (v *View) Within(a *mvcc.Allowance) { v.allowance, v.reader = a, true }

// Need is what a View lacks to answer.
type Need uint8

const (
	// NeedTick: a key is due by this node's estimate, but not by applied log time. Propose a tick and ask again, so that all nodes agree about
	// which keys have expired.
	NeedTick Need = 1 << iota
	// NeedDisk: a value is on disk only. Ask again where reading the disk is allowed.
	NeedDisk
	// NeedLong: the answer takes a walk over many keys or long strings. Ask again outside the event loop.
	NeedLong
)

// View returns the present state of database db. now is applied log time and estimate is this node's own, both in milliseconds. mayLoad allows
// reads of the disk.
func (s *Space) View(db uint32, now, estimate int64, mayLoad bool) (v View) {
	mv := s.Store.View()
	v = View{space: s, mv: mv, now: now, estimate: max(now, estimate), db: db, ks: mv.Keyspace(db), mayLoad: mayLoad}
	if len(s.locks) > 0 {
		v.running = [2]int64{v.now, v.estimate}
		v.Select(db)
	}
	return v
}

// At returns the state of database db as of the end of a main revision. It may always read the disk. The errors are mvcc's ErrCompacted and
// ErrFuture.
func (s *Space) At(db uint32, rev uint64) (View, error) {
	mv, err := s.Store.At(rev)
	if err != nil {
		return View{}, err
	}
	return View{space: s, mv: mv, db: db, ks: mv.Keyspace(db), past: true, mayLoad: true}, nil
}

// Pinned returns database db as of the end of a main revision. now is the log time when that revision was the newest, and decides which
// deadlines had passed. If the revision is compacted, Pinned uses the oldest one there is. The error is mvcc's ErrFuture.
func (s *Space) Pinned(db uint32, rev uint64, now int64) (View, error) {
	v, err := s.At(db, max(rev, s.Store.Compacted()))
	v.past, v.pinned, v.now, v.estimate = false, true, now, now
	return v, err
}

// CountFrom gives a view of the past the time from which TTL counts: this node's estimate of log time. It does not affect which keys exist.
func (v *View) CountFrom(estimate int64) { v.estimate = estimate }

// Need returns what the calls so far lacked. If it is 0, their answers are right.
func (v *View) Need() Need { return v.need }

// Now returns the log time of the view in milliseconds; for a view of the past, 0.
func (v *View) Now() int64 { return v.now }

// Clock returns the time from which idle times count: this node's estimate of log time, in milliseconds.
func (v *View) Clock() int64 { return v.estimate }

// Revision returns the main revision of the view.
func (v *View) Revision() uint64 { return v.mv.Revision() }

// Database returns the number of the view's database.
func (v *View) Database() uint32 { return v.db }

// Lookup finds a live key. A key past its deadline is absent.
func (v *View) Lookup(key []byte) (mvcc.Item, bool) { return v.lookup(v.ks, key) }

// Find is Lookup for questions about a key. If the key does not exist, no event is raised.
func (v *View) Find(key []byte) (mvcc.Item, bool) {
	if v.kept != nil {
		return v.lookupKept(key)
	}
	it, ok := v.mv.Lookup(v.ks, key)
	if !v.found(&it, ok) {
		return mvcc.Item{}, false
	}
	return it, true
}

// Glance is Find for look-ups that Redis does not count.
func (v *View) Glance(key []byte) (mvcc.Item, bool) {
	if v.kept != nil {
		k, ok := v.kept.keys[string(key)]
		return k.item, ok
	}
	it, ok := v.mv.Lookup(v.ks, key)
	if !ok || !v.live(&it) {
		return mvcc.Item{}, false
	}
	return it, true
}

// found counts a look-up, and reports whether the key lives.
func (v *View) found(it *mvcc.Item, ok bool) bool {
	ok = ok && v.live(it)
	if v.tally != nil {
		v.tally.add(ok)
	} else {
		v.lookups.add(ok)
	}
	return ok
}

func (v *View) lookup(ks mvcc.Keyspace, key []byte) (mvcc.Item, bool) {
	if v.kept != nil {
		return v.lookupKept(key)
	}
	it, ok := v.mv.Lookup(ks, key)
	if v.found(&it, ok) {
		return it, true
	}
	if v.misses != nil && ks == v.ks {
		v.misses.event(v.space.classes, v.db, missEvent, key)
	}
	return mvcc.Item{}, false
}

// live reports whether the item is within its deadline. It notes NeedTick if only a tick can decide that.
func (v *View) live(it *mvcc.Item) bool {
	if v.space.foreign != nil && v.space.Foreign(it.Key) {
		return false
	}
	if v.past {
		return true
	}
	if it.Type == mvcc.Hash && !v.before(v.mv.LastDeadline(*it)) {
		return false
	}
	return v.within(it.Attr)
}

// within reports whether a key with these attributes is within its own deadline. A key on a shared lease exists until the lease is revoked,
// even past the deadline: see Tx.RevokeDue. A pinned view shows the keys that existed when it was pinned.
func (v *View) within(a mvcc.Attr) bool {
	if a.Lease != 0 {
		return v.pinned || v.space.Leases.Lookup(a.Lease) != nil
	}
	return v.before(a.Deadline)
}

// before reports whether a deadline has not passed; 0 means never. It notes NeedTick if only a tick can decide that.
func (v *View) before(d int64) bool {
	switch {
	case d == 0 || d > v.estimate:
		return true
	case d <= v.now:
		return false
	}
	v.need |= NeedTick
	return false
}

// Value returns the item's value, which counts as a use of the key. If a cold value may not be read, the view notes NeedDisk and returns nil.
func (v *View) Value(it mvcc.Item) []byte {
	v.noteUse(it)
	return v.Peek(it)
}

// Peek is Value without counting a use of the key.
func (v *View) Peek(it mvcc.Item) []byte {
	if !it.Cold {
		return it.Value
	}
	if v.kept != nil {
		return v.text(it).Bytes()
	}
	if !v.mayLoad {
		v.need |= NeedDisk
		return nil
	}
	if b, ok := v.loaded.find(&it); ok {
		return b
	}
	if v.reader && (!it.MayHaveGaps() || v.gapped) {
		v.allowance.Take(it.Len)
	}
	v.gapped = v.gapped || it.MayHaveGaps()
	v.loads(it.Len)
	b, err := v.mv.Load(it)
	if err != nil {
		panic(&DiskError{err})
	}
	v.loaded.add(&it, b)
	return b
}

// Loaded returns the values that the view has read from disk, for sm.Machine.Warm.
func (v *View) Loaded() []mvcc.Loaded { return v.loaded }

// Reuse lets the view find values that were read from disk before. Loaded returns them too.
func (v *View) Reuse(values []mvcc.Loaded) { v.loaded = values }

// loadedMax is how many values one read may bring back into memory.
const loadedMax = 64

type loaded []mvcc.Loaded

// find returns a value that was read before, since a script may ask for the same value many times.
func (l loaded) find(it *mvcc.Item) (value []byte, ok bool) {
	for i := range l {
		if it.Ref != 0 && l[i].Ref == it.Ref && l[i].Mod == it.Mod {
			return l[i].Value, true
		}
	}
	return nil, false
}

// gappedBytesMax is how long the kept values may be together before one with gaps is left out. The collector counts gaps as memory in use.
const gappedBytesMax = StringBytesMax + 64<<20

func (l *loaded) add(it *mvcc.Item, value []byte) {
	if it.Ref != 0 && len(*l) < loadedMax && (!it.MayHaveGaps() || l.bytes()+int64(len(value)) <= gappedBytesMax) {
		*l = append(*l, mvcc.Loaded{Ref: it.Ref, Mod: it.Mod, Value: value})
	}
}

func (l loaded) bytes() (n int64) {
	for i := range l {
		n += int64(len(l[i].Value))
	}
	return n
}

// TTL returns the remaining life of a key in milliseconds, or -1 if it has no deadline.
func (v *View) TTL(it mvcc.Item) int64 {
	d := v.space.deadline(it.Attr)
	if d == 0 {
		return -1
	}
	return max(d-v.estimate, 0)
}

// ExpireTime returns when the item ends, in milliseconds of log time, or -1 if it has no deadline.
func (v *View) ExpireTime(it mvcc.Item) int64 {
	if d := v.space.deadline(it.Attr); d != 0 {
		return d
	}
	return -1
}

// Deadline returns when the item ends, in milliseconds of log time: by its own deadline or that of its lease. 0 means never.
func (v *View) Deadline(it mvcc.Item) int64 { return v.space.deadline(it.Attr) }
