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

// commitPosts orders what the loops get from apply. Any goroutine may use it.
type commitPosts struct {
	mu       sync.Mutex          // taken before loop.mu, so that nothing overtakes what was collected
	applying bool                // replies that were made already may not have been delivered yet
	byLoop   map[*loop]*loopPost // not empty only while applying is set
}

// loopPost is one event for a loop.
type loopPost struct {
	deliveries []*delivery
	notices    []interest.Notice[*Session]
}

// setApplying is called before and after apply.
func (p *commitPosts) setApplying(applying bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.applying = applying
	p.postCollected()
}

// flush is called when all replies of a commit were passed to deliver.
func (p *commitPosts) flush() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.postCollected()
}

// notify passes each notice to the loop of its client.
func (p *commitPosts) notify(notices []interest.Notice[*Session]) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, n := range notices {
		post := p.postFor(n.To.Owner.loop)
		post.notices = append(post.notices, n)
	}
	if !p.applying {
		p.postCollected()
	}
}

// notifyNow is for a node whose apply may be stuck. It posts the notices that were collected, and
// keeps them for the replies that apply has yet to deliver.
func (p *commitPosts) notifyNow() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for l, post := range p.byLoop {
		notices := post.notices
		l.post(func() {
			for _, n := range notices {
				n.To.Owner.invalidate(n, false)
			}
		})
	}
}

// deliver passes a completed batch to the loops whose sessions wait for it.
func (p *commitPosts) deliver(d *delivery, loops []*loop) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, l := range loops {
		// A batch that has failed does not wait for apply, which may be stuck.
		if post := p.byLoop[l]; post != nil && (d.err.IsNone() || len(post.deliveries) > 0) {
			post.deliveries = append(post.deliveries, d)
		} else {
			l.post(func() { l.deliver(d) })
		}
	}
}

func (p *commitPosts) postFor(l *loop) *loopPost {
	if p.byLoop == nil {
		p.byLoop = map[*loop]*loopPost{}
	}
	if p.byLoop[l] == nil {
		p.byLoop[l] = &loopPost{}
	}
	return p.byLoop[l]
}

func (p *commitPosts) postCollected() {
	for l, post := range p.byLoop {
		l.post(func() {
			for _, d := range post.deliveries {
				l.deliver(d)
			}
			for _, n := range post.notices {
				n.To.Owner.invalidate(n, len(post.deliveries) > 0)
			}
		})
	}
	clear(p.byLoop)
}

// invalidate tells the client that cached values of some keys are out of date. The replies that
// apply has made are delivered by now, but those of reads on the pool and of XREAD BLOCK may not
// be. withReplies says that the same event has delivered replies to writes.
func (s *Session) invalidate(n interest.Notice[*Session], withReplies bool) {
	readsBlocked := s.blocked != nil && s.blocked.readOnly
	if (readsBlocked || len(s.deferredReads) > 0) && withReplies && s.dirty && len(s.out) > 0 && !s.subs.deferMessages {
		s.routeInvalidation(n) // the reply to the client's own write is sent now, before the reply to the read
	}
	if readsBlocked {
		s.loop.post(func() { s.invalidateAfterReads(n) }) // see waiter.readDone
		return
	}
	s.invalidateAfterReads(n)
}

func (s *Session) invalidateAfterReads(n interest.Notice[*Session]) {
	switch {
	case s.cache == nil || s.cache.Cache != n.To: // tracking has ended, or was started again
	case len(s.deferredReads) > 0:
		s.appendDeferred(readOp{s: s, ready: true, onReply: func(resp.Value) bool {
			s.routeInvalidation(n)
			return true
		}})
	default:
		s.routeInvalidation(n)
	}
}
