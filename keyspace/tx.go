package keyspace

import (
	"github.com/redoubt-db/redoubt/mvcc"
)

// Tx is one request: a command, or all commands of a MULTI. It runs in apply, and is the only writer. Time and random numbers come from the
// log entry. Byte strings that it returns alias the store and are valid until the next write of the same key.
type Tx struct {
	space      *Space
	mv         *mvcc.Tx
	batch      *mvcc.Batch
	now        int64
	passed     int64 // deadlines up to it have passed: now, but see Follow and Space.TimeIn
	counted    int64 // from when time to live is counted; see CountFrom
	rng        rng
	views      rng // seeds of views, which only affect replies
	db         uint32
	ks         mvcc.Keyspace
	overdue    bool     // some key may be past its deadline, so even a Put without a look-up has to check
	tracked    int      // how many of the changes are in the deadlines and attachments of Space
	configured bool     // Configure was called: the row of directives goes with the commit
	undo       []func() // undoes changes of Leases on Rollback; in the order of the changes
	newsBefore int      // number of messages of requests before this one
	lastMicros int64    // Space.micros before this request
	told       Class    // events that have subscribers
	used       mvcc.Ref // the key whose use was counted last
	lookups    Lookups  // of reads
	steps      Work     // without those of changes
	work       meter
	loaded     loaded
	allowance  mvcc.Allowance // what the request may still make: see Bounded
	readOnly   bool           // see ReadOnly
}

// Mark is a place in a Tx to which Rollback can return.
type Mark struct {
	mv       mvcc.Mark
	changes  int
	undo     int
	news     int
	micros   int64
	progress int // of a fork
}

// Begin starts the next request of a batch. now is log time in milliseconds, and seed belongs to the request. The Tx is used again after
// Commit or Abort. Begin needs the store's lock.
func (s *Space) Begin(b *mvcc.Batch, now int64, seed uint64) *Tx {
	tx := &s.tx
	undo := tx.undo[:0]
	*tx = Tx{}
	tx.space, tx.mv, tx.batch, tx.undo = s, b.Tx(), b, undo
	tx.now, tx.passed, tx.counted, tx.rng.state, tx.views.state, tx.newsBefore = now, now, now, seed, ^seed, len(s.news.list)
	tx.lastMicros = s.micros
	s.Store.TypesBeginGenerations(tx.Since(SemanticsOfTxn))
	tx.allowance = mvcc.Allow(s.bounds.resultBytes)
	tx.work.steps = &tx.steps
	s.budget.Reset(s.bounds.requestSteps)
	s.budget.hasDebts = !tx.Since(SemanticsOfRelease4)
	tx.overdue = s.due.reached(now) || s.fields.reached(now)
	if s.hearing {
		tx.told = s.classes
	}
	tx.Select(0)
	return tx
}

// Select makes db the database of the following calls.
func (tx *Tx) Select(db uint32) {
	tx.db, tx.ks = db, tx.mv.Keyspace(db)
	if len(tx.space.locks) > 0 && !tx.follows() {
		tx.passed = tx.space.TimeIn(db, tx.now)
	}
}

// Database returns the number of the selected database.
func (tx *Tx) Database() uint32 { return tx.db }

// Now returns the request's log time in milliseconds since the Unix epoch.
func (tx *Tx) Now() int64 { return tx.now }

// CountFrom sets the proposer's time for the request. If the group could not work for some time, log time is behind it, because one batch may
// move it only so far, and will catch up soon. Time to live already counts from the proposer's time, since it would be too short otherwise.
func (tx *Tx) CountFrom(proposed int64) { tx.counted = max(tx.now, proposed) }

// Counted returns the time from which time to live counts: Now, or later.
func (tx *Tx) Counted() int64 { return tx.counted }

// Rand returns the next random number, which is the same on every replica.
func (tx *Tx) Rand() uint64 { return tx.rng.next() }

// Lookup finds a live key. If the key is past its deadline, this request deletes it first.
func (tx *Tx) Lookup(key []byte) (mvcc.Item, bool) { return tx.lookup(tx.ks, key) }

func (tx *Tx) lookup(ks mvcc.Keyspace, key []byte) (it mvcc.Item, ok bool) {
	if !tx.find(&it, ks, key) {
		return mvcc.Item{}, false
	}
	return it, true
}

// find is lookup without copying the item. If there is no live key, the content of it is undefined.
func (tx *Tx) find(it *mvcc.Item, ks mvcc.Keyspace, key []byte) bool {
	if !tx.mv.LookupInto(it, ks, key) {
		return false
	}
	if tx.space.ended(it.Attr, tx.passed) {
		tx.end(ks, key)
		return false
	}
	if tx.overdue && tx.hollow(*it) {
		tx.endHollow(ks, key)
		return false
	}
	return true
}

// end deletes a key past its deadline.
func (tx *Tx) end(ks mvcc.Keyspace, key []byte) {
	if tx.mv.Delete(ks, key); ks == mvcc.DraftSpace {
		return
	}
	tx.space.Expired++
	tx.notifyOf(ks, ClassExpired, "expired", key)
}

// Value returns the item's value, and reads it from disk if it is cold.
func (tx *Tx) Value(it mvcc.Item) []byte {
	if !it.Cold {
		return it.Value
	}
	if b, ok := tx.loaded.find(&it); ok {
		return b
	}
	b, err := tx.mv.Load(it)
	if err != nil {
		panic(&DiskError{err})
	}
	tx.loaded.add(&it, b)
	return b
}

// Loaded is View.Loaded for the request.
func (tx *Tx) Loaded() []mvcc.Loaded { return tx.loaded }

// DiskError is the panic of a Tx that cannot read the disk. This replica must stop then, since it cannot do what the others do.
type DiskError struct{ Err error }

func (e *DiskError) Error() string { return "keyspace: read value: " + e.Err.Error() }

// Put gives key a value and attributes, and creates or replaces it, whatever its type. A key past its deadline is deleted first.
func (tx *Tx) Put(key []byte, a mvcc.Attr, value []byte) { tx.put(tx.ks, key, a, value) }

func (tx *Tx) put(ks mvcc.Keyspace, key []byte, a mvcc.Attr, value []byte) {
	if tx.overdue {
		tx.lookup(ks, key)
	}
	tx.putFound(ks, key, a, value)
}

// putFound is put for a key that was looked up just now.
func (tx *Tx) putFound(ks mvcc.Keyspace, key []byte, a mvcc.Attr, value []byte) {
	tx.overdue = tx.overdue || a.Deadline != 0 && a.Deadline <= tx.passed
	tx.mv.Put(ks, key, a, value)
	if tx.told&ClassNew != 0 {
		if changes := tx.mv.Changes(); !changes[len(changes)-1].Existed {
			tx.notifyOf(ks, ClassNew, "new", key)
		}
	}
}

// SetAttr changes the attributes of key, which must be live, and keeps its value.
func (tx *Tx) SetAttr(key []byte, a mvcc.Attr) { tx.mv.SetAttr(tx.ks, key, a) }

// Delete deletes key. It returns false if the key was not live or past its deadline.
func (tx *Tx) Delete(key []byte) bool {
	if _, ok := tx.Lookup(key); !ok {
		return false
	}
	return tx.mv.Delete(tx.ks, key)
}

// MakeRoom saves time if up to n keys will change. Few need no more room than a request has anyway.
func (tx *Tx) MakeRoom(n int) {
	if n > longMin {
		tx.mv.MakeRoom(n)
	}
}

// Mark returns the present state of the request.
func (tx *Tx) Mark() (m Mark) {
	tx.MarkIn(&m)
	return m
}

// MarkIn is Mark without a copy, for callers that make a mark for each command.
func (tx *Tx) MarkIn(m *Mark) {
	tx.mv.MarkIn(&m.mv)
	if f := tx.space.fork; f != nil {
		m.progress = f.Progress()
	}
	m.changes, m.undo, m.news, m.micros = len(tx.mv.Changes()), len(tx.undo), len(tx.space.news.list), tx.space.micros
}

// Rollback undoes all changes since m, and drops their messages. The selected database stays selected.
func (tx *Tx) Rollback(m Mark) {
	changes := tx.mv.Changes()
	for ; tx.tracked > m.changes; tx.tracked-- {
		tx.space.untrack(&changes[tx.tracked-1])
	}
	for i := len(tx.undo) - 1; i >= m.undo; i-- {
		tx.undo[i]()
		tx.undo[i] = nil
	}
	tx.undo = tx.undo[:m.undo]
	tx.space.micros = m.micros
	tx.space.news.takeBack(m.news)
	if f := tx.space.fork; f != nil {
		f.Rollback(m.mv, m.progress)
		return
	}
	tx.mv.Rollback(m.mv)
	for i := range changes[m.changes:] {
		tx.space.followFields(&changes[m.changes+i])
	}
	tx.Select(tx.db)
}

// track updates the deadlines and attachments of Space for the changes made so far.
func (tx *Tx) track() {
	if tx.space.fork != nil {
		return
	}
	changes := tx.mv.Changes()
	for ; tx.tracked < len(changes); tx.tracked++ {
		tx.space.track(&changes[tx.tracked])
		tx.noteChange(&changes[tx.tracked])
	}
}

// View returns a view that includes the request's changes so far. Its random numbers are not those of Rand, so a replica that skips a read
// because nobody waits for the reply stays equal to the others.
func (tx *Tx) View() View {
	tx.track()
	return View{space: tx.space, mv: tx.mv.View(), now: tx.passed, estimate: tx.passed, db: tx.db, ks: tx.ks, mayLoad: true, Seed: tx.views.next(),
		allowance: tx.mv.Allowance(), work: tx.work}
}

// Changes returns the changes made so far. They are valid until Commit or Abort.
func (tx *Tx) Changes() []mvcc.Change { return tx.mv.Changes() }

// Progress returns the number of changes so far. Unlike Changes, it is complete on a fork too.
func (tx *Tx) Progress() int {
	if f := tx.space.fork; f != nil {
		return f.Progress()
	}
	return len(tx.mv.Changes())
}

// Commit makes the request's changes one main revision and updates the deadlines. A request without changes takes no revision.
func (tx *Tx) Commit() (main uint64, changed bool) {
	tx.settle()
	if tx.configured {
		tx.batch.SetMeta(configRow, appendConfig(nil, tx.space.Config()))
	}
	return tx.mv.Commit()
}

// Spill frees the memory of the changes so far, which cannot be undone afterwards: see
// mvcc.Tx.Spill. notify gets these changes first.
func (tx *Tx) Spill(notify func([]mvcc.Change)) {
	tx.settle()
	notify(tx.mv.Changes())
	tx.mv.Spill()
	tx.tracked, tx.undo = 0, tx.undo[:0]
}

// SpillAsItGoes lifts all limits, and has Spill called about every thousand changes. It is for a
// single command that only removes data, and returns its errors before its first change.
func (tx *Tx) SpillAsItGoes(notify func([]mvcc.Change)) {
	tx.allowance, tx.space.budget.limit = mvcc.Allow(unlimited), unlimited
	tx.allowance.Checkpoints(func(int) { tx.Spill(notify) })
}

// settle makes the changes so far final for everything that Space has in addition to the store.
func (tx *Tx) settle() {
	tx.track()
	changes, binds := tx.mv.Changes(), false
	for i := range changes {
		switch c := &changes[i]; {
		case c.Kind == mvcc.ChangeBind:
			binds = true
		case c.Kind == mvcc.ChangeDelete && c.Old.Type.HasElements():
			tx.space.Dropped++
		}
	}
	if binds {
		tx.space.dropUnbound()
	}
	if len(tx.space.locks) > 0 {
		tx.breakLocksBy(changes)
	}
	clear(tx.undo)
}

// Abort undoes everything.
func (tx *Tx) Abort() {
	tx.Rollback(Mark{news: tx.newsBefore, micros: tx.lastMicros})
	tx.space.news.cut(tx.newsBefore)
	tx.mv.Abort()
}

// rng is splitmix64, which is small and gives the same numbers everywhere.
type rng struct{ state uint64 }

func (r *rng) next() uint64 {
	r.state += 0x9e3779b97f4a7c15
	z := r.state
	z = (z ^ (z >> 30)) * 0xbf58476d1ce4e5b9
	z = (z ^ (z >> 27)) * 0x94d049bb133111eb
	return z ^ (z >> 31)
}
