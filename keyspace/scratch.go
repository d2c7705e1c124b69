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
// limits that the operator has set. Otherwise it is bounded by a ResourceMonitor.
type ScratchSpace struct {
	*mvcc.ScratchStore
	Space *Space
	Tx    *Tx

	realSpace           *Space
	opts                ScratchOptions
	baseRevision        uint64 // revision of the base store at the start
	environmentHash     uint64
	scriptSerialAtStart uint64 // serial of the newest script at the start
}

// ScratchOptions say how a request runs on a scratch store.
type ScratchOptions struct {
	mvcc.ScratchOptions // NewScratch sets Now, LockedDB, MayStageStrings and OnImport

	JobID          uint64
	RandomSeed     uint64 // as for Begin
	ScriptBytesMax int64  // memory limit of a script, unless script-memory-max is set
	Monitor        ResourceMonitor
}

// ResourceMonitor bounds the real time and memory of a background request, which the deterministic
// core cannot measure.
type ResourceMonitor interface {
	// Check is called about every millisecond, and before large allocations. An error aborts the
	// request.
	Check(u ResourceUsage) error
	// FreeMemory returns about how many more bytes the request may allocate.
	FreeMemory() int64
}

// ResourceUsage is what a background request has consumed, and what it is about to consume.
type ResourceUsage struct {
	ScratchBytes    int64 // size of the keys and values in the scratch store
	ScratchBytesMax int64 // limit for ScratchBytes, derived from the smallest member's memory
	UpcomingBytes   int64
	UpcomingSteps   int64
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
	if opts.HasLockedDB {
		l := s.lockOf(opts.JobID, now)
		if l == nil {
			return nil, ErrLockBroken
		}
		now, opts.LockedDB = l.frozenAtMillis, l.db
	}
	own := &Space{
		Leases: lease.NewTable(), DatabaseCount: s.DatabaseCount, AccessTracking: s.AccessTracking, keyDeadlines: newDeadlines(),
		fieldDeadlines: newFieldDeadlines(),
		semantics:      s.semantics, groupDirectives: maps.Clone(s.groupDirectives), listpackLimits: s.listpackLimits,
		requestLimits:        s.requestLimits.withoutDefaults(),
		scriptLimits:         s.scriptLimits,
		lastScriptTimeMicros: s.lastScriptTimeMicros, slotTable: s.slotTable, foreignSlots: s.foreignSlots, scriptStore: s.scriptStore,
		users: userStore{
			aclLinesByName: maps.Clone(s.users.aclLinesByName),
		},
		notifyClasses: s.notifyClasses, hasSubscribers: true, // other nodes may have subscribers
	}
	own.indexes, own.Subscribers, own.fullDatabases = s.indexes, s.Subscribers, s.fullDatabases
	own.scriptStore.scriptsByRowName, own.scriptStore.evalScriptRows = maps.Clone(s.scriptStore.scriptsByRowName),
		slices.Clone(s.scriptStore.evalScriptRows)
	opts.NowMillis, opts.MayStageStrings = now, s.semantics >= SemanticsOfLongStrings
	opts.OnImport = func(it *mvcc.Item) {
		if it.LeaseID == 0 {
			return
		}
		l := s.Leases.Lookup(it.LeaseID)
		if l == nil { // the lease could be granted again without changing any key
			panic(mvcc.ErrNeedsRealStore)
		}
		own.Leases.Put(l.ID, l.TTL, l.Deadline)
	}
	f := &ScratchSpace{
		ScratchStore: s.Store.NewScratchStore(opts.ScratchOptions), Space: own, realSpace: s, opts: opts,
		baseRevision: s.Store.View().Revision(), environmentHash: s.environmentHash(), scriptSerialAtStart: s.scriptStore.newestSerial,
	}
	own.Store, own.scratch = f.Store, f
	f.Tx = own.Begin(f.Batch, now, opts.RandomSeed)
	f.Tx.mayHaveExpired = true // a scratch store has no deadline queues
	f.Tx.memoryAllowance.SetCheckpoint(func(n int) { f.check(ResourceUsage{UpcomingBytes: int64(n)}) })
	f.MonitorBudget(&own.txBudget)
	return f, nil
}

// MonitorBudget makes b call the Monitor as its steps are spent.
func (ss *ScratchSpace) MonitorBudget(b *StepBudget) { b.scratch = ss }

// Check panics with AbortError if the request has to be aborted.
func (ss *ScratchSpace) Check() { ss.check(ResourceUsage{}) }

func (ss *ScratchSpace) check(u ResourceUsage) {
	u.ScratchBytes, u.ScratchBytesMax = ss.Bytes(), ss.Space.requestLimits.smallestMemberMemory/scratchMemoryDivisor
	if err := ss.opts.Monitor.Check(u); err != nil {
		panic(AbortError{err})
	}
	if ss.opts.HasLockedDB && !ss.hasLock() {
		panic(AbortError{ErrLockBroken})
	}
}

func (ss *ScratchSpace) hasLock() bool {
	ss.realSpace.Store.RLock()
	defer ss.realSpace.Store.RUnlock()
	return ss.realSpace.lockOf(ss.opts.JobID, ss.Tx.nowMillis) != nil
}

// Result returns what the request has read, and its effects without the writes. It may panic as
// mvcc.ScratchStore.Outcome does.
func (ss *ScratchSpace) Result() (ScratchResult, mvcc.ScratchOutcome) {
	s, outcome := ss.Space, ss.Outcome()
	r := ScratchResult{EnvironmentHash: ss.environmentHash, LogTimeMillis: ss.Tx.nowMillis, ReadSet: outcome.ReadSet,
		UsedLockedDB: ss.opts.HasLockedDB, ScratchEffects: ScratchEffects{
			Messages: s.pendingMessages.messages,
		}}
	if s.lastScriptTimeMicros != ss.Tx.scriptMicrosAtStart {
		r.ScriptTimeMicros, r.StartRevision = s.lastScriptTimeMicros, ss.baseRevision
	}
	for _, row := range s.scriptStore.evalScriptRows {
		if t := s.scriptStore.scriptsByRowName[row]; t.serial > ss.scriptSerialAtStart {
			r.StoredScripts = append(r.StoredScripts, [2]string{row[len(scriptRow):], t.sourceCode})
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
func (ss *ScratchSpace) RunLimits() ScriptLimits {
	return ss.Space.relaxScriptLimits(ss.Tx.ScriptLimits(), ss.opts.ScriptBytesMax)
}

// countKeys is View.Len on a scratch store. That has no deadline queues, so it uses those of the
// base store to find keys that may have expired.
func (ss *ScratchSpace) countKeys(v *View) int {
	n := v.storeView.Len(v.keyspace)
	db, ok := ss.Source(v.keyspace)
	if !ok {
		return n
	}
	for _, key := range ss.expiredKeys(db) {
		if it, ok := v.storeView.Lookup(v.keyspace, key); ok && !v.live(&it) {
			n--
		}
	}
	return n
}

// expiredKeys returns the keys in a database of the base store that have expired or have expired
// fields.
func (ss *ScratchSpace) expiredKeys(db uint32) (keys [][]byte) {
	s := ss.realSpace
	s.Store.RLock()
	defer s.Store.RUnlock()
	ks, listed := s.Store.View().Keyspace(db), map[mvcc.KeyHandle]bool{}
	for _, q := range []*lease.Queue[mvcc.KeyHandle]{s.keyDeadlines.queuesByKeyspace[ks], s.fieldDeadlines.queuesByKeyspace[ks]} {
		if q == nil {
			continue
		}
		q.Due(ss.Tx.nowMillis, func(_ int64, ref mvcc.KeyHandle) bool {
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
	return tx.storeTx.Revision()
}
