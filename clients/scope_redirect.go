package clients

import (
	"maps"
	"sync"

	"github.com/redoubt-db/redoubt/clients/argv"
	"github.com/redoubt-db/redoubt/clients/internal/peers"
	"github.com/redoubt-db/redoubt/resp"
)

// This file has the sessions' part in REDIRECT to another member. internal/peers/link.go explains
// why no invalidation is lost without notice.

// track runs CLIENT TRACKING.
func (g *groupScope) track(s *Session, args [][]byte, local run) resp.Value {
	o, _ := s.trackingOptions(args[3:], nil)
	if o.redirectClientID == 0 || g.svc.clients.Find(o.redirectClientID) != nil {
		return local(s, args)
	}
	args = argv.Clone(args)
	s.suspend()
	go func() {
		receiver := g.peers.Redirect(o.redirectClientID)
		s.loop.post(func() {
			if v := replyUnlessClosed(s, func() resp.Value { return awaitBroadcast(s, setTracking(s, args, receiver)) }); !v.IsNone() {
				s.finish(v)
				s.loop.markDirty(s)
			}
		})
	}()
	return resp.None
}

// sendToRemote passes an invalidation to the receiver at another member.
func (c *clientCache) sendToRemote(keys []string) {
	s, receiver := c.Owner, c.remoteReceiver
	receiver.Send(keys, func(delivered bool) {
		if delivered {
			return
		}
		s.loop.post(func() {
			if s.clientCache == c && c.remoteReceiver == receiver {
				s.redirectBroken()
			}
		})
	})
}

// inboundLinks are the sessions on which other members send invalidations. Any goroutine may use
// it.
type inboundLinks struct {
	mu              sync.Mutex // taken before registry.List.mu and loop.mu
	receiversByLink map[*Session]map[uint64]*Session
}

// deliver answers a request on a link.
func (l *inboundLinks) deliver(link *Session, args [][]byte) resp.Value {
	list, ok := peers.ParseInvalidations(args)
	if !ok {
		return argv.ErrSyntax
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.receiversByLink == nil {
		l.receiversByLink = map[*Session]map[uint64]*Session{}
	}
	if l.receiversByLink[link] == nil {
		l.receiversByLink[link] = map[uint64]*Session{}
	}
	receivers, delivered := l.receiversByLink[link], make([]byte, len(list))
	if len(list) == 0 { // a heartbeat
		maps.DeleteFunc(receivers, func(id uint64, _ *Session) bool { return link.svc.clients.Find(id) == nil })
	}
	for i, n := range list {
		s := link.svc.clients.Find(n.ReceiverID)
		if s == nil {
			continue
		}
		receivers[n.ReceiverID], delivered[i] = s, 1
		if n.Keys == nil || len(n.Keys) > 0 {
			s.loop.post(func() { s.sendInvalidation(n.Keys, true) })
		}
	}
	return resp.Array(resp.Int(int64(len(receivers))), resp.Bulk(delivered))
}

// remove is called for each session that ends. If it was a link, its receivers must flush their
// caches. They are disconnected too, since no further invalidation would reach them.
func (l *inboundLinks) remove(link *Session) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, s := range l.receiversByLink[link] {
		s.loop.post(func() {
			if s.sendInvalidation(nil, true); !s.closed {
				s.startDrain(drainPipeline)
			}
		})
	}
	delete(l.receiversByLink, link)
}

func (l *inboundLinks) closeSilent(nowNanos int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for link := range l.receiversByLink {
		if nowNanos-link.info.LastUsedNanos.Load() > int64(peers.LinkSilenceMax) {
			link.loop.post(link.close)
		}
	}
}
