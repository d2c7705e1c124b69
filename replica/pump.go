package replica

import (
	"slices"
	"time"
)

// This file decides when a Batcher proposes a batch, and when it gives one up. The caller of a function holds mu unless its comment says otherwise.

// pump proposes all batches that may be proposed now. It releases mu while it seals and proposes. A goroutine that changes something meanwhile need
// not call pump, since this one looks again.
func (b *Batcher[L]) pump() {
	if b.pumping {
		return
	}
	b.pumping = true
	for !b.closed && b.leader.Known && b.pumpOne() {
	}
	b.pumping = false
	if p := b.present(); Pace(b.pace.Load()) != p {
		b.pace.Store(int32(p))
	}
}

func (b *Batcher[L]) present() Pace {
	switch {
	case len(b.flight) == 0 && b.gather.expected > 0 && !b.open.empty():
		return Gathering
	case len(b.flight) == b.o.Window && len(b.waiting) == 0 && b.allUnderWay() && !b.large(b.flight[0].Requests+b.open.Requests):
		return Flying
	}
	return Ready
}

func (b *Batcher[L]) pumpOne() bool {
	if b.allUnderWay() {
		return false
	}
	now := b.clock()
	if b.claim.wanted {
		if !b.claim.due(now) {
			return false
		}
		b.claim.begin(b.leader.Term)
		entry, ended := b.claim.entry, b.claimEnded(b.claim.nonce)
		b.mu.Unlock()
		b.to.propose(entry, attemptTimeout, ended)
		b.mu.Lock()
		return true
	}
	next := b.next(now)
	if next == nil {
		return false
	}
	b.send(next)
	return true
}

// allUnderWay recognises the common case without reading the clock: the window is full of batches whose proposals are pending.
func (b *Batcher[L]) allUnderWay() bool {
	if b.claim.wanted || len(b.flight) < b.window() {
		return false
	}
	for _, f := range b.flight {
		if f.again || f.outstanding == 0 && !f.pinned {
			return false
		}
	}
	return true
}

// window returns how many batches may be in flight now.
func (b *Batcher[L]) window() int {
	if len(b.waiting) > 0 && b.o.Overlap > 0 || b.large(b.open.Requests) {
		return b.o.Window + 1
	}
	return b.o.Window
}

// large reports whether so many requests are worth a commit.
func (b *Batcher[L]) large(requests int) bool { return b.o.Overlap > 0 && requests >= b.o.Overlap }

// next returns the batch to propose: the oldest one in flight that needs another attempt, or else a new one if the window allows it.
func (b *Batcher[L]) next(now time.Duration) *Batch[L] {
	for _, f := range b.flight {
		if !f.pinned && f.due(now) {
			return f
		}
	}
	if len(b.flight) >= b.window() || b.to.writing() {
		return nil
	}
	var next *Batch[L]
	switch {
	case len(b.waiting) > 0:
		next = b.waiting[0]
		b.waiting = slices.Delete(b.waiting, 0, 1)
	case !b.open.empty() && b.gather.enough(b.open.Requests, now):
		next = b.open
		b.open = b.fresh()
	default:
		return nil
	}
	next.sent = now
	b.flight = append(b.flight, next)
	return next
}

// send proposes a batch that is in flight, and seals it first if necessary. Only one goroutine at a time runs it. So batches reach Raft in order, and
// entry needs no lock.
func (b *Batcher[L]) send(f *Batch[L]) {
	seal := !f.sealed
	if !seal {
		b.counts.Again++
	} else {
		b.number++
		f.header = Header{
			Node: b.to.ID(), Incarnation: b.incarnation, Number: b.number,
			Now: b.o.Now(), Seed: b.o.Seed(), Count: f.Requests,
		}
		f.sealed = true
	}
	f.begin(b.leader.Term)
	header := f.header
	b.to.gathered(f.Requests)
	b.mu.Unlock()
	if seal {
		f.entry = b.o.Seal(f.entry[:0], header, f.Body)
	}
	b.to.propose(f.entry, attemptTime(len(f.entry)), f.ended)
	b.mu.Lock()
}

// attemptTime returns the time after which a proposal of that size counts as lost. A large one takes long to reach slow disks over slow lines.
func attemptTime(size int) time.Duration {
	return attemptTimeout + time.Duration(size)*time.Second/attemptBytes
}

// attemptEnded notes the end of one proposal of f. It does not mean that the batch was applied; see Batcher. It takes mu.
func (b *Batcher[L]) attemptEnded(f *Batch[L], err error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	f.end(err, b.clock()+retryDelay)
	b.recycle(f)
}

// claimEnded is attemptEnded for the claim with a nonce. The function that it returns takes mu.
func (b *Batcher[L]) claimEnded(nonce uint64) func(error) {
	return func(err error) {
		b.mu.Lock()
		defer b.mu.Unlock()
		if b.claim.nonce == nonce {
			b.claim.end(err, b.clock()+retryDelay)
		}
	}
}

// wantIncarnation starts a claim; nothing else is proposed until it is granted.
func (b *Batcher[L]) wantIncarnation() {
	nonce := b.o.Seed()
	for nonce == 0 || nonce == b.claim.nonce {
		nonce = b.o.Seed()
	}
	b.claim = claim{wanted: true, nonce: nonce, entry: b.o.Incarnate(b.to.ID(), nonce)}
}

// voidFlight moves the batches in flight to the front of the waiting ones, since the log guarantees that their proposals will not be applied.
func (b *Batcher[L]) voidFlight() {
	kept := b.flight[:0]
	var void []*Batch[L]
	for _, f := range b.flight {
		if f.pinned {
			kept = append(kept, f)
			continue
		}
		f.void()
		f.sealed = false
		void = append(void, f)
	}
	b.flight = kept
	b.waiting = append(void, b.waiting...)
}

// leaderChanged proposes batches again that the previous leader may have lost. It takes mu.
func (b *Batcher[L]) leaderChanged(l Leader) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.leader = l
	if !l.Known {
		return
	}
	for _, f := range b.flight {
		f.again = f.again || f.term != l.Term
		f.retryAt = 0
	}
	b.claim.again = b.claim.again || b.claim.term != l.Term
	b.claim.retryAt = 0
	b.pump()
}

// leaderAtStart sets the leader that was known before leaderChanged was registered, unless that has been called meanwhile. It takes mu.
func (b *Batcher[L]) leaderAtStart(l Leader) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.leader == (Leader{}) {
		b.leader = l
		b.pump()
	}
}

// run is the batcher's clock; it ends with Close. It takes mu.
func (b *Batcher[L]) run() {
	timer := time.NewTimer(batcherTick)
	defer timer.Stop()
	for {
		select {
		case <-timer.C:
			if b.tick() {
				timer.Reset(batcherTick)
			} else {
				timer.Reset(batcherRest)
			}
		case <-b.stop:
			return
		}
	}
}

// tick gives up old batches and proposes others again. It reports whether there was anything under way. It takes mu.
func (b *Batcher[L]) tick() (busy bool) {
	behind := b.to.behind()
	b.mu.Lock()
	if b.closed {
		b.mu.Unlock()
		return false
	}
	busy = behind > 0 || b.claim.wanted || len(b.flight)+len(b.waiting) > 0
	now := b.clock()
	flying := len(b.flight)
	given := b.give(func(x *Batch[L]) bool { return now-x.opened > b.o.WriteTimeout })
	if len(b.flight) < flying && !b.claim.wanted {
		b.wantIncarnation() // there is a gap in the numbers now
	}
	b.pump()
	b.busy.Store(len(b.waiting) >= b.o.WaitingMax || behind >= b.o.BehindMax)
	b.mu.Unlock()
	b.decideAll(given)
	return busy
}

// wakeUp is the gatherer's timer. It takes mu.
func (b *Batcher[L]) wakeUp() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.pump()
}

// give removes the batches for which up returns true, except those being applied, and notes their fate. That has to be done now, since an entry that
// is committed later may hold one of them.
func (b *Batcher[L]) give(up func(*Batch[L]) bool) []*Batch[L] {
	var given []*Batch[L]
	take := func(x *Batch[L]) bool {
		if x.pinned || x.empty() || !up(x) {
			return false
		}
		x.fate = x.verdict()
		b.counts.GivenUp++
		given = append(given, x)
		return true
	}
	b.flight = slices.DeleteFunc(b.flight, take)
	b.waiting = slices.DeleteFunc(b.waiting, take)
	if take(b.open) {
		b.open = b.fresh()
	}
	return given
}

// decideAll reports the fate of batches that were given up. It takes mu.
func (b *Batcher[L]) decideAll(given []*Batch[L]) {
	for _, x := range given {
		b.decide(x, x.fate)
	}
}

// decide reports the fate of a batch that is in none of the lists any more. It takes mu.
func (b *Batcher[L]) decide(x *Batch[L], err error) {
	b.o.Decided(x, err)
	b.mu.Lock()
	defer b.mu.Unlock()
	x.decided = true
	b.recycle(x)
	if b.idle != nil && b.empty() {
		for _, done := range b.idle {
			close(done)
		}
		b.idle = nil
	}
}

func (b *Batcher[L]) empty() bool {
	return len(b.flight) == 0 && len(b.waiting) == 0 && b.open.empty()
}

// recycle keeps a batch for its next use when no proposal can refer to it any more.
func (b *Batcher[L]) recycle(x *Batch[L]) {
	if !x.decided || x.outstanding > 0 || len(b.free) >= freeMax {
		return
	}
	x.reset()
	b.free = append(b.free, x)
}

// fresh returns an empty batch.
func (b *Batcher[L]) fresh() *Batch[L] {
	var x *Batch[L]
	if n := len(b.free); n > 0 {
		x = b.free[n-1]
		b.free = b.free[:n-1]
	} else {
		x = &Batch[L]{}
		x.ended = func(err error) { b.attemptEnded(x, err) }
	}
	x.Local = b.o.NewLocal()
	return x
}
