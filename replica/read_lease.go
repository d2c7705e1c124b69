package replica

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/lni/dragonboat/v4"
	"github.com/lni/dragonboat/v4/raftpb"
	"golang.org/x/sys/unix"

	"github.com/redoubt-db/redoubt/replica/internal/readindex"
)

// This file connects a readindex.Tracker, which confirms reads and keeps leases, to the replica.

// promiseName is a file in the raft directory. It holds the longest time for which this node may
// have promised not to vote, such as "400ms". The next process waits that long before it votes. A
// node that never used leases has no such file.
const promiseName = "promise"

// readTracker is a Tracker with what its goroutines need.
type readTracker struct {
	*readindex.Tracker
	pollWake, setupWake chan struct{}
	raftAppliedIndex    atomic.Pointer[func() uint64] // set by hook
	send                func(raftpb.Message)          // set by hook

	mu               sync.Mutex // orders the calls of Tracker.SetLeases
	wantsReadLeases  bool
	everWantedLeases bool // they were wanted at some time in this process

	// Used only by setUpReads.
	storedPromise      time.Duration // the content of the file
	storedPromiseUntil time.Duration // when the promise of the previous process ends
}

// leaseClock returns the time since the machine started. Go's own monotonic clock stops while the
// machine is suspended, so a lease would outlast the promises behind it.
func leaseClock() time.Duration {
	var now unix.Timespec
	if err := unix.ClockGettime(leaseClockID, &now); err != nil {
		panic(fmt.Sprintf("replica: read the monotonic clock: %v", err))
	}
	return time.Duration(now.Nano())
}

// openReadTracker must be called before dragonboat starts.
func (r *Replica) openReadTracker() error {
	t := &r.readTracker
	text, err := r.dir.read(promiseName)
	if err == nil {
		if t.storedPromise, err = time.ParseDuration(strings.TrimSpace(string(text))); err != nil {
			return fmt.Errorf("%w: %s; remove that file", ErrDamaged, r.dir.path(promiseName))
		}
	} else if !errors.Is(err, os.ErrNotExist) {
		return err
	}
	t.storedPromiseUntil = leaseClock() + t.storedPromise
	t.pollWake, t.setupWake = make(chan struct{}, 1), make(chan struct{}, 1)
	t.Tracker = readindex.New(readindex.Options{
		SelfID: r.identity.nodeID, RaftShardID: shardID, InheritedPromiseMax: t.storedPromise,
		HeartbeatInterval: r.opts.TickInterval * time.Duration(r.opts.HeartbeatTicks), ElectionTimeout: r.electionTimeout(),
		Now: leaseClock, HasApplied: r.hasApplied, ApplyingIndex: r.applyingIndex.Load, FallbackReadIndex: r.readThroughRaft,
		Footprint:   r.footprint,
		OnReader:    r.commitDelayer.markActive,
		RequestPoll: func() { signal(t.pollWake) }, RequestMembers: func() { signal(t.setupWake) },
		Send: func(m raftpb.Message) {
			if r.hasPeers() {
				t.send(m)
			}
		},
	})
	return nil
}

// hook gives the tracker access to dragonboat's node.
func (t *readTracker) hook(r *Replica, user dragonboat.INodeUser, viaDragonboat func(raftpb.Message)) {
	if machine, ok := machineOf(user).(interface{ GetLastApplied() uint64 }); ok {
		applied := machine.GetLastApplied
		t.raftAppliedIndex.Store(&applied)
	}
	t.send = func(m raftpb.Message) {
		// The lock is busy only during Close, which may be waiting for the calling goroutine.
		if r.wireTransport.Send(&m) || !r.raftCallGate.TryRLock() {
			return
		}
		defer r.raftCallGate.RUnlock()
		if !r.raftCallGate.closed {
			viaDragonboat(m)
		}
	}
}

// startReadTracker is called when dragonboat has read the log.
func (r *Replica) startReadTracker() {
	t := &r.readTracker
	if log, err := r.nodeHost.GetLogReader(shardID); err == nil {
		_, last := log.GetRange()
		t.Started(last)
	}
	signal(t.setupWake)
	r.workers.Go(func() { r.pollOnDemand(t.pollWake, t.Poll) })
	r.workers.Go(func() { r.pollOnDemand(t.setupWake, r.setUpReads) })
}

func (r *Replica) electionTimeout() time.Duration {
	return r.opts.TickInterval * time.Duration(r.opts.ElectionTicks)
}

// hasPeers reports whether Raft has sent a message, and the tracker saw it.
func (r *Replica) hasPeers() bool {
	return r.singleNode.hasSentMessage.Load() && r.singleNode.sendHooked.Load()
}

// hasApplied reports whether an entry is applied. It may be one of Raft's own.
func (r *Replica) hasApplied(index uint64) bool {
	if r.appliedIndex.Load() >= index {
		return true
	}
	applied := r.readTracker.raftAppliedIndex.Load()
	return applied != nil && (*applied)() >= index
}

// SetLeases turns read leases on or off for this node. With them, it promises the leader not to
// vote for a short time, and reads without asking another member while it holds a lease.
func (r *Replica) SetLeases(on bool) {
	t := &r.readTracker
	t.mu.Lock()
	defer t.mu.Unlock()
	t.wantsReadLeases, t.everWantedLeases = on, t.everWantedLeases || on
	if !on {
		t.SetLeases(false)
	}
	signal(t.setupWake)
}

// HasLease reports whether this node holds a read lease.
func (r *Replica) HasLease() bool { return r.readTracker.HasLease() }

// IsCurrent reports whether a read of the local machine is linearizable now, without ReadIndex.
func (r *Replica) IsCurrent() bool { return r.IsSingleNode() || r.readTracker.IsCurrent() }

// IsCurrentFor reports whether this node is a follower whose lease shows that it has applied every
// write of these keys that any client saw before the call. The entries that it has not applied do
// not advance log time beyond logTimeMillis.
func (r *Replica) IsCurrentFor(keys [][]byte) (logTimeMillis int64, current bool) {
	return r.readTracker.IsCurrentFor(keys)
}

// footprint asks the machine about an entry. Raft's own entries count as changing any key.
func (r *Replica) footprint(e *raftpb.Entry, touch func(key []byte)) (logTimeMillis int64, known bool) {
	m, ok := r.opts.Machine.(Footprinter)
	data, err := payload(e)
	if !ok || err != nil || data == nil {
		return 0, false
	}
	return m.Footprint(data, touch)
}

// setUpReads does the tracker's work that may block. It reports whether some is left.
func (r *Replica) setUpReads() bool {
	t := &r.readTracker
	if index := t.MembersNeeded(); index != 0 {
		if applied := t.raftAppliedIndex.Load(); applied != nil && (*applied)() >= index {
			m := r.Membership()
			t.SetMembers(index, m.Voters, m.Learners)
		}
	}
	return r.storePromise() || t.MembersNeeded() != 0
}

// storePromise updates the file, and then turns leases on if they are wanted. The stored time is
// lowered only when the earlier promise has ended; storePromise reports whether it waits for that.
func (r *Replica) storePromise() (waiting bool) {
	t := &r.readTracker
	var needed time.Duration
	t.mu.Lock()
	if t.everWantedLeases {
		needed = readindex.PromiseFor(r.electionTimeout())
	}
	t.mu.Unlock()
	waiting = needed < t.storedPromise && leaseClock() < t.storedPromiseUntil
	if needed != t.storedPromise && !waiting {
		t.storedPromise = min(t.storedPromise, needed) // after an error the file may have either value
		if err := r.dir.write(promiseName, []byte(needed.String()+"\n")); err != nil {
			r.log.Warn("The length of read leases could not be stored; this node may not use them", "err", err)
		} else {
			t.storedPromise = needed
		}
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.SetLeases(t.wantsReadLeases && t.storedPromise >= readindex.PromiseFor(r.electionTimeout()))
	return waiting
}

// pollOnDemand calls work after each signal, and then every pollInterval until it returns false.
func (r *Replica) pollOnDemand(wake <-chan struct{}, work func() bool) {
	timer := time.NewTimer(time.Hour)
	timer.Stop()
	for {
		select {
		case <-wake:
		case <-timer.C:
		case <-r.stop:
			return
		}
		if work() {
			timer.Reset(pollInterval)
		}
	}
}

// signal wakes the goroutine that waits for a channel with a capacity of one.
func signal(wake chan<- struct{}) {
	select {
	case wake <- struct{}{}:
	default:
	}
}
