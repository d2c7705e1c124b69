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
	evictPerEntry = 500  // keys evicted by one request; keeps its apply under a few milliseconds
	evictPerTurn  = 4000 // keys evicted in front of the writes of one turn
	growthPerKey  = 160  // estimated bytes of a new key beside its name and value
	historyShare  = 32   // history above maxmemory/historyShare bytes is freed before keys are evicted
	marginShare   = 1024 // an eviction frees maxmemory/marginShare bytes in advance, so that not every command has to look at the data

	// How many old versions are freed in front of the writes of one turn: shedSteps, shedPerWrite for each write and each evicted key, and
	// the result of shedHastily.
	shedSteps    = 256
	shedPerWrite = 4
	shedHaste    = 8       // shedHastily frees one version for this many that wait, since a key with many elements leaves many at once
	shedExcess   = 32      // or one for this many bytes above the limit, which is about the size of a small element
	shedHasteMin = 8192    // shedHastily may always free this many; that takes a few milliseconds of apply
	shedPerBytes = 2       // after a large write it may free one for this many bytes written, since they may have made an element
	shedHasteMax = 1 << 16 // it never frees more than this
)

// room keeps the data set within maxmemory under a policy that evicts. Each node evicts keys in front of the writes that it proposes, in the
// same batch. So the limit holds however fast writes come. When no writes come, the leader's chores evict.
//
// The limit applies to the data set with its history (mvcc.DataMemory), plus the bytes that writes in flight may add. History is freed before
// keys are evicted. A small share of it stays, since WATCH must be able to look back a little.
//
// When there is nothing to evict, a write is refused if the applied data exceeds the limit. If only the writes in flight exceed it, the client
// waits until their outcome is known. So a pipeline that deletes and then writes is not refused.
type room struct {
	limit atomic.Int64 // maxmemory; 0 if there is none or the policy is noeviction

	pinned atomic.Uint64 // the history after this revision is needed by a reader: see pinned.go

	left     atomic.Int64 // bytes that writes may add before JudgeRoom looks at the data again
	inFlight atomic.Int64 // bytes that writes in flight may add, less those of the keys evicted in front of them
	claims   atomic.Int32 // claims that are not released yet
	short    atomic.Bool  // MakeRoom found too little to evict, and no claim was released since

	// mu guards the fields below. Lock order: mu is taken before the machine's lock.
	mu      sync.Mutex
	policy  keyspace.Policy
	samples int
	shed    bool // history may be compacted
	evictor keyspace.Evictor
	waiting map[uint64]func() // wakes each client that waits until a claim is released
}

// Claim accounts for the memory of one turn's writes, from their staging until their outcome is known.
type Claim struct {
	bytes   int64             // that the writes may add, less those of victims
	victims []keyspace.Victim // keys evicted in front of the writes
	then    func()            // called after the claim is released; may be nil
}

// Verdict says whether there is room for a command that may grow the data.
type Verdict uint8

const (
	Roomy   Verdict = iota + 1 // the command may run
	Unknown                    // the command has to wait for the outcome of writes in flight
	Full                       // the command is refused
)

// configureRoom applies the directives about maxmemory.
func (w *Writer) configureRoom(view *conf.View) {
	policy, limit := keyspace.ParsePolicy(view.String("maxmemory-policy")), view.Bytes("maxmemory")
	w.Uses.Set(keyspace.UseSettings{
		Policy: policy, Unshared: limit > 0 && (policy.LRU() || policy.LFU()),
		LogFactor: view.Int("lfu-log-factor"), DecayMinutes: view.Int("lfu-decay-time"),
	})
	if policy == keyspace.NoEviction {
		limit = 0
	}
	r := &w.room
	r.mu.Lock()
	r.policy, r.samples, r.shed = policy, int(view.Int("maxmemory-samples")), view.String("compaction") != "off"
	r.mu.Unlock()
	r.left.Store(0)
	r.limit.Store(limit)
	r.wake()
}

// Evicts reports whether there is a maxmemory with a policy that evicts.
func (w *Writer) Evicts() bool { return w.room.limit.Load() > 0 }

// Growth estimates how many bytes a command may add to the data. It returns 0 for commands that add nothing.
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

// JudgeRoom decides whether a command may add the given number of bytes. It looks at the data only when writes have used up r.left.
func (w *Writer) JudgeRoom(grows int64) Verdict {
	r := &w.room
	if r.left.Add(-grows) >= 0 {
		return Roomy
	}
	under := r.claims.Load() // read before the data: if a claim is released in between, the verdict may be unknown, but not wrongly full
	limit, inFlight := r.limit.Load(), r.inFlight.Load()
	r.mu.Lock()
	policy := r.policy
	r.mu.Unlock()
	var applied int64
	evictable := false
	if w.machine.RLock() {
		space := w.machine.Space()
		applied, evictable = bounded(space.Store.DataMemory(), limit), space.Evictable(policy)
	}
	w.machine.RUnlock()
	over := applied + inFlight - limit
	r.left.Store(-over)
	switch {
	case over <= 0 || limit == 0:
		return Roomy
	case evictable && !r.short.Load():
		return Roomy // MakeRoom evicts keys in front of the write
	case under > 0:
		return Unknown
	case applied > limit:
		return Full
	}
	return Roomy
}

// bounded returns how many bytes of the data count towards the limit: all but the history that shedHistory will free.
func bounded(m mvcc.DataMemory, limit int64) int64 {
	return m.Used - m.Past + min(m.Past, limit/historyShare)
}

// Hold has wake called for a client when a claim is released. It returns false if all claims are released already.
func (w *Writer) Hold(client uint64, wake func()) bool {
	r := &w.room
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.claims.Load() == 0 {
		return false
	}
	if r.waiting == nil {
		r.waiting = map[uint64]func(){}
	}
	r.waiting[client] = wake
	return true
}

// wake makes the waiting clients check again.
func (r *room) wake() {
	r.mu.Lock()
	waiting := r.waiting
	r.waiting = nil
	r.mu.Unlock()
	for _, wake := range waiting {
		wake()
	}
}

// Claim adds the bytes that a write may add to c, and returns c. If c is nil and memory is limited, it begins a claim, which must be passed to Done.
func (w *Writer) Claim(c *Claim, grows int64) *Claim {
	if grows == 0 || !w.Evicts() {
		return c
	}
	if c == nil {
		c = &Claim{}
		w.room.claims.Add(1)
	}
	c.bytes += grows
	w.room.inFlight.Add(grows)
	return c
}

// release ends a claim, and wakes the clients that wait. It is called when the outcome of the claim's writes is known.
func (r *room) release(c *Claim) {
	r.mu.Lock()
	r.evictor.Release(c.victims)
	r.inFlight.Add(-c.bytes)
	r.claims.Add(-1)
	r.short.Store(false)
	r.mu.Unlock()
	r.wake()
	if c.then != nil {
		c.then()
	}
}

// Front collects requests that go in front of a turn's writes.
type Front struct {
	body []byte
	n    int // requests in body
}

func (f *Front) add(db uint32, args [][]byte) {
	f.body = sm.AppendCommand(f.body, db, args)
	f.n++
}

// put adds the requests to a batch. Their ops have no owner, so their replies are dropped.
func (f *Front) put(batch *Batch) {
	batch.Body = append(batch.Body, f.body...)
	batch.Requests += f.n
	for range f.n {
		batch.Local.Ops = append(batch.Local.Ops, sm.LocalOp{Kind: sm.OpRequest, Proto: resp.RESP2})
	}
}

// put adds an op to the batch that releases c when the outcome of the batch is known.
func (c *Claim) put(batch *Batch) {
	batch.Local.Ops = append(batch.Local.Ops, sm.LocalOp{Kind: sm.OpReply, Owner: c, Proto: resp.RESP2})
}

// MakeRoom returns the requests that make room for a claim: they evict keys and free history. The more writes the claim has, the more old versions
// are freed.
func (w *Writer) MakeRoom(c *Claim, writes int) (f Front) {
	r := &w.room
	limit := r.limit.Load()
	if limit == 0 || c == nil {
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
	written := c.bytes
	over := bounded(m, limit) + r.inFlight.Load() - limit
	if over > 0 {
		want := over + limit/marginShare
		c.victims = r.evictor.Choose(space, keyspace.EvictOptions{
			Policy: r.policy, Samples: r.samples, Now: w.clock.Estimate(), Seed: rand.Uint64(), Bytes: want, Max: evictPerTurn,
		})
		var freed int64
		for _, v := range c.victims {
			freed += v.Bytes
		}
		c.bytes -= freed
		r.inFlight.Add(-freed)
		over -= freed
		r.short.Store(over > 0 && len(c.victims) < evictPerTurn)
	}
	r.left.Store(-over)
	if r.shed {
		excess := m.Used + r.inFlight.Load() - limit
		if garbage := w.shedHistory(&f, space.Store, m.Past, excess, limit); garbage > 0 {
			f.add(0, CompactStep(shedSteps+shedPerWrite*(writes+len(c.victims))+shedHastily(garbage, excess, written)))
		}
	}
	f.evict(c.victims)
	return f
}

// shedHistory compacts as many bytes of history as the data exceeds its limit by, but leaves a share. past is the size of the history, and over is the
// excess. It returns how many compacted versions there are to be freed, at most.
func (w *Writer) shedHistory(f *Front, store *mvcc.Store, past, over, limit int64) (garbage int64) {
	share := limit / historyShare / 2
	if over <= 0 || past <= share {
		return 0
	}
	kept := int64(store.History().Versions)
	garbage = int64(store.Garbage())
	keptBytes := int64(float64(past) * ratio(kept, kept+garbage))
	if target := max(share, past-over-share); keptBytes > target {
		leaving := func(bytes int64) uint64 { return store.RevisionBefore(int(float64(kept) * ratio(bytes, keptBytes))) }
		rev := leaving(target)
		if pinned := w.room.pinned.Load(); pinned < rev {
			rev = min(rev, max(pinned, leaving(w.pinnedBytesMax(limit))))
		}
		if rev > store.Compacted() {
			f.add(0, [][]byte{[]byte("COMPACT"), strconv.AppendUint(nil, rev, 10)})
			garbage += kept
		}
	}
	return garbage
}

// shedHastily returns how many versions to free in addition. garbage is the number of compacted versions that wait, excess the bytes by which
// the data exceed the limit, and written the bytes that the turn writes. The excess counts because garbage lacks the elements of flushed keys.
func shedHastily(garbage, excess, written int64) int {
	wanted := max(garbage/shedHaste, excess/shedExcess)
	return int(min(wanted, max(shedHasteMin, written/shedPerBytes), shedHasteMax))
}

// evict adds the requests that evict the victims. Each request names keys of one database, in the order in which they were chosen.
func (f *Front) evict(victims []keyspace.Victim) {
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

// Evict makes room without a write, for example after maxmemory was lowered. Only the leader calls it. It reports whether it proposed anything.
// If so, it calls then when that is decided.
func (w *Writer) Evict(then func()) bool {
	c := &Claim{then: then}
	f := w.MakeRoom(c, 0)
	if f.n == 0 {
		return false
	}
	w.room.claims.Add(1)
	batch := w.Batcher.OpenFor(len(f.body))
	f.put(batch)
	c.put(batch)
	w.Batcher.Done()
	return true
}

func ratio(a, b int64) float64 {
	if b == 0 {
		return 0
	}
	return float64(a) / float64(b)
}
