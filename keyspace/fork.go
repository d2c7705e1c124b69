package keyspace

import (
	"bytes"
	"errors"
	"maps"
	"math"
	"slices"

	"github.com/redoubt-db/redoubt/lease"
	"github.com/redoubt-db/redoubt/mvcc"
)

// Fork runs one large request in the background, on keys of its own: see mvcc.Fork. Its time stands
// still, as that of any request does. Only limits that the operator has set count its steps and
// changes. Apart from those it is bounded by a Monitor.
type Fork struct {
	*mvcc.Fork
	Space *Space
	Tx    *Tx

	real     *Space
	o        ForkOptions
	revision uint64 // of the real store at the beginning
	rules    uint64
	serial   uint64 // of the newest script at the beginning
}

// ForkOptions say how a request runs on a fork.
type ForkOptions struct {
	mvcc.ForkOptions // Space.Fork sets Now, LockedDB, LongStrings and Taking

	Job         uint64
	Seed        uint64 // as for Begin
	ScriptBytes int64  // the memory of a script, unless script-memory-max is set
	Monitor     Monitor
}

// Monitor bounds the real time and memory of a fork, which the core cannot measure.
type Monitor interface {
	// Check is called about every millisecond, and before large allocations. An error ends the
	// request.
	Check(u Usage) error
	// FreeMemory returns about how many bytes the request may still take.
	FreeMemory() int64
}

// Usage is what a fork has taken, and what it is about to take.
type Usage struct {
	Bytes     int64 // of its keys and values
	BytesMax  int64 // for which the member with the least memory has room
	NextBytes int64
	NextSteps int64
}

// AbortError is the panic of a fork whose request ends without a result.
type AbortError struct{ Err error }

func (e AbortError) Error() string { return e.Err.Error() }

// Reasons for which a fork is aborted.
var (
	// ErrLockBroken means that the locked database has changed, so the request has to start again.
	ErrLockBroken = errors.New("keyspace: the locked database has changed")
	// ErrNoMemory means that the request needs more memory than this node or another member has.
	ErrNoMemory = errors.New("keyspace: not enough memory for the request")
)

// unlimited stands for no limit of steps or bytes. Sums of it do not overflow.
const unlimited = math.MaxInt64 / 4

// Fork begins a request on a fork at log time now. It needs the store's read lock. Its only error
// is ErrLockBroken.
func (s *Space) Fork(o ForkOptions, now int64) (*Fork, error) {
	if o.Locked {
		l := s.lockOf(o.Job, now)
		if l == nil {
			return nil, ErrLockBroken
		}
		now, o.LockedDB = l.since, l.db
	}
	own := &Space{
		Leases: lease.NewTable(), Databases: s.Databases, Uses: s.Uses, due: newDeadlines(), fields: newFieldDeadlines(),
		semantics: s.semantics, config: maps.Clone(s.config), limits: s.limits, bounds: s.bounds.onFork(), scriptLimits: s.scriptLimits,
		micros: s.micros, slots: s.slots, foreign: s.foreign, texts: s.texts, users: users{lines: maps.Clone(s.users.lines)},
		classes: s.classes, hearing: true, // other nodes may have subscribers
	}
	own.texts.byRow, own.texts.guests = maps.Clone(s.texts.byRow), slices.Clone(s.texts.guests)
	o.Now, o.LongStrings = now, s.semantics >= SemanticsOfLongStrings
	o.Taking = func(it *mvcc.Item) {
		if it.Lease == 0 {
			return
		}
		l := s.Leases.Lookup(it.Lease)
		if l == nil { // it may be granted again, which changes no key
			panic(mvcc.ErrNoFork)
		}
		own.Leases.Put(l.ID, l.TTL, l.Deadline)
	}
	f := &Fork{
		Fork: s.Store.Fork(o.ForkOptions), Space: own, real: s, o: o,
		revision: s.Store.View().Revision(), rules: s.rules(), serial: s.texts.serial,
	}
	own.Store, own.fork = f.Store, f
	f.Tx = own.Begin(f.Batch, now, o.Seed)
	f.Tx.overdue = true // a fork has no queues of deadlines
	f.Tx.allowance.Checkpoints(func(n int) { f.check(Usage{NextBytes: int64(n)}) })
	f.Watch(&own.budget)
	return f, nil
}

// Watch makes the steps of a budget lead to calls of the Monitor.
func (f *Fork) Watch(b *Budget) { b.fork = f }

// Check panics with AbortError if the request has to end.
func (f *Fork) Check() { f.check(Usage{}) }

func (f *Fork) check(u Usage) {
	u.Bytes, u.BytesMax = f.Bytes(), f.Space.bounds.memberBytes/forkShare
	if err := f.o.Monitor.Check(u); err != nil {
		panic(AbortError{err})
	}
	if f.o.Locked && !f.hasLock() {
		panic(AbortError{ErrLockBroken})
	}
}

func (f *Fork) hasLock() bool {
	f.real.Store.RLock()
	defer f.real.Store.RUnlock()
	return f.real.lockOf(f.o.Job, f.Tx.now) != nil
}

// Result returns what the request has read, and its effects without the writes. It may panic as
// mvcc.Fork.Outcome does.
func (f *Fork) Result() (Result, mvcc.Outcome) {
	s, outcome := f.Space, f.Outcome()
	r := Result{Rules: f.rules, Now: f.Tx.now, Seen: outcome.Seen, Locked: f.o.Locked, Effects: Effects{Messages: s.news.list}}
	if s.micros != f.Tx.lastMicros {
		r.Micros, r.Began = s.micros, f.revision
	}
	for _, row := range s.texts.guests {
		if t := s.texts.byRow[row]; t.serial > f.serial {
			r.Scripts = append(r.Scripts, [2]string{row[len(scriptRow):], t.text})
		}
	}
	return r, outcome
}

// Fork returns the fork on which the request runs, or nil if it runs in apply.
func (tx *Tx) Fork() *Fork { return tx.space.fork }

// Fork returns the fork that the view reads, or nil.
func (v *View) Fork() *Fork { return v.space.fork }

// RunLimits returns the limits of one run of a script in this request.
func (tx *Tx) RunLimits() ScriptLimits {
	if f := tx.space.fork; f != nil {
		return f.RunLimits()
	}
	return tx.ScriptLimits()
}

// RunLimits returns the limits of one run of a script on the fork.
func (f *Fork) RunLimits() ScriptLimits {
	return f.Space.relaxed(f.Tx.ScriptLimits(), f.o.ScriptBytes)
}

// countKeys is View.Len on a fork. The fork has no queues of deadlines, so it asks the real ones
// which keys may have expired.
func (f *Fork) countKeys(v *View) int {
	n := v.mv.Len(v.ks)
	db, ok := f.Source(v.ks)
	if !ok {
		return n
	}
	for _, key := range f.expiredKeys(db) {
		if it, ok := v.mv.Lookup(v.ks, key); ok && !v.live(&it) {
			n--
		}
	}
	return n
}

// expiredKeys returns the keys of a real database that are past their deadline, or have fields that are.
func (f *Fork) expiredKeys(db uint32) (keys [][]byte) {
	s := f.real
	s.Store.RLock()
	defer s.Store.RUnlock()
	ks, listed := s.Store.View().Keyspace(db), map[mvcc.Ref]bool{}
	for _, q := range []*lease.Queue[mvcc.Ref]{s.due.queues[ks], s.fields.queues[ks]} {
		if q == nil {
			continue
		}
		q.Due(f.Tx.now, func(_ int64, ref mvcc.Ref) bool {
			if _, it, ok := s.Store.ByRef(ref); ok && !listed[ref] {
				listed[ref], keys = true, append(keys, bytes.Clone(it.Key))
			}
			return true
		})
	}
	return keys
}

// unstamped stands for a revision that a fork cannot know.
const unstamped = math.MaxUint64

// stamp returns the revision of the next change, for the head of a stream.
func (tx *Tx) stamp() mvcc.Revision {
	if tx.space.fork != nil {
		return mvcc.Revision{Main: unstamped}
	}
	return tx.mv.Revision()
}
