package replica

import (
	"runtime/debug"
	"testing/synctest"
	"time"

	"github.com/redoubt-db/redoubt/replica/internal/core"
	"github.com/redoubt-db/redoubt/replica/internal/raftlog"
	"github.com/redoubt-db/redoubt/replica/internal/raftmsg"
	"github.com/redoubt-db/redoubt/sm"
)

// simProcess is a running replica with its batcher and machine. Their loops do not run. Instead,
// each step of a loop is an event, so the seed decides how they interleave.
//
// Sending a snapshot and compacting the log do keep their goroutines, as do the transport and
// Pebble. An event ends when all of those wait again.
type simProcess struct {
	*simMember
	startedAt time.Duration
	replica   *Replica
	machine   *sm.Machine
	batcher   *Batcher[*sm.LocalBatch] // nil during the startup
	transport *simTransport

	isDead, isInEvent, hadDiskError, sawDuplicate    bool
	isSaving, isApplying, isInstalling, isCompacting bool
	timerAt, gatherAt                                time.Duration // of the newest events for these timers, on its own clock
	unsyncedSince                                    time.Duration // of the oldest save that is not synced; 0 if there is none
	knownLeader                                      Leader
	knownChange                                      uint64
}

func (p *simProcess) clock() time.Duration { return p.clockSince(p.startedAt) }

// estimateLogTime differs a little between the members.
func (p *simProcess) estimateLogTime() int64 {
	return p.Now().Milliseconds() + int64(simNumber(p.id))*10
}

// step runs an event, now or at the end of a pause.
func (p *simProcess) step(event func()) {
	switch {
	case p.isDead || p.Failed():
		return
	case p.Now() < p.pausedUntil:
		p.later(p.pausedUntil-p.Now(), event)
		return
	}
	p.isInEvent = true
	p.guarded(func() {
		event()
		synctest.Wait()
		for !p.isDead && !p.isApplying && p.serveApplyCall() {
			synctest.Wait()
		}
		if !p.isDead {
			p.observe()
			p.scheduleWork()
		}
	})
	p.isInEvent = false
	if p.isDead {
		p.release()
	}
}

// guarded ends the panic that follows Options.OnFatal, and reports any other.
func (p *simProcess) guarded(work func()) {
	defer func() {
		if reason := recover(); reason != nil && !p.isDead {
			p.Failf("member %d panics: %v\n%s", p.id, reason, debug.Stack())
			p.kill(0)
		}
	}()
	work()
}

// later runs an event after a time, if the process still exists.
func (p *simProcess) later(d time.Duration, event func()) { p.After(d, func() { p.step(event) }) }

// at runs an event when the process's own clock has reached a time.
func (p *simProcess) at(clock time.Duration, event func()) {
	p.later(max(0, time.Duration(float64(clock-p.clock())/p.clockRate))+time.Microsecond, event)
}

// unlessStalled is later for an event that also waits for a stall, whose end may change.
func (p *simProcess) unlessStalled(until *time.Duration, d time.Duration, event func()) {
	p.later(d, func() {
		if rest := *until - p.Now(); rest > 0 {
			p.unlessStalled(until, min(rest, simElection), event)
		} else {
			event()
		}
	})
}

// release frees the goroutines and the memory of a process.
func (p *simProcess) release() {
	p.isDead = true
	if synctest.Wait(); p.transport != nil {
		defer p.transport.Close()
	}
	r := p.replica
	if r == nil || stopped(r.stop) {
		return
	}
	r.mu.TryLock() // a panic may have left it locked
	r.closed = true
	r.mu.Unlock()
	close(r.stop)
	p.transport.Close()
	r.workers.Wait()
	p.Must(p.machine.Close())
}

func (p *simProcess) startWorkers() {
	r := p.replica
	p.timerAt = core.Never
	r.SetLeases(p.leases)
	p.batcher = newBatcher(r, BatcherOptions[*sm.LocalBatch]{
		EncodeHeader: func(dst []byte, h BatchHeader) []byte {
			return sm.SealBatchFor(p.machine.Semantics(), dst, sm.BatchHeader(h), nil)
		},
		EncodeIncarnation: func(node, nonce uint64) []byte { return sm.AppendIncarnate(nil, node, nonce) },
		LogTimeMillis:     p.estimateLogTime,
		RandomSeed:        p.Rand.Uint64,
		NewLocal:          func() *sm.LocalBatch { return new(sm.LocalBatch) },
		OnDecided:         p.onDecided,
		WriteTimeout:      p.writeTimeout,
		BatchRequestsMax:  12, // so that several batches wait, and two are in flight
	}, p.clock)
	p.batcher.batchDelayer.timer = time.NewTimer(core.Never) // scheduleWork replaces it
	p.tickBatcher()
	if p.deferSyncs {
		r.allowDeferredSyncs()
		p.syncPeriodically()
	}
	if p.hasPages {
		p.later(0, p.moveLogValues)
	}
}

func (p *simProcess) tickBatcher() {
	if p.batcher.tick() {
		p.later(batcherTick, p.tickBatcher)
	} else {
		p.later(batcherIdleTick, p.tickBatcher)
	}
}

func (p *simProcess) syncPeriodically() {
	p.unlessStalled(&p.syncStalledUntil, syncInterval, func() {
		if err := p.replica.raftLog.SyncDeferred(); err != nil {
			p.replica.fatalLogError(err)
		}
		p.syncPeriodically()
	})
}

func (p *simProcess) serveApplyCall() bool {
	select {
	case call := <-p.replica.applyCalls:
		call()
		return true
	default:
		return false
	}
}

// scheduleWork adds an event for each goroutine that the last event would have woken.
func (p *simProcess) scheduleWork() {
	r, isWoken := p.replica, stopped
	if isWoken(r.saveWake) {
		p.startSave()
	}
	if isWoken(r.applyWake) {
		p.startApply()
	}
	if isWoken(r.logReadWake) {
		p.unlessStalled(&p.diskStalledUntil, p.diskTime, r.readLog)
	}
	if isWoken(r.announcements.wake) {
		p.later(p.Around(100*time.Microsecond), r.reportChanges)
	}
	if isWoken(r.promise.wake) {
		p.unlessStalled(&p.diskStalledUntil, p.diskTime, func() { r.storePromise() })
	}
	if at := r.timerAt; at < p.timerAt {
		p.timerAt = at
		p.at(at, func() {
			if p.timerAt == at {
				p.timerAt = core.Never
				r.onTimer()
			}
		})
	}
	if d := &p.batcher.batchDelayer; d.timerArmed && d.waitDeadline != p.gatherAt {
		p.gatherAt = d.waitDeadline
		p.at(d.waitDeadline, p.batcher.wakeUp)
	}
	if stopped(r.Removed()) {
		p.leave()
	}
}

// startSave has the steps of Replica.runSaves.
func (p *simProcess) startSave() {
	r := p.replica
	update, ok := r.core.TakeSave(p.clock())
	if !ok {
		return
	}
	p.isSaving = true
	startedAt := p.Now()
	p.unlessStalled(&p.diskStalledUntil, p.Around(p.diskTime/2+p.saveDelay/4)+p.saveDelay*3/4, func() {
		if len(update.Entries) > 0 {
			orElse(&p.unsyncedSince, p.Now())
			if update.Entries[0].Index <= r.status.LastIndex {
				p.Reach("a leader replaces a follower's entries")
			}
		}
		r.save(update)
		if age := p.Now() - p.unsyncedSince; len(update.Entries) > 0 && p.unsyncedSince != 0 && age > raftlog.UnsyncedMax && !p.isDead {
			p.Failf("member %d acknowledges an entry while one of %v ago is not synced", p.id, age)
		}
		p.later(p.Around(p.diskTime/2), func() {
			p.isSaving = false
			r.diskSaveTimes.record(saveTiming{time.Now(), p.Now() - startedAt}) // r.save itself takes no simulated time
			r.core.Saved(r.lock())
			r.unlock()
		})
		for i := range update.Entries {
			if update.Entries[i].Type() != raftmsg.EntryCommand {
				p.onMoment(p.simMember)
			}
		}
	})
}

// startApply has the steps of Replica.applyNext.
func (p *simProcess) startApply() {
	r := p.replica
	task, ok := r.core.TakeApply()
	if !ok {
		return
	}
	p.isApplying, p.isInstalling = true, task.Snapshot != nil
	took := 20 * time.Microsecond
	if p.isInstalling {
		p.notef("installs snapshot %d", task.Snapshot.Index)
		p.onMoment(p.simMember)
		took = p.faultDuration() / 8
	}
	p.unlessStalled(&p.applyStalledUntil, took, func() {
		p.checkCommands(task.Commands)
		r.apply(task)
		p.checkState()
		p.later(took, func() {
			p.isApplying, p.isInstalling = false, false
			r.core.Applied(r.lock())
			r.unlock()
		})
	})
}

// compact leaves only a few entries, so that members often need snapshots.
func (p *simProcess) compact() {
	if p.isCompacting {
		return
	}
	p.notef("compacts its log")
	p.isCompacting = true
	retained := p.Rand.Uint64N(3)
	go p.guarded(func() {
		err := p.replica.compactor.compactNow(func(index uint64) uint64 { return index - min(index, retained) })
		p.isCompacting = false
		if err != ErrClosed && !p.hadDiskError {
			p.Must(err)
		}
	})
}

func (p *simProcess) proposeChange(kind raftmsg.ChangeKind, node uint64) {
	r := p.replica
	verbs := [...]string{raftmsg.AddLearner: "add", raftmsg.AddVoter: "promote", raftmsg.Remove: "remove"}
	p.notef("proposes to %s member %d", verbs[kind], node)
	r.proposeChange(raftmsg.Change{BaseIndex: r.members.Load().ChangeIndex, Kind: kind, Node: node})
}

func (p *simProcess) transferTo(node uint64) {
	p.notef("asks for a transfer to member %d", node)
	p.onMoment(p.simMember)
	p.replica.core.Transfer(p.replica.lock(), node)
	p.replica.unlock()
}
