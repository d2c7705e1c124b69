package commit

import (
	"math/rand/v2"
	"strconv"
	"sync"
	"sync/atomic"

	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/conf"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/mvcc"
	"github.com/redoubt-db/redoubt/resp"
	"github.com/redoubt-db/redoubt/sm"
)

// Limits and estimates of eviction.
const (
	evictPerEntry     = 500  // keys evicted by one request; keeps its apply under a few milliseconds
	evictPerIteration = 4000 // keys evicted before the writes of one loop iteration
	growthPerKey      = 160  // estimated bytes of a new key in addition to its name and value
	historyShare      = 32   // history above maxmemory/historyShare bytes is freed before keys are evicted
	marginShare       = 1024 // an eviction frees maxmemory/marginShare bytes in advance, so that not every command has to measure the data

	// The number of old versions freed before the writes of one loop iteration is freeVersionsBase,
	// plus freeVersionsPerWrite for each write and each evicted key, plus the result of
	// extraVersionsToFree.
	freeVersionsBase     = 256
	freeVersionsPerWrite = 4
	// free one extra version per this many garbage versions, since a key with many elements leaves
	// many at once
	extraFreeGarbageDivisor = 8
	extraFreeExcessDivisor  = 32      // or one per this many bytes above the limit, which is about the size of a small element
	extraFreeMin            = 8192    // this many extra versions may always be freed; that takes a few milliseconds of apply
	extraFreeWrittenDivisor = 2       // after a large write, allow one per this many bytes written, since they may have created an element
	extraFreeMax            = 1 << 16 // upper bound of extraVersionsToFree
)

// admission keeps the data set within its limits (DataLimits) under a policy that evicts. Each node
// evicts keys before the writes that it proposes, in the same batch. So the limit holds however
// fast writes arrive. When there are no writes, the leader's maintenance evicts.
//
// The limit applies to the data set with its history (mvcc.DataMemory.Size), plus the bytes that
// writes in flight may add. History is freed before keys are evicted. A small share of it is
// retained, since WATCH needs recent history.
//
// When there is nothing to evict, a write is refused if the applied data exceeds the limit. If only
// the writes in flight exceed it, the client waits until their outcome is known. So a pipeline that
// deletes and then writes is not refused.
type admission struct {
	limits atomic.Pointer[DataLimits] // nil if there are none or the policy is noeviction

	pinned atomic.Uint64 // the history after this revision is needed by a reader: see pinned.go

	headroom          atomic.Int64 // bytes that writes may add before CheckAdmission measures the data again
	inFlight          atomic.Int64 // bytes that writes in flight may add, minus those of the keys evicted before them
	reservations      atomic.Int32 // reservations that are not released yet
	evictionExhausted atomic.Bool  // PlanEvictions found too little to evict, and no reservation was released since

	// mu guards the fields below. Lock order: mu is taken before the machine's lock.
	mu         sync.Mutex
	policy     keyspace.Policy
	samples    int
	bySize     bool
	mayCompact bool // history may be compacted
	evictor    keyspace.Evictor
	waiters    map[uint64]func() // wakes each client that waits for a reservation to be released
}

// Reservation accounts for the memory of one loop iteration's writes, from when they are staged
// until their outcome is known.
type Reservation struct {
	bytes     int64             // bytes that the writes may add, minus those of victims
	victims   []keyspace.Victim // keys evicted before the writes
	onRelease func()            // called after the reservation is released; may be nil
}

// Decision says whether there is enough memory for a command that may grow the data.
type Decision uint8

const (
	Admitted Decision = iota + 1 // the command may run
	MustWait                     // the command has to wait for the outcome of writes in flight
	Refused                      // the command is refused
)

// configureAdmission applies the maxmemory directives.
func (w *Writer) configureAdmission(view *conf.View) {
	policy, limits := keyspace.ParsePolicy(view.String("maxmemory-policy")), LimitsOf(view)
	ranksKeys := limits.Size > 0 && (policy.LRU() || policy.LFU())
	w.Uses.Set(keyspace.AccessSettings{
		Policy: policy, Unshared: ranksKeys, SampleReads: ranksKeys,
		LogFactor: view.Int("lfu-log-factor"), DecayMinutes: view.Int("lfu-decay-time"),
	})
	r := &w.admission
	r.mu.Lock()
	r.policy, r.samples, r.mayCompact = policy, int(view.Int("maxmemory-samples")), view.String("compaction") != "off"
	r.bySize = view.Bool("evict-by-size")
	r.mu.Unlock()
	r.headroom.Store(0)
	if policy == keyspace.NoEviction || limits.Size == 0 {
		r.limits.Store(nil)
	} else {
		r.limits.Store(&limits)
	}
	r.wakeWaiters()
}

// Evicts reports whether there is a maxmemory or max-data-size with a policy that evicts.
func (w *Writer) Evicts() bool { return w.admission.limits.Load() != nil }

// Growth estimates how many bytes a command may add to the data. It returns 0 for commands that add
// nothing.
func Growth(e *command.Spec, args [][]byte) int64 {
	if e.Flags&command.DenyOOM == 0 && !e.RunsScript() {
		return 0
	}
	n := int64(growthPerKey)
	for _, a := range args[1:] {
		n += int64(len(a))
	}
	return n
}

// CheckAdmission decides whether a command may add the given number of bytes. It measures the data
// only when writes have used up the headroom.
func (w *Writer) CheckAdmission(growth int64) Decision {
	r := &w.admission
	if r.headroom.Add(-growth) >= 0 {
		return Admitted
	}
	// read before the data: if a reservation is released in between, the decision may be MustWait,
	// but never wrongly Refused
	pending := r.reservations.Load()
	limits, inFlight := r.limits.Load(), r.inFlight.Load()
	if limits == nil {
		return Admitted
	}
	r.mu.Lock()
	policy := r.policy
	r.mu.Unlock()
	applied, limit, evictable := int64(0), limits.Size, false
	if w.machine.RLock() {
		space := w.machine.Space()
		m := space.Store.DataMemory()
		applied, limit, evictable = limits.countedBytes(m), limits.evictAt(m), space.Evictable(policy)
	}
	w.machine.RUnlock()
	over := applied + inFlight - limit
	r.headroom.Store(-over)
	switch {
	case over <= 0:
		return Admitted
	case evictable && !r.evictionExhausted.Load():
		return Admitted // PlanEvictions evicts keys before the write
	case pending > 0:
		return MustWait
	case applied > limit:
		return Refused
	}
	return Admitted
}

// NotifyOnRelease arranges for wake to be called for a client when a reservation is released. It
// returns false if all reservations are already released.
func (w *Writer) NotifyOnRelease(client uint64, wake func()) bool {
	r := &w.admission
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.reservations.Load() == 0 {
		return false
	}
	if r.waiters == nil {
		r.waiters = map[uint64]func(){}
	}
	r.waiters[client] = wake
	return true
}

// wakeWaiters makes the waiting clients check again.
func (r *admission) wakeWaiters() {
	r.mu.Lock()
	waiting := r.waiters
	r.waiters = nil
	r.mu.Unlock()
	for _, wake := range waiting {
		wake()
	}
}

// Reserve adds the bytes that a write may add to c, and returns c. If c is nil and memory is
// limited, it creates a reservation, which must be passed to Done.
func (w *Writer) Reserve(c *Reservation, growth int64) *Reservation {
	if growth == 0 || !w.Evicts() {
		return c
	}
	if c == nil {
		c = &Reservation{}
		w.admission.reservations.Add(1)
	}
	c.bytes += growth
	w.admission.inFlight.Add(growth)
	return c
}

// release releases a reservation and wakes the waiting clients. It is called when the outcome of
// the reservation's writes is known.
func (r *admission) release(c *Reservation) {
	r.mu.Lock()
	r.evictor.Release(c.victims)
	r.inFlight.Add(-c.bytes)
	r.reservations.Add(-1)
	r.evictionExhausted.Store(false)
	r.mu.Unlock()
	r.wakeWaiters()
	if c.onRelease != nil {
		c.onRelease()
	}
}

// Evictions collects the requests that free memory before the writes of one loop iteration.
type Evictions struct {
	body     []byte
	requests int // requests in body
}

func (f *Evictions) add(db uint32, args [][]byte) {
	f.body = sm.AppendCommand(f.body, db, args)
	f.requests++
}

// addTo adds the requests to a batch. Their ops have no owner, so their replies are dropped.
func (f *Evictions) addTo(batch *Batch) {
	batch.Body = append(batch.Body, f.body...)
	batch.Requests += f.requests
	for range f.requests {
		batch.Local.Ops = append(batch.Local.Ops, sm.LocalOp{Kind: sm.OpRequest, Proto: resp.RESP2})
	}
}

// addTo adds an op to the batch that releases c when the outcome of the batch is known.
func (c *Reservation) addTo(batch *Batch) {
	batch.Local.Ops = append(batch.Local.Ops, sm.LocalOp{Kind: sm.OpReply, Owner: c, Proto: resp.RESP2})
}

// PlanEvictions returns the requests that free memory for a reservation: they evict keys and free
// history. The more writes the reservation covers, the more old versions are freed.
func (w *Writer) PlanEvictions(c *Reservation, writes int) (f Evictions) {
	r := &w.admission
	limits := r.limits.Load()
	if limits == nil || c == nil {
		return f
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	defer w.machine.RUnlock()
	if !w.machine.RLock() {
		return f
	}
	space := w.machine.Space()
	m := space.Store.DataMemory()
	written, limit := c.bytes, limits.evictAt(m)
	over := limits.countedBytes(m) + r.inFlight.Load() - limit
	if over > 0 {
		want := over + limits.Memory/marginShare
		c.victims = r.evictor.Choose(space, keyspace.EvictOptions{
			Policy: r.policy, Samples: r.samples, Now: w.clock.Estimate(), Seed: rand.Uint64(), Bytes: want, Max: evictPerIteration,
			BySize: r.bySize,
		})
		var freed int64
		for _, v := range c.victims {
			freed += v.Bytes
		}
		c.bytes -= freed
		r.inFlight.Add(-freed)
		over -= freed
		r.evictionExhausted.Store(over > 0 && len(c.victims) < evictPerIteration)
	}
	r.headroom.Store(-over)
	if r.mayCompact {
		excess := m.Size() + r.inFlight.Load() - min(limit, limits.Memory)
		if garbage := w.compactHistory(&f, space.Store, m.History, excess, limits.Memory); garbage > 0 {
			f.add(0, CompactStep(freeVersionsBase+freeVersionsPerWrite*(writes+len(c.victims))+extraVersionsToFree(garbage, excess,
				written)))
		}
	}
	f.addVictims(c.victims)
	return f
}

// compactHistory compacts as many bytes of history as the data exceeds its limit by, but retains a
// share. historyBytes is the size of the history, and over is the excess. It returns an upper bound
// on the number of compacted versions that remain to be freed.
func (w *Writer) compactHistory(f *Evictions, store *mvcc.Store, historyBytes, over, limit int64) (garbage int64) {
	share := limit / historyShare / 2
	if over <= 0 || historyBytes <= share {
		return 0
	}
	retained := int64(store.History().Versions)
	garbage = int64(store.Garbage())
	retainedBytes := int64(float64(historyBytes) * ratio(retained, retained+garbage))
	if target := max(share, historyBytes-over-share); retainedBytes > target {
		revisionRetaining := func(bytes int64) uint64 {
			return store.RevisionBefore(int(float64(retained) * ratio(bytes, retainedBytes)))
		}
		rev := revisionRetaining(target)
		if pinned := w.admission.pinned.Load(); pinned < rev {
			rev = min(rev, max(pinned, revisionRetaining(w.pinnedBytesMax(limit))))
		}
		if rev > store.Compacted() {
			f.add(0, [][]byte{[]byte("COMPACT"), strconv.AppendUint(nil, rev, 10)})
			garbage += retained
		}
	}
	return garbage
}

// extraVersionsToFree returns how many additional versions to free. garbage is the number of
// compacted versions not yet freed, excess the bytes by which the data exceed the limit, and
// written the bytes that the loop iteration writes. The excess counts because garbage does not
// include the elements of flushed keys.
func extraVersionsToFree(garbage, excess, written int64) int {
	wanted := max(garbage/extraFreeGarbageDivisor, excess/extraFreeExcessDivisor)
	return int(min(wanted, max(extraFreeMin, written/extraFreeWrittenDivisor), extraFreeMax))
}

// addVictims adds the requests that evict the victims. Each request names keys of one database, in
// the order in which they were chosen.
func (f *Evictions) addVictims(victims []keyspace.Victim) {
	byDB := map[uint32][][]byte{}
	var order []uint32
	flush := func(db uint32) {
		if args := byDB[db]; len(args) > 1 {
			f.add(db, args)
		}
		byDB[db] = [][]byte{[]byte(command.EvictKeys)}
	}
	for i := range victims {
		v := &victims[i]
		if byDB[v.DB] == nil {
			order = append(order, v.DB)
			flush(v.DB)
		}
		if byDB[v.DB] = append(byDB[v.DB], v.Key, strconv.AppendUint(nil, v.Mod, 10)); len(byDB[v.DB]) > 2*evictPerEntry {
			flush(v.DB)
		}
	}
	for _, db := range order {
		flush(db)
	}
}

// Evict frees memory without a write, for example after maxmemory was lowered. Only the leader
// calls it. It reports whether it proposed anything. If so, it calls then when that batch is
// decided.
func (w *Writer) Evict(then func()) bool {
	c := &Reservation{onRelease: then}
	f := w.PlanEvictions(c, 0)
	if f.requests == 0 {
		return false
	}
	w.admission.reservations.Add(1)
	batch := w.Batcher.OpenFor(len(f.body))
	f.addTo(batch)
	c.addTo(batch)
	w.Batcher.Done()
	return true
}

func ratio(a, b int64) float64 {
	if b == 0 {
		return 0
	}
	return float64(a) / float64(b)
}
