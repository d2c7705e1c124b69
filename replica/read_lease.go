package replica

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/redoubt-db/redoubt/replica/internal/readindex"
)

// promiseName is a file in the raft directory. It holds the longest time for which this node may
// have promised not to vote, such as "400ms". The next process waits that long before it votes. A
// node that never used leases has no such file.
const promiseName = "promise"

// promiseFile is the state of that file, and of the wish for leases.
type promiseFile struct {
	wake chan struct{}

	// Guarded by Replica.mu.
	wantsLeases      bool
	everWantedLeases bool // they were wanted at some time in this process

	// Used only by runPromiseFile.
	stored         time.Duration // the content of the file
	inheritedUntil time.Duration // when the promise of the previous process ends
}

// leaseClock returns the time since the machine started. Go's own monotonic clock stops while the
// machine is suspended, so a lease would outlast the promises behind it.
func leaseClock() time.Duration {
	now, err := readLeaseClock()
	if err != nil {
		panic(fmt.Sprintf("replica: read the monotonic clock: %v", err))
	}
	return time.Duration(now.Nano())
}

func (r *Replica) loadPromise() error {
	p := &r.promise
	text, err := r.dir.read(promiseName)
	if err == nil {
		if p.stored, err = time.ParseDuration(strings.TrimSpace(string(text))); err != nil {
			return fmt.Errorf("%w: %s; remove that file", ErrDamaged, r.dir.path(promiseName))
		}
	} else if !errors.Is(err, os.ErrNotExist) {
		return err
	}
	p.inheritedUntil, p.wake = r.env.leaseClock()+p.stored, make(chan struct{}, 1)
	return nil
}

// SetLeases turns read leases on or off for this node. With them, it promises the leader not to
// vote for a short time, and reads without asking another member while it holds a lease.
func (r *Replica) SetLeases(on bool) {
	p, now := &r.promise, r.lock()
	p.wantsLeases, p.everWantedLeases = on, p.everWantedLeases || on
	if !on {
		r.core.SetLeases(now, false)
	}
	r.unlock()
	signal(p.wake)
}

// LeaseWaits says how a member's lease has delayed writes in the leader's term.
type LeaseWaits = readindex.LeaseWaits

// LeaseWaits returns the waits for another member. They are zero unless this node is the leader.
func (r *Replica) LeaseWaits(node uint64) LeaseWaits { return r.core.Tracker().LeaseWaits(node) }

func (r *Replica) runPromiseFile() {
	for {
		var expired <-chan time.Time
		if wait := r.storePromise(); wait > 0 {
			expired = time.After(wait)
		}
		select {
		case <-r.promise.wake:
		case <-expired:
		case <-r.stop:
			return
		}
	}
}

// storePromise updates the file, and then turns leases on if they are wanted. The stored time is
// lowered only when the earlier promise has ended; storePromise returns how long to wait for that.
func (r *Replica) storePromise() (wait time.Duration) {
	p, promise := &r.promise, readindex.PromiseFor(r.electionTimeout())
	var needed time.Duration
	r.mu.Lock()
	if p.everWantedLeases {
		needed = promise
	}
	r.mu.Unlock()
	if needed < p.stored {
		wait = p.inheritedUntil - r.env.leaseClock()
	}
	if needed != p.stored && wait <= 0 {
		p.stored = min(p.stored, needed) // after an error the file may have either value
		if err := r.dir.write(promiseName, []byte(needed.String()+"\n")); err != nil {
			r.log.Warn("The length of read leases could not be stored; this node may not use them", "err", err)
		} else {
			p.stored = needed
		}
	}
	now := r.lock()
	r.core.SetLeases(now, p.wantsLeases && p.stored >= promise)
	r.unlock()
	return wait
}
