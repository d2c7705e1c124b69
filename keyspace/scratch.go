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

// ScratchSpace runs one large request in the background, on private copies of its keys: see
// mvcc.ScratchStore. Its time is frozen, as in any request. Its steps and changes count only toward
// limits that the operator has set. Otherwise it is bounded by a Monitor.
type ScratchSpace struct {
	*mvcc.ScratchStore
	Space *Space
	Tx    *Tx

	base            *Space
	opts            ScratchOptions
	baseRevision    uint64 // revision of the base store at the start
	environmentHash uint64
	scriptSerial    uint64 // serial of the newest script at the start
}

// ScratchOptions say how a request runs on a scratch store.
type ScratchOptions struct {
	mvcc.ScratchOptions // NewScratch sets Now, LockedDB, LongStrings and OnImport

	Job         uint64
	Seed        uint64 // as for Begin
	ScriptBytes int64  // memory limit of a script, unless script-memory-max is set
	Monitor     Monitor
}

// Monitor bounds the real time and memory of a background request, which the deterministic core
// cannot measure.
type Monitor interface {
	// Check is called about every millisecond, and before large allocations. An error aborts the
	// request.
	Check(u Usage) error
	// FreeMemory returns about how many more bytes the request may allocate.
	FreeMemory() int64
}

// Usage is what a background request has consumed, and what it is about to consume.
type Usage struct {
	Bytes     int64 // size of the keys and values in the scratch store
	BytesMax  int64 // limit for Bytes, derived from the smallest member's memory
	NextBytes int64
	NextSteps int64
}

// AbortError is the panic value with which a background request ends without a result.
type AbortError struct{ Err error }

func (e AbortError) Error() string { return e.Err.Error() }

// Reasons for which a background request is aborted.
var (
	// ErrLockBroken means that the locked database has changed, so the request has to start again.
	ErrLockBroken = errors.New("keyspace: the locked database has changed")
	// ErrNoMemory means that the request needs more memory than this node or another member has.
	ErrNoMemory = errors.New("keyspace: not enough memory for the request")
)

// unlimited stands for no limit on steps or bytes. It is small enough that sums do not overflow.
const unlimited = math.MaxInt64 / 4

// NewScratch starts a request on a scratch store at log time now. It needs the store's read lock.
// Its only error is ErrLockBroken.
func (s *Space) NewScratch(opts ScratchOptions, now int64) (*ScratchSpace, error) {
	if opts.Locked {
		l := s.lockOf(opts.Job, now)
		if l == nil {
			return nil, ErrLockBroken
		}
		now, opts.LockedDB = l.frozenAt, l.db
	}
	own := &Space{
		Leases: lease.NewTable(), Databases: s.Databases, Access: s.Access, keyDeadlines: newDeadlines(),
		fieldDeadlines: newFieldDeadlines(),
		semantics:      s.semantics, config: maps.Clone(s.config), limits: s.limits, bounds: s.bounds.withoutDefaults(),
		scriptLimits:     s.scriptLimits,
		lastScriptMicros: s.lastScriptMicros, slots: s.slots, foreign: s.foreign, texts: s.texts, users: users{
			lines: maps.Clone(s.users.lines),
		},
		notifyClasses: s.notifyClasses, hasSubscribers: true, // other nodes may have subscribers
	}
	own.indexes = s.indexes
	own.texts.byRow, own.texts.evalRows = maps.Clone(s.texts.byRow), slices.Clone(s.texts.evalRows)
	opts.Now, opts.LongStrings = now, s.semantics >= SemanticsOfLongStrings
	opts.OnImport = func(it *mvcc.Item) {
		if it.Lease == 0 {
			return
		}
		l := s.Leases.Lookup(it.Lease)
		if l == nil { // the lease could be granted again without changing any key
			panic(mvcc.ErrNeedsRealStore)
		}
		own.Leases.Put(l.ID, l.TTL, l.Deadline)
	}
	f := &ScratchSpace{
		ScratchStore: s.Store.NewScratchStore(opts.ScratchOptions), Space: own, base: s, opts: opts,
		baseRevision: s.Store.View().Revision(), environmentHash: s.environmentHash(), scriptSerial: s.texts.serial,
	}
	own.Store, own.scratch = f.Store, f
	f.Tx = own.Begin(f.Batch, now, opts.Seed)
	f.Tx.mayHaveExpired = true // a scratch store has no deadline queues
	f.Tx.allowance.SetCheckpoint(func(n int) { f.check(Usage{NextBytes: int64(n)}) })
	f.MonitorBudget(&own.budget)
	return f, nil
}

// MonitorBudget makes b call the Monitor as its steps are spent.
func (f *ScratchSpace) MonitorBudget(b *Budget) { b.scratch = f }

// Check panics with AbortError if the request has to be aborted.
func (f *ScratchSpace) Check() { f.check(Usage{}) }

func (f *ScratchSpace) check(u Usage) {
	u.Bytes, u.BytesMax = f.Bytes(), f.Space.bounds.minMemberBytes/scratchMemoryDivisor
	if err := f.opts.Monitor.Check(u); err != nil {
		panic(AbortError{err})
	}
	if f.opts.Locked && !f.hasLock() {
		panic(AbortError{ErrLockBroken})
	}
}

func (f *ScratchSpace) hasLock() bool {
	f.base.Store.RLock()
	defer f.base.Store.RUnlock()
	return f.base.lockOf(f.opts.Job, f.Tx.now) != nil
}

// Result returns what the request has read, and its effects without the writes. It may panic as
// mvcc.ScratchStore.Outcome does.
func (f *ScratchSpace) Result() (Result, mvcc.Outcome) {
	s, outcome := f.Space, f.Outcome()
	r := Result{EnvironmentHash: f.environmentHash, Now: f.Tx.now, ReadSet: outcome.SeenKey, Locked: f.opts.Locked, Effects: Effects{
		Messages: s.messages.list,
	}}
	if s.lastScriptMicros != f.Tx.microsBefore {
		r.Micros, r.StartRevision = s.lastScriptMicros, f.baseRevision
	}
	for _, row := range s.texts.evalRows {
		if t := s.texts.byRow[row]; t.serial > f.scriptSerial {
			r.Scripts = append(r.Scripts, [2]string{row[len(scriptRow):], t.text})
		}
	}
	return r, outcome
}

// Scratch returns the scratch space in which the request runs, or nil if it runs in apply.
func (tx *Tx) Scratch() *ScratchSpace { return tx.space.scratch }

// Scratch returns the scratch space that the view reads, or nil.
func (v *View) Scratch() *ScratchSpace { return v.space.scratch }

// RunLimits returns the limits of one run of a script in this request.
func (tx *Tx) RunLimits() ScriptLimits {
	if f := tx.space.scratch; f != nil {
		return f.RunLimits()
	}
	return tx.ScriptLimits()
}

// RunLimits returns the limits of one run of a script on the scratch store.
func (f *ScratchSpace) RunLimits() ScriptLimits {
	return f.Space.relaxScriptLimits(f.Tx.ScriptLimits(), f.opts.ScriptBytes)
}

// countKeys is View.Len on a scratch store. That has no deadline queues, so it uses those of the
// base store to find keys that may have expired.
func (f *ScratchSpace) countKeys(v *View) int {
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

// expiredKeys returns the keys in a database of the base store that have expired or have expired
// fields.
func (f *ScratchSpace) expiredKeys(db uint32) (keys [][]byte) {
	s := f.base
	s.Store.RLock()
	defer s.Store.RUnlock()
	ks, listed := s.Store.View().Keyspace(db), map[mvcc.Ref]bool{}
	for _, q := range []*lease.Queue[mvcc.Ref]{s.keyDeadlines.queues[ks], s.fieldDeadlines.queues[ks]} {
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

// unknownRevision is a placeholder for a revision that is not known on a scratch store.
const unknownRevision = math.MaxUint64

// nextRevision returns the revision of the next change, for the head of a stream.
func (tx *Tx) nextRevision() mvcc.Revision {
	if tx.space.scratch != nil {
		return mvcc.Revision{Main: unknownRevision}
	}
	return tx.mv.Revision()
}
