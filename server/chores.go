package server

import (
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/commit"
	"github.com/redoubt-db/redoubt/internal/memory"
	"github.com/redoubt-db/redoubt/mvcc"
	"github.com/redoubt-db/redoubt/replica"
	"github.com/redoubt-db/redoubt/sm"
)

// How much a chore does at a time, and how often the chores run.
const (
	choreTick          = 100 * time.Millisecond
	expiredPerEntry    = 500                   // keys or fields that one request expires; keeps apply under a few milliseconds
	compactPerEntry    = 100                   // versions that one request of compactStep frees at least
	compactHaste       = 1000                  // waiting versions for which compactStep frees one more: a deleted key may leave a million elements
	compactPerEntryMax = 1000                  // versions that one request of compactStep frees at most: half a millisecond of apply
	compactPause       = 20 * time.Millisecond // between two requests of compactStep, so that fewer than one write in a hundred waits for one
	compactPauseIdle   = 2 * time.Millisecond  // between two requests of compactStep while no client of any node writes
	ageSample          = time.Second           // between two samples of the revision, for history-max-age
	quietTick          = 10 * time.Second      // log time moves at least this often
	coolBytesPerTurn   = 64 << 20              // of values that one turn drops from memory at most
	coolStepsPerLock   = 1000                  // keys that Cool visits while it holds the store's lock: well under a millisecond
	coolLocksPerTurn   = 20                    // calls of Cool in one turn at most
	coolHaste          = 1 << 20               // bytes that a turn must have freed for the next turn to follow at once
	housekeepingEvery  = time.Second
)

// chores run in the background. The leader expires and evicts keys and compacts history for the whole cluster. Each node looks after
// its own memory, disk space and idle clients.
type chores struct {
	srv      *Server
	ended    chan struct{}
	more     chan struct{}   // asks for a turn now, since the last step may have left more to do
	rounds   chan struct{}   // asks for a round of housekeeping now
	defrags  chan chan error // requests of freeDiskNow, each with room for its result
	done     sync.WaitGroup
	tookTerm atomic.Uint64 // the last term in which this node led and Group.TakeOver was done
	taking   atomic.Bool   // Group.TakeOver is running on another goroutine
	expireOn atomic.Bool   // DEBUG SET-ACTIVE-EXPIRE
	busy     atomic.Int32  // proposed requests that are not decided
	changed  atomic.Int64  // Writer.Changes when pause was last called
	samples  []revisionAt  // oldest first
	calm     memory.Calm
	giving   atomic.Bool // memory or disk space is being returned to the system. Only one of them runs at a time, since both flush the store

	freed       freed        // the state of the store when reclaim last began
	reclaimFrom atomic.Int64 // monotonic nanoseconds; reclaim may begin again from then on
}

type revisionAt struct {
	at  int64 // monotonic nanoseconds
	rev uint64
}

func startChores(srv *Server) *chores {
	c := &chores{srv: srv, ended: make(chan struct{}), more: make(chan struct{}, 1), rounds: make(chan struct{})}
	c.expireOn.Store(true)
	c.defrags = make(chan chan error)
	c.done.Go(c.serveDefrags)
	c.done.Add(3)
	go c.run(choreTick, c.more, c.turn)
	go c.run(housekeepingEvery, c.rounds, c.housekeeping)
	go c.run(housekeepingEvery, nil, srv.clients.CheckCaches)
	return c
}

// end lets no further chore begin. wait returns when the running chores have ended. The batcher must be closed between the two calls.
// Otherwise a chore that waits for a batch, such as takenOver's on a leader without a quorum, could delay wait by write-timeout.
func (c *chores) end()  { close(c.ended) }
func (c *chores) wait() { c.done.Wait() }

// run calls turn at each tick, and whenever more receives a signal. It returns after end.
func (c *chores) run(every time.Duration, more <-chan struct{}, turn func()) {
	defer c.done.Done()
	ticker := time.NewTicker(every)
	defer ticker.Stop()
	for {
		select {
		case <-ticker.C:
			turn()
		case <-more:
			turn()
		case <-c.ended:
			return
		}
	}
}

// turn frees memory. On the leader it then proposes the next step of expiry, eviction or compaction, unless an earlier step is not decided yet.
func (c *chores) turn() {
	c.srv.coolDown()
	c.srv.pinHistory()
	l := c.srv.replica.Leader()
	leads := l.Known && l.Self && c.takenOver(l)
	c.srv.intake.Turn(leads, c.done.Go, c.ended)
	if !leads {
		c.srv.writer.LookForGarbage() // the writer needs the result, on every node that takes writes
		return
	}
	if c.busy.Load() > 0 {
		return
	}
	rests := c.srv.clients.Paused() || c.srv.machine.Follows() // no key may change during CLIENT PAUSE; a server that the group follows ends the keys itself
	if c.expireOn.Load() && !rests && c.expire() {
		return
	}
	if !rests && !c.anyLocked() && c.evict() {
		return
	}
	if c.compactStep() {
		return
	}
	if c.srv.clock.Estimate()-c.srv.machine.LogTime() > quietTick.Milliseconds() {
		c.propose(0, []byte(sm.ClockCommand), strconv.AppendInt(nil, c.srv.clock.Estimate(), 10))
	}
}

// takenOver reports whether this leader has done the first duties of its term: see Group.TakeOver. If not, it starts them on another goroutine.
// Only turn calls it.
func (c *chores) takenOver(l replica.Leader) bool {
	if c.tookTerm.Load() == l.Term {
		return true
	}
	if c.taking.CompareAndSwap(false, true) {
		c.done.Go(func() {
			defer c.taking.Store(false)
			if c.srv.group.TakeOver() {
				c.tookTerm.Store(l.Term)
				c.goOn()
			}
		})
	}
	return false
}

// propose submits a request of a chore. Once the request is decided, the next turn follows at once, so that a backlog takes less than a tick
// per step.
func (c *chores) propose(db uint32, args ...[]byte) { c.proposeThen(c.goOn, db, args...) }

func (c *chores) proposeThen(then func(), db uint32, args ...[]byte) {
	c.busy.Add(1)
	c.srv.writer.Submit(db, args, func([]byte, bool) {
		c.busy.Add(-1)
		then()
	})
}

// goOn asks for another turn now.
func (c *chores) goOn() {
	select {
	case c.more <- struct{}{}:
	default:
	}
}

// pause asks for another turn after a short time, which is shorter if nothing was written since the last call.
func (c *chores) pause() {
	changed := c.srv.writer.Changes()
	pause := compactPause
	if changed == c.changed.Swap(changed) {
		pause = compactPauseIdle
	}
	time.AfterFunc(pause, c.goOn)
}

// expire proposes to end the keys, fields and leases that are due by this node's estimate of the time. Apply checks them again, by log time. expire
// reports whether there were any.
func (c *chores) expire() bool {
	srv := c.srv
	now := srv.clock.Estimate()
	if !srv.machine.RLock() {
		srv.machine.RUnlock()
		return false
	}
	space := srv.machine.Space()
	due := space.Due(now, expiredPerEntry)
	fields := space.DueFields(now, expiredPerEntry)
	leases := space.DueLeases(now, expiredPerEntry)
	srv.machine.RUnlock()
	for _, d := range due {
		c.propose(d.DB, append([][]byte{[]byte(command.ExpireKeys)}, d.Keys...)...)
	}
	for _, d := range fields {
		limit := strconv.AppendInt(nil, expiredPerEntry, 10)
		c.propose(d.DB, append([][]byte{[]byte(command.ExpireFields), limit}, d.Keys...)...)
	}
	if len(leases) > 0 {
		args := [][]byte{[]byte(command.RevokeDue)}
		for _, id := range leases {
			args = append(args, strconv.AppendUint(nil, id, 10))
		}
		c.propose(0, args...)
	}
	return len(due)+len(fields)+len(leases) > 0
}

// anyLocked reports whether a background request has locked a database. An eviction might break
// its lock, and would count its drafts as data.
func (c *chores) anyLocked() bool {
	m := c.srv.machine
	defer m.RUnlock()
	return m.RLock() && m.Space().AnyLocked(c.srv.clock.Estimate())
}

// evict proposes to evict keys while the data exceed maxmemory. It reports whether it did.
func (c *chores) evict() bool {
	c.busy.Add(1)
	proposed := c.srv.writer.Evict(func() {
		c.busy.Add(-1)
		c.goOn()
	})
	if !proposed {
		c.busy.Add(-1)
	}
	return proposed
}

// compactStep proposes to free a bounded number of the versions that compaction has passed. It reports whether there were any.
func (c *chores) compactStep() bool {
	garbage := c.srv.writer.LookForGarbage()
	if garbage == 0 {
		return false
	}
	c.proposeThen(c.pause, 0, commit.CompactStep(min(compactPerEntry+garbage/compactHaste, compactPerEntryMax))...)
	return true
}

// baseMemory stands for the memory of a process without data. No key fits into a lower maxmemory.
const baseMemory = 1 << 20

// warmPart: 1/warmPart of maxmemory is closed to values that return to memory when they are read. Otherwise such values would push each other out.
const warmPart = 8

// coolDown keeps memory below maxmemory under the policy noeviction. It drops values of keys and elements from memory, since the disk has them too. If
// the rest alone is above maxmemory, growing writes are refused. History does not count for that: retain keeps it small, and no write should be
// refused because of old versions.
func (srv *Server) coolDown() {
	limit := srv.conf.Bytes("maxmemory")
	if limit == 0 || srv.writer.Evicts() {
		srv.machine.WarmBelow(limit / warmPart * (warmPart - 1))
		srv.writer.Guard.NoMemory.Store(false)
		return
	}
	memory := srv.memoryUsed()
	srv.machine.WarmBelow(max(1, limit/warmPart*(warmPart-1)-memory.Engine))
	if memory.Total > limit {
		target := min(memory.Total-limit, coolBytesPerTurn)
		if freed := srv.cool(target); freed < target && freed >= coolHaste && srv.chores != nil {
			srv.chores.goOn()
		}
		memory = srv.memoryUsed()
	}
	srv.writer.Guard.NoMemory.Store(memory.Records+memory.Elements-memory.Warm+memory.Tree+memory.Table+baseMemory > limit)
}

// memoryUsed returns the memory that the store takes.
func (srv *Server) memoryUsed() mvcc.MemoryStats {
	defer srv.machine.RUnlock()
	if !srv.machine.RLock() {
		return mvcc.MemoryStats{}
	}
	return srv.machine.Space().Store.MemoryUsed()
}

// cool drops values from memory that were not used lately, and returns how many bytes that freed.
func (srv *Server) cool(bytes int64) (freed int64) {
	for n := 0; n < coolLocksPerTurn && freed < bytes; n++ {
		freed += srv.machine.Cool(bytes-freed, coolStepsPerLock)
	}
	return freed
}

// housekeeping is run once a second, on every node.
func (c *chores) housekeeping() {
	srv := c.srv
	srv.clients.Tidy()
	srv.group.RaiseSemantics()
	srv.group.KeepTime(housekeepingEvery)
	srv.noteLoad()
	srv.checkDir()
	srv.disk.Check()
	c.checkQuota()
	srv.disk.KeepBallast()
	srv.group.FollowDirectives()
	if giveWay := srv.group.GiveWay(); giveWay != nil {
		c.done.Go(giveWay)
	}
	c.giveBackWhenCalm()
	c.retain()
}
