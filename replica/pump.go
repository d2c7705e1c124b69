package replica

import (
	"errors"
	"slices"
	"time"

	"github.com/redoubt-db/redoubt/internal/tick"
	"github.com/redoubt-db/redoubt/replica/internal/core"
)

// This file decides when a Batcher proposes a batch, and when it abandons one. The caller of a
// function holds mu unless its comment says otherwise.

// pump proposes all batches that may be proposed now. It releases mu while it seals and proposes. A
// goroutine that changes something in the meantime need not call pump, since this one checks again.
func (b *Batcher[L]) pump() {
	if b.pumpRunning {
		return
	}
	b.pumpRunning = true
	for !b.closed && b.leader.Known && b.pumpOne() {
	}
	b.pumpRunning = false
	if p := b.currentPace(); Pace(b.appendPace.Load()) != p {
		b.appendPace.Store(int32(p))
	}
}

func (b *Batcher[L]) currentPace() Pace {
	switch {
	case len(b.inFlightBatches) == 0 && b.batchDelayer.expectedRequests > 0 && !b.openBatch.empty():
		return Gathering
	case len(b.inFlightBatches) == b.o.BatchesInFlightMax && len(b.waitingBatches) == 0 && b.windowFull() &&
		!b.worthCommit(b.inFlightBatches[0].RequestCount+b.openBatch.RequestCount):
		return InFlight
	}
	return Ready
}

func (b *Batcher[L]) pumpOne() bool {
	if b.windowFull() {
		return false
	}
	now := b.clock()
	if b.incarnationRequest.pending {
		if !b.incarnationRequest.due(now) {
			return false
		}
		b.incarnationRequest.begin(b.leader.Term)
		entry, done := b.incarnationRequest.encodedEntry, b.incarnationAttemptDone(b.incarnationRequest.nonce)
		b.mu.Unlock()
		b.proposer.propose(entry, true, attemptTimeout, done)
		b.mu.Lock()
		return true
	}
	if b.o.Withdrawals.HoldsProposals() {
		return false
	}
	next := b.next(now)
	if next == nil {
		return false
	}
	if b.o.Withdrawals.HasWithdrawn(next) {
		if next.sealed { // see batcher_withdraw.go
			b.requestIncarnation()
			return true
		}
		b.o.Withdrawals.RemoveWithdrawn(next)
	}
	b.send(next)
	return true
}

// windowFull recognises the common case without reading the clock: the window is full of batches
// whose proposals are pending.
func (b *Batcher[L]) windowFull() bool {
	if b.incarnationRequest.pending || len(b.inFlightBatches) < b.window() {
		return false
	}
	for _, f := range b.inFlightBatches {
		if f.retryNow || f.outstandingProposals == 0 && !f.applying {
			return false
		}
	}
	return true
}

// window returns how many batches may be in flight now.
func (b *Batcher[L]) window() int {
	if len(b.waitingBatches) > 0 && b.o.OverlapRequestsMin > 0 || b.worthCommit(b.openBatch.RequestCount) || b.isLightlyLoaded() {
		return b.o.BatchesInFlightMax + 1
	}
	return b.o.BatchesInFlightMax
}

// isLightlyLoaded reports whether a few requests would wait for the round trip of a few others,
// although a second batch costs no fsync.
func (b *Batcher[L]) isLightlyLoaded() bool {
	return len(b.inFlightBatches) > 0 && len(b.waitingBatches) == 0 && b.batchDelayer.expectedRequests == 0 &&
		b.inFlightBatches[0].RequestCount+b.openBatch.RequestCount < gatherRequestsMin && b.proposer.commitsWithoutSync()
}

// worthCommit reports whether that many requests are worth a commit of their own.
func (b *Batcher[L]) worthCommit(requests int) bool {
	return b.o.OverlapRequestsMin > 0 && requests >= b.o.OverlapRequestsMin
}

// next returns the batch to propose: the oldest one in flight that needs another attempt, or else a
// new one if the window allows it.
func (b *Batcher[L]) next(now time.Duration) *Batch[L] {
	for _, f := range b.inFlightBatches {
		if !f.applying && f.due(now) {
			return f
		}
	}
	if len(b.inFlightBatches) >= b.window() || b.proposer.syncInProgress() {
		return nil
	}
	var next *Batch[L]
	switch {
	case len(b.waitingBatches) > 0:
		next = b.waitingBatches[0]
		b.waitingBatches = slices.Delete(b.waitingBatches, 0, 1)
	case !b.openBatch.empty() && b.batchDelayer.enough(b.openBatch.RequestCount, now):
		next = b.openBatch
		b.openBatch = b.newBatch()
	default:
		return nil
	}
	next.sentAt = now
	b.inFlightBatches = append(b.inFlightBatches, next)
	return next
}

// send proposes a batch that is in flight, and seals it first if necessary. Only one goroutine at a
// time runs it. So batches reach Raft in order, and encodedHeader needs no lock.
func (b *Batcher[L]) send(f *Batch[L]) {
	seal := !f.sealed
	if !seal {
		b.stats.RetriedProposals++
	} else {
		b.lastBatchNumber++
		f.header = BatchHeader{
			Node: b.proposer.ID(), Incarnation: b.incarnation, Number: b.lastBatchNumber,
			Now: b.o.LogTimeMillis(), Seed: b.o.RandomSeed(), Count: f.RequestCount,
		}
		f.sealed = true
	}
	f.begin(b.leader.Term)
	header := f.header
	token := b.token
	b.proposer.setProposalSize(f.RequestCount)
	b.lastBatchBytes = len(f.EncodedRequests)
	b.mu.Unlock()
	if seal {
		f.encodedHeader = b.o.EncodeHeader(f.encodedHeader[:0], header)
	}
	entry := f.entry(b.proposer.Buffers())
	b.proposer.proposeCommand(entry, token, f.RequiresSync, attemptTime(len(entry.Data)), f.onAttemptDone)
	b.mu.Lock()
}

// attemptTime returns the time after which a proposal of that size counts as lost. A large one
// takes long to reach slow disks over slow links, and a second copy would delay all other writes
// again. A broken connection or a new leader causes a retry sooner.
func attemptTime(size int) time.Duration {
	return attemptTimeout + time.Duration(size)*time.Second/attemptBytes
}

// attemptDone records the end of one proposal of f. It does not mean that the batch was applied;
// see Batcher. It takes mu.
func (b *Batcher[L]) attemptDone(f *Batch[L], err error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	refusal, isRefused := errors.AsType[core.AbsenceError](err)
	if !isRefused {
		f.end(err, b.clock()+retryDelay)
		b.recycle(f)
		return
	}
	f.end(err, 0)
	b.recycle(f)
	b.adoptToken(refusal)
}

// incarnationAttemptDone is attemptDone for the incarnation request with a nonce. The function that
// it returns takes mu.
func (b *Batcher[L]) incarnationAttemptDone(nonce uint64) func(error) {
	return func(err error) {
		b.mu.Lock()
		defer b.mu.Unlock()
		if b.incarnationRequest.nonce == nonce {
			b.incarnationRequest.end(err, b.clock()+retryDelay)
		}
	}
}

// requestIncarnation starts a request for a new incarnation; nothing else is proposed until it is
// granted.
func (b *Batcher[L]) requestIncarnation() {
	nonce := b.o.RandomSeed()
	for nonce == 0 || nonce == b.incarnationRequest.nonce {
		nonce = b.o.RandomSeed()
	}
	b.incarnationRequest = incarnationRequest{pending: true, nonce: nonce, encodedEntry: b.o.EncodeIncarnation(b.proposer.ID(), nonce)}
}

// requeueInFlight moves the batches in flight to the front of the waiting ones, since the log
// guarantees that their proposals will not be applied.
func (b *Batcher[L]) requeueInFlight() {
	remaining := b.inFlightBatches[:0]
	var requeued []*Batch[L]
	for _, f := range b.inFlightBatches {
		if f.applying {
			remaining = append(remaining, f)
			continue
		}
		f.invalidate()
		f.sealed = false
		requeued = append(requeued, f)
	}
	b.inFlightBatches = remaining
	b.waitingBatches = append(requeued, b.waitingBatches...)
}

// leaderChanged proposes batches again that the previous leader may have lost. It takes mu.
func (b *Batcher[L]) leaderChanged(l Leader) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if l.Known && (!b.leader.Known || l.ID != b.leader.ID) {
		b.o.Withdrawals.NoteNewLeader()
	}
	b.leader = l
	if !l.Known {
		return
	}
	for _, f := range b.inFlightBatches {
		f.retryNow = f.retryNow || f.leaderTerm != l.Term
		f.retryAt = 0
	}
	b.incarnationRequest.retryNow = b.incarnationRequest.retryNow || b.incarnationRequest.leaderTerm != l.Term
	b.incarnationRequest.retryAt = 0
	b.pump()
}

// setInitialLeader sets the leader that was known before leaderChanged was registered, unless that
// has been called meanwhile. It takes mu.
func (b *Batcher[L]) setInitialLeader(l Leader) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.leader == (Leader{}) {
		b.leader = l
		b.pump()
	}
}

// run calls tick until Close. It takes mu.
func (b *Batcher[L]) run() {
	timer := time.NewTimer(batcherTick)
	defer timer.Stop()
	for {
		select {
		case <-timer.C:
			if b.tick() {
				timer.Reset(batcherTick)
			} else {
				timer.Reset(tick.Until(batcherIdleTick))
			}
		case <-b.stop:
			return
		}
	}
}

// tick abandons expired batches and retries others. It reports whether anything was in progress. It
// takes mu.
func (b *Batcher[L]) tick() (busy bool) {
	lag := b.proposer.applyLag()
	b.mu.Lock()
	if b.closed {
		b.mu.Unlock()
		return false
	}
	busy = lag > 0 || b.incarnationRequest.pending || len(b.inFlightBatches)+len(b.waitingBatches) > 0
	now := b.clock()
	inFlight := len(b.inFlightBatches)
	abandoned := b.abandon(func(x *Batch[L]) bool { return now-x.openedAt > b.o.WriteTimeout })
	if len(b.inFlightBatches) < inFlight && !b.incarnationRequest.pending {
		b.requestIncarnation() // there is a gap in the numbers now
	}
	b.pump()
	b.busy.Store(len(b.waitingBatches) >= b.o.WaitingBatchesMax || lag >= b.o.UnappliedEntriesMax)
	b.mu.Unlock()
	b.decideAll(abandoned)
	return busy
}

// wakeUp is the gatherer's timer. It takes mu.
func (b *Batcher[L]) wakeUp() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.pump()
}

// abandon removes the batches for which shouldAbandon returns true, except those being applied, and
// records their outcome. That has to be done now, since an entry that is committed later may hold
// one of them.
func (b *Batcher[L]) abandon(shouldAbandon func(*Batch[L]) bool) []*Batch[L] {
	var abandoned []*Batch[L]
	take := func(x *Batch[L]) bool {
		if x.applying || x.empty() || !shouldAbandon(x) {
			return false
		}
		x.abandonErr = x.abandonError()
		b.stats.AbandonedBatches++
		abandoned = append(abandoned, x)
		return true
	}
	b.inFlightBatches = slices.DeleteFunc(b.inFlightBatches, take)
	b.waitingBatches = slices.DeleteFunc(b.waitingBatches, take)
	if take(b.openBatch) {
		b.openBatch = b.newBatch()
	}
	return abandoned
}

// decideAll reports the outcome of abandoned batches. It takes mu.
func (b *Batcher[L]) decideAll(abandoned []*Batch[L]) {
	for _, x := range abandoned {
		b.decide(x, x.abandonErr)
	}
}

// decide reports the outcome of a batch that is no longer in any list. It takes mu.
func (b *Batcher[L]) decide(x *Batch[L], err error) {
	b.o.OnDecided(x, err)
	b.mu.Lock()
	defer b.mu.Unlock()
	x.decided = true
	b.recycle(x)
	if b.drainWaiters != nil && b.empty() {
		for _, done := range b.drainWaiters {
			close(done)
		}
		b.drainWaiters = nil
	}
}

func (b *Batcher[L]) empty() bool {
	return len(b.inFlightBatches) == 0 && len(b.waitingBatches) == 0 && b.openBatch.empty()
}

// recycle keeps a batch for its next use when no proposal can refer to it any more.
func (b *Batcher[L]) recycle(x *Batch[L]) {
	if !x.decided || x.outstandingProposals > 0 || len(b.freeBatches) >= freeMax {
		return
	}
	x.reset()
	b.freeBatches = append(b.freeBatches, x)
}

// newBatch returns an empty batch.
func (b *Batcher[L]) newBatch() *Batch[L] {
	var x *Batch[L]
	if n := len(b.freeBatches); n > 0 {
		x = b.freeBatches[n-1]
		b.freeBatches = b.freeBatches[:n-1]
	} else {
		x = &Batch[L]{}
		x.onAttemptDone = func(err error) { b.attemptDone(x, err) }
	}
	x.LocalState = b.o.NewLocal()
	return x
}
