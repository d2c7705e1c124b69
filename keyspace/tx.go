package keyspace

import (
	"github.com/redoubt-db/redoubt/mvcc"
)

// Tx is one request: a command, or all commands of a MULTI. It runs in apply, and is the only
// writer. Time and random numbers come from the log entry. Byte strings that it returns alias the
// store and are valid until the next write of the same key.
type Tx struct {
	space          *Space
	mv             *mvcc.Tx
	batch          *mvcc.Batch
	now            int64
	expiryTime     int64 // deadlines up to this time have passed; usually now, but see MarkFromSource and Space.TimeIn
	ttlBase        int64 // the time from which TTLs count; see SetTTLBase
	rng            rng
	viewSeeds      rng // generates the seeds of views, which affect only replies
	db             uint32
	ks             mvcc.Keyspace
	mayHaveExpired bool     // some key may have expired, so even a Put without a lookup has to check
	trackedChanges int      // number of changes that the deadlines and lease attachments of Space already reflect
	configChanged  bool     // Configure was called, so Commit writes the row of directives
	undo           []func() // undoes changes to the Space on Rollback; in the order of the changes
	messagesBefore int      // number of messages queued by earlier requests
	microsBefore   int64    // Space.lastScriptMicros before this request
	notifyClasses  Class    // enabled event classes; none if this node has no subscribers
	lastAccessed   mvcc.Ref // the key whose access was recorded last
	lookups        Lookups  // of reads
	steps          Work     // excluding the steps for changes
	work           meter
	loaded         loadedValues
	allowance      mvcc.Allowance // remaining memory of the request: see SetBounded
	readOnly       bool           // see ReadOnly
}

// Mark is a savepoint in a Tx to which Rollback can return.
type Mark struct {
	mv       mvcc.Mark
	changes  int
	undo     int
	messages int
	micros   int64
	progress int // number of changes on a scratch store
}

// Begin starts the next request of a batch. now is log time in milliseconds, and seed is the
// request's random seed. The Tx is reused after Commit or Abort. Begin needs the store's lock.
func (s *Space) Begin(b *mvcc.Batch, now int64, seed uint64) *Tx {
	tx := &s.tx
	undo := tx.undo[:0]
	*tx = Tx{}
	tx.space, tx.mv, tx.batch, tx.undo = s, b.Tx(), b, undo
	tx.now, tx.expiryTime, tx.ttlBase, tx.rng.state, tx.viewSeeds.state, tx.messagesBefore = now, now, now, seed, ^seed,
		len(s.messages.list)
	tx.microsBefore = s.lastScriptMicros
	s.Store.SetTypeChangeRecreates(tx.Since(SemanticsOfTxn))
	tx.allowance = mvcc.NewAllowance(s.bounds.resultBytes)
	tx.work.steps = &tx.steps
	s.budget.Reset(s.bounds.requestSteps)
	s.budget.defersSteps = !tx.Since(SemanticsOfRelease4)
	tx.mayHaveExpired = s.keyDeadlines.reached(now) || s.fieldDeadlines.reached(now)
	if s.hasSubscribers {
		tx.notifyClasses = s.notifyClasses
	}
	tx.Select(0)
	return tx
}

// Select makes db the database of the following calls.
func (tx *Tx) Select(db uint32) {
	tx.db, tx.ks = db, tx.mv.Keyspace(db)
	if len(tx.space.locks) > 0 && !tx.fromSource() {
		tx.expiryTime = tx.space.TimeIn(db, tx.now)
	}
}

// Database returns the number of the selected database.
func (tx *Tx) Database() uint32 { return tx.db }

// Now returns the request's log time in milliseconds since the Unix epoch.
func (tx *Tx) Now() int64 { return tx.now }

// SetTTLBase sets the proposer's time for the request. After the group was unavailable for a while,
// log time lags behind that time, because one batch may advance it only so far; it catches up soon.
// TTLs already count from the proposer's time, because they would otherwise be too short.
func (tx *Tx) SetTTLBase(proposed int64) { tx.ttlBase = max(tx.now, proposed) }

// TTLBase returns the time from which TTLs count: Now, or later.
func (tx *Tx) TTLBase() int64 { return tx.ttlBase }

// Rand returns the next random number, which is the same on every replica.
func (tx *Tx) Rand() uint64 { return tx.rng.next() }

// Lookup finds a live key. If the key has expired, this request deletes it first.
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
	if tx.space.isExpired(it.Attr, tx.expiryTime) {
		tx.deleteExpired(ks, key)
		return false
	}
	if tx.mayHaveExpired && tx.allFieldsExpired(*it) {
		tx.deleteExpiredHash(ks, key)
		return false
	}
	return true
}

// deleteExpired deletes an expired key.
func (tx *Tx) deleteExpired(ks mvcc.Keyspace, key []byte) {
	if tx.mv.Delete(ks, key); ks == mvcc.StagingSpace {
		return
	}
	tx.space.Expired++
	tx.notifyKeyspace(ks, ClassExpired, "expired", key)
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

// DiskError is the panic of a Tx that cannot read the disk. This replica must stop then, since it
// cannot do what the others do.
type DiskError struct{ Err error }

func (e *DiskError) Error() string { return "keyspace: read value: " + e.Err.Error() }

// Put gives key a value and attributes, and creates or replaces it, whatever its type. An expired
// key is deleted first.
func (tx *Tx) Put(key []byte, a mvcc.Attr, value []byte) { tx.put(tx.ks, key, a, value) }

func (tx *Tx) put(ks mvcc.Keyspace, key []byte, a mvcc.Attr, value []byte) {
	if tx.mayHaveExpired {
		tx.lookup(ks, key)
	}
	tx.putFound(ks, key, a, value)
}

// putFound is put for a key that was looked up just now.
func (tx *Tx) putFound(ks mvcc.Keyspace, key []byte, a mvcc.Attr, value []byte) {
	tx.mayHaveExpired = tx.mayHaveExpired || a.Deadline != 0 && a.Deadline <= tx.expiryTime
	tx.mv.Put(ks, key, a, value)
	if tx.notifyClasses&ClassNew != 0 {
		if changes := tx.mv.Changes(); !changes[len(changes)-1].Existed {
			tx.notifyKeyspace(ks, ClassNew, "new", key)
		}
	}
}

// SetAttr changes the attributes of key, which must be live, and keeps its value.
func (tx *Tx) SetAttr(key []byte, a mvcc.Attr) { tx.mv.SetAttr(tx.ks, key, a) }

// Delete deletes key. It returns false if the key did not exist or had expired.
func (tx *Tx) Delete(key []byte) bool {
	if _, ok := tx.Lookup(key); !ok {
		return false
	}
	return tx.mv.Delete(tx.ks, key)
}

// ReserveKeys preallocates memory for changes to n keys. For a small n the request's usual capacity
// is enough.
func (tx *Tx) ReserveKeys(n int) {
	if n > longMin {
		tx.mv.ReserveKeys(n)
	}
}

// Mark returns a savepoint at the current state of the request.
func (tx *Tx) Mark() (m Mark) {
	tx.MarkIn(&m)
	return m
}

// MarkIn is Mark without a copy, for callers that make a mark for each command.
func (tx *Tx) MarkIn(m *Mark) {
	tx.mv.MarkIn(&m.mv)
	if f := tx.space.scratch; f != nil {
		m.progress = f.Progress()
	}
	m.changes, m.undo, m.messages, m.micros = len(tx.mv.Changes()), len(tx.undo), len(tx.space.messages.list), tx.space.lastScriptMicros
}

// Rollback undoes all changes since m, and drops their messages. The selected database stays
// selected.
func (tx *Tx) Rollback(m Mark) {
	changes := tx.mv.Changes()
	for ; tx.trackedChanges > m.changes; tx.trackedChanges-- {
		tx.space.untrack(&changes[tx.trackedChanges-1])
	}
	for i := len(tx.undo) - 1; i >= m.undo; i-- {
		tx.undo[i]()
		tx.undo[i] = nil
	}
	tx.undo = tx.undo[:m.undo]
	tx.space.lastScriptMicros = m.micros
	tx.space.messages.rollback(m.messages)
	if f := tx.space.scratch; f != nil {
		f.Rollback(m.mv, m.progress)
		return
	}
	tx.mv.Rollback(m.mv)
	for i := range changes[m.changes:] {
		tx.space.refreshFieldDeadlines(&changes[m.changes+i])
	}
	tx.Select(tx.db)
}

// track updates the deadlines and attachments of Space for the changes made so far.
func (tx *Tx) track() {
	if tx.space.scratch != nil {
		return
	}
	changes := tx.mv.Changes()
	for ; tx.trackedChanges < len(changes); tx.trackedChanges++ {
		tx.space.track(&changes[tx.trackedChanges])
		tx.recordWriteAccess(&changes[tx.trackedChanges])
	}
}

// View returns a view that includes the request's changes so far. Its random numbers are
// independent of Rand, so a replica that skips a read because no client waits for the reply stays
// equal to the others.
func (tx *Tx) View() View {
	tx.track()
	return View{space: tx.space, mv: tx.mv.View(), now: tx.expiryTime, estimate: tx.expiryTime, db: tx.db, ks: tx.ks, mayLoad: true,
		Seed:      tx.viewSeeds.next(),
		allowance: tx.mv.Allowance(), work: tx.work}
}

// Changes returns the changes made so far. They are valid until Commit or Abort.
func (tx *Tx) Changes() []mvcc.Change { return tx.mv.Changes() }

// Progress returns the number of changes so far. Unlike Changes, it is also complete on a scratch
// store.
func (tx *Tx) Progress() int {
	if f := tx.space.scratch; f != nil {
		return f.Progress()
	}
	return len(tx.mv.Changes())
}

// Commit makes the request's changes one main revision and updates the deadlines. A request without
// changes takes no revision.
func (tx *Tx) Commit() (main uint64, changed bool) {
	tx.finalizeChanges()
	if tx.configChanged {
		tx.batch.SetMeta(configRow, appendConfig(nil, tx.space.Config()))
	}
	return tx.mv.Commit()
}

// Spill frees the memory of the changes so far, which cannot be undone afterwards: see
// mvcc.Tx.Spill. notify gets these changes first.
func (tx *Tx) Spill(notify func([]mvcc.Change)) {
	tx.finalizeChanges()
	notify(tx.mv.Changes())
	tx.mv.Spill()
	tx.trackedChanges, tx.undo = 0, tx.undo[:0]
}

// SpillPeriodically lifts all limits, and arranges for Spill to be called about every thousand
// changes. It is for a single command that only removes data, and that returns any error before its
// first change.
func (tx *Tx) SpillPeriodically(notify func([]mvcc.Change)) {
	tx.allowance, tx.space.budget.limit = mvcc.NewAllowance(unlimited), unlimited
	tx.allowance.SetCheckpoint(func(int) { tx.Spill(notify) })
}

// finalizeChanges makes the changes so far final in the state that Space keeps in addition to the
// store.
func (tx *Tx) finalizeChanges() {
	tx.track()
	changes, binds := tx.mv.Changes(), false
	for i := range changes {
		switch c := &changes[i]; {
		case c.Kind == mvcc.ChangeBind:
			binds = true
		case c.Kind == mvcc.ChangeDelete && c.Old.Type.HasElements():
			tx.space.DroppedCollections++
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
	tx.Rollback(Mark{messages: tx.messagesBefore, micros: tx.microsBefore})
	tx.space.messages.truncate(tx.messagesBefore)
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
