package clients

import (
	"sync"

	"github.com/redoubt-db/redoubt/clients/internal/interest"
	"github.com/redoubt-db/redoubt/resp"
)

// An invalidation must come after the replies that may contain the old value. It must also be sent
// in the same socket write as the reply to the client's own write, as it is in Redis. Otherwise a
// client gets the reply to its SET, reads its cache, and finds the old value.
//
// So once apply has produced an invalidation, the replies of that commit are collected. Each loop
// then gets its replies and its invalidations as one event, and writes to the sockets when the
// event ends.

// applyNotifications orders what the loops get from apply. Any goroutine may use it.
type applyNotifications struct {
	mu              sync.Mutex                  // taken before loop.mu, so that nothing overtakes what was collected
	applyInProgress bool                        // replies that were made already may not have been delivered yet
	pendingByLoop   map[*loop]*loopNotification // not empty only while applyInProgress is set
}

// loopNotification is one event for a loop.
type loopNotification struct {
	replyDeliveries []*replyDelivery
	invalidations   []interest.Invalidation[*Session]
}

// setApplying is called before and after apply.
func (a *applyNotifications) setApplying(applying bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.applyInProgress = applying
	a.postCollected()
}

// flush is called when all replies of a commit were passed to deliver.
func (a *applyNotifications) flush() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.postCollected()
}

// notify passes each notice to the loop of its client.
func (a *applyNotifications) notify(notices []interest.Invalidation[*Session]) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, n := range notices {
		post := a.postFor(n.To.Owner.loop)
		post.invalidations = append(post.invalidations, n)
	}
	if !a.applyInProgress {
		a.postCollected()
	}
}

// notifyNow is for a node whose apply may be stuck. It posts the notices that were collected, and
// keeps them for the replies that apply has yet to deliver.
func (a *applyNotifications) notifyNow() {
	a.mu.Lock()
	defer a.mu.Unlock()
	for l, post := range a.pendingByLoop {
		notices := post.invalidations
		l.post(func() {
			for _, n := range notices {
				n.To.Owner.invalidate(n, false)
			}
		})
	}
}

// deliver passes a completed batch to the loops whose sessions wait for it.
func (a *applyNotifications) deliver(d *replyDelivery, loops []*loop) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, l := range loops {
		// A batch that has failed does not wait for apply, which may be stuck.
		if post := a.pendingByLoop[l]; post != nil && (d.errReply.IsNone() || len(post.replyDeliveries) > 0) {
			post.replyDeliveries = append(post.replyDeliveries, d)
		} else {
			l.post(func() { l.deliver(d) })
		}
	}
}

func (a *applyNotifications) postFor(l *loop) *loopNotification {
	if a.pendingByLoop == nil {
		a.pendingByLoop = map[*loop]*loopNotification{}
	}
	if a.pendingByLoop[l] == nil {
		a.pendingByLoop[l] = &loopNotification{}
	}
	return a.pendingByLoop[l]
}

func (a *applyNotifications) postCollected() {
	for l, post := range a.pendingByLoop {
		l.postPushes(func() {
			for _, d := range post.replyDeliveries {
				l.deliver(d)
			}
			for _, n := range post.invalidations {
				n.To.Owner.invalidate(n, len(post.replyDeliveries) > 0)
			}
		})
	}
	clear(a.pendingByLoop)
}

// invalidate tells the client that cached values of some keys are out of date. The replies that
// apply has made are delivered by now, but those of reads on the pool and of XREAD BLOCK may not
// be. withReplies says that the same event has delivered replies to writes.
func (s *Session) invalidate(n interest.Invalidation[*Session], withReplies bool) {
	if n.Keys != nil && s.sharding.sender.HasLocalBroadcast() {
		return
	}
	readsBlocked := s.blockingCommand != nil && s.blockingCommand.ReadOnly
	if (readsBlocked || len(s.pending.deferredReads) > 0) &&
		withReplies && s.needsFlush && !s.replies.IsEmpty() && !s.subscriptions.deferMessages {
		s.routeInvalidation(n) // the reply to the client's own write is sent now, before the reply to the read
	}
	if readsBlocked {
		s.loop.post(func() { s.invalidateAfterReads(n) }) // see waiter.readDone
		return
	}
	s.invalidateAfterReads(n)
}

func (s *Session) invalidateAfterReads(n interest.Invalidation[*Session]) {
	switch {
	case s.clientCache == nil || s.clientCache.ClientCache != n.To: // tracking has ended, or was started again
	case len(s.pending.deferredReads) > 0:
		s.appendDeferred(readOp{session: s, replyIsReady: true, onReply: func(resp.Value) bool {
			s.routeInvalidation(n)
			return true
		}})
	default:
		s.routeInvalidation(n)
	}
}
