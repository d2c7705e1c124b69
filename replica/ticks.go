package replica

import (
	"context"
	"errors"
	"reflect"
	"sync/atomic"
	"time"
	"unsafe"

	"github.com/lni/dragonboat/v4"
	"github.com/lni/dragonboat/v4/raftpb"
)

const (
	// stockTick is the interval of dragonboat's own ticker, which cannot be turned off. Its tick
	// sets the clock of dragonboat's timeouts back until our next one. A request in between
	// may time out early, so a sleeping node still ticks once in sleepTicksMax.
	stockTick       = 24 * time.Hour
	timeoutTicksMax = 100_000 // so many of stockTick fit in a time.Duration
	sleepTicksMax   = 100
	quietTicksMax   = 3 // ticks without a request after which a single node stops ticking
)

var errNodeChanged = errors.New("this version of dragonboat has other fields than replica/ticks.go expects")

// raftTicker drives Raft's clock in place of dragonboat's ticker, so that it can stop. A single
// node has no heartbeats to send and no election to wait for, and a hundred ticks a second would be
// most of what it costs while idle. It ticks only while there are requests, or while it is not the
// leader.
type raftTicker struct {
	tick     func(count uint64) // set by attach
	count    atomic.Uint64      // ticks so far
	busy     atomic.Bool        // there was a request since the last tick
	sleeping atomic.Bool
	wakeup   chan struct{}
}

// attach finds the parts of dragonboat's node that its own ticker uses. It must be called before
// the node is initialized.
func (t *raftTicker) attach(user dragonboat.INodeUser, self uint64, interval time.Duration) {
	v := reflect.ValueOf(user).Elem().FieldByName("node")
	if !v.IsValid() || v.Kind() != reflect.Pointer {
		return
	}
	messages, _ := messageQueue(user)
	delayed, isQueue := messages.(interface{ Tick() })
	node, isNode := reflect.NewAt(v.Type().Elem(), v.UnsafePointer()).Interface().(interface{ StepReady() })
	millis := v.Elem().FieldByName("tickMillisecond") // by which the node schedules its periodic syncs
	if !isQueue || !isNode || millis.Kind() != reflect.Uint64 {
		return
	}
	*(*uint64)(unsafe.Pointer(millis.UnsafeAddr())) = uint64(interval.Milliseconds())
	t.tick = func(count uint64) {
		delayed.Tick()
		messages.Add(raftpb.Message{Type: raftpb.LocalTick, From: self, To: self, Hint: count})
		node.StepReady()
	}
}

// wake makes the ticker run for at least a few more ticks.
func (t *raftTicker) wake() {
	if !t.busy.Load() {
		t.busy.Store(true)
	}
	if t.sleeping.Load() {
		signal(t.wakeup)
	}
}

// runTicks ticks until Close.
func (r *Replica) runTicks() {
	t, ticker := &r.ticker, time.NewTicker(r.opts.TickInterval)
	defer ticker.Stop()
	for quiet := 0; ; {
		select {
		case <-ticker.C:
		case <-r.stop:
			return
		}
		t.tick(t.count.Add(1))
		if quiet++; t.busy.Swap(false) {
			quiet = 0
		}
		if quiet < quietTicksMax || !r.IsSingleNode() || !r.Leader().IsSelf {
			continue
		}
		if m := r.Membership(); len(m.Voters)+len(m.Learners) > 1 { // a new member has not been contacted yet
			continue
		}
		if t.sleeping.Store(true); !t.busy.Load() {
			select {
			case <-t.wakeup:
			case <-time.After(sleepTicksMax * r.opts.TickInterval):
			case <-r.stop:
				return
			}
		}
		t.sleeping.Store(false)
	}
}

// raftTimeout converts a timeout for a request to dragonboat, which divides it by stockTick and
// then counts our ticks. It also makes sure that there are ticks.
func (r *Replica) raftTimeout(d time.Duration) time.Duration {
	r.ticker.wake()
	return min(max(d/r.opts.TickInterval, 2), timeoutTicksMax) * stockTick
}

// raftContext is raftTimeout for a call that takes its timeout from a context. The result is done
// when ctx is.
func (r *Replica) raftContext(ctx context.Context, d time.Duration) (context.Context, context.CancelFunc) {
	scaled, cancel := context.WithTimeout(context.Background(), r.raftTimeout(d))
	stop := context.AfterFunc(ctx, cancel)
	return scaled, func() { stop(); cancel() }
}
