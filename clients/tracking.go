package clients

import (
	"sync/atomic"
	"time"

	"github.com/redoubt-db/redoubt/clients/argv"
	"github.com/redoubt-db/redoubt/clients/internal/interest"
	"github.com/redoubt-db/redoubt/clients/internal/peers"
	"github.com/redoubt-db/redoubt/clients/internal/registry"
	"github.com/redoubt-db/redoubt/clients/internal/waits"
	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/resp"
	"github.com/redoubt-db/redoubt/sm"
)

// CLIENT TRACKING: a client caches the values that it reads, and this node notifies it when one of
// their keys changes.
//
//	client   GET k -- read and remember k, both under the store's lock -- reply         invalidate k
//	apply                             SET k from any node: forget k -- committed -- post --^
//
// So a write to k is either applied before the read, or finds that the client has read k. Each node
// applies all writes, so it needs no notifications from other nodes.
//
// tracking_order.go decides where the invalidation goes among the client's replies.

// clientCaches knows which keys the clients of this node have in their caches.
type clientCaches struct {
	interest.ClientCaches[*Session]
	// monotonic nanoseconds; when a quorum last confirmed that this node is not cut off: see
	// flushCachesIfCutOff
	quorumSeenAtNanos atomic.Int64
}

// clientCache describes a client's cache, from CLIENT TRACKING ON to OFF. Only the client's loop
// uses the fields below ClientCache.
type clientCache struct {
	*interest.ClientCache[*Session]
	optInOutMode       trackingOptMode
	nextCachingChoice  cachingChoice
	redirectClientID   uint64 // id of the client that gets the messages instead; 0: this client gets them
	redirectClientGone bool   // the client named by redirectClientID is gone, and this client has been notified

	remoteReceiver *peers.Receiver // the client named by redirectClientID, if another member has it
}

// remember notes the keys of a command whose reply the client caches. No write may be applied
// between the read and this call. So callers hold the store's lock for both, or call remember
// first.
func (c *clientCaches) remember(own *clientCache, spec *command.Spec, args [][]byte) {
	var buf [8]int
	c.Remember(own.ClientCache, args, spec.Keys.Positions(buf[:0], args))
}

// rememberScriptReads notes the keys that a read-only script has read. The caller holds the store's
// lock, but the script may have released it. Keys that changed meanwhile are invalidated at once.
func (c *clientCaches) rememberScriptReads(own *clientCache, reads *command.CachedReads, view *keyspace.View) {
	var unchanged [][]byte
	var changed []string
	for _, key := range reads.Keys {
		if view.MayBeOutdated(key.DB, key.Name) {
			changed = append(changed, string(key.Name))
		} else {
			unchanged = append(unchanged, key.Name)
		}
	}
	if c.RememberKeys(own.ClientCache, unchanged); changed != nil || reads.Overflowed {
		c.Invalidate(own.ClientCache, changed)
	}
}

// limitCaches sets tracking-table-max-keys, and drops the keys beyond that limit: some at once, the
// rest on the pool.
func (svc *Service) limitCaches(limit int64) {
	c := &svc.pubSub.clientCaches
	c.Limit(limit)
	if c.Shrink() {
		svc.pool.Run(func() {
			for c.Shrink() {
			}
		})
	}
}

// quorumSilenceMax is how long this node may go without a response from a quorum before its clients
// have to flush their caches. It is longer than an election takes.
const quorumSilenceMax = 3 * time.Second

// flushCachesIfCutOff tells the clients to flush their caches if no quorum has responded to this
// node for quorumSilenceMax: other nodes may accept writes that do not reach it.
func (svc *Service) flushCachesIfCutOff() {
	c, now := &svc.pubSub.clientCaches, svc.mono()
	if now-c.quorumSeenAtNanos.Load() > int64(quorumSilenceMax) {
		c.InvalidateAll()
		svc.applyNotifications.notifyNow()
		c.quorumSeenAtNanos.Store(now)
		svc.log.Warn("invalidating all client-side caches: no quorum is reachable, so this node may have missed writes")
	}
}

// contactQuorum updates the time of the last response, if any client has a cache.
func (svc *Service) contactQuorum() {
	c, now := &svc.pubSub.clientCaches, svc.mono()
	if !c.Any() {
		c.quorumSeenAtNanos.Store(now)
		return
	}
	svc.replica.ReadIndex(func(err error) {
		if err == nil {
			c.quorumSeenAtNanos.Store(max(now, c.quorumSeenAtNanos.Load()))
		}
	})
}

// invalidationChannel is the channel on which RESP2 clients receive the messages about changed
// keys.
const invalidationChannel = "__redis__:invalidate"

// trackingOptMode says which reads are remembered.
type trackingOptMode uint8

const (
	optNone trackingOptMode = iota // all
	optIn                          // those after CLIENT CACHING YES
	optOut                         // all but those after CLIENT CACHING NO
)

// cachingChoice is the argument of CLIENT CACHING. It holds for the next command, or for the
// transaction that begins with it.
type cachingChoice uint8

const (
	cachingUnset cachingChoice = iota
	cachingYes
	cachingNo
)

// trackingCache returns the session's cache if the keys that the next command reads are to be
// remembered, else nil.
func (s *Session) trackingCache() *clientCache {
	c := s.clientCache
	if c == nil || c.Broadcast() || c.optInOutMode == optIn && c.nextCachingChoice != cachingYes || c.optInOutMode == optOut &&
		c.nextCachingChoice == cachingNo {
		return nil
	}
	return c
}

// trackOp makes apply remember the keys that an op reads, if the session's cache needs them: see
// trackingCache.
func (s *Session) trackOp(op *sm.LocalOp) {
	if c := s.trackingCache(); c != nil {
		op.ClientCache = c
	}
}

// afterCommand is called after each command, and ends the effect of CLIENT CACHING. Commands of
// CLIENT do not end it, and in a transaction it lasts to the end.
func (c *clientCache) afterCommand(name []byte) {
	if c.nextCachingChoice != cachingUnset && !c.Owner.transaction.isActive() && !argv.Is(name, "CLIENT") {
		c.nextCachingChoice = cachingUnset
	}
}

// stopTracking ends CLIENT TRACKING for the session, and forgets which keys the client has read.
func (s *Session) stopTracking() {
	if s.clientCache != nil {
		s.svc.pubSub.clientCaches.Leave(s.clientCache.ClientCache)
		s.clientCache = nil
		s.setFlag(registry.Tracking|registry.Broadcast|registry.RedirectBroken, false)
		s.info.RedirectClientID.Store(-1)
		onTrackingChanged(s)
	}
}

// routeInvalidation sends an invalidation to the client, or to the client that it named with
// REDIRECT.
func (s *Session) routeInvalidation(n interest.Invalidation[*Session]) {
	c := s.clientCache
	if c == nil || c.ClientCache != n.To {
		return
	}
	if n.Keys != nil {
		n.Keys = s.visibleKeys(n.Keys)
		if len(n.Keys) == 0 {
			return
		}
	}
	if c.redirectClientID == 0 {
		s.sendInvalidation(n.Keys, false)
		return
	}
	if c.remoteReceiver != nil {
		c.sendToRemote(n.Keys)
		return
	}
	other := s.svc.clients.Find(c.redirectClientID)
	if other == nil {
		s.redirectBroken()
		return
	}
	if other.loop == s.loop {
		other.sendInvalidation(n.Keys, true)
		return
	}
	other.loop.post(func() { other.sendInvalidation(n.Keys, true) })
}

// sendInvalidation tells the client that keys have changed; nil stands for all keys. redirected
// means that the message is on behalf of another client. A RESP2 client gets only redirected
// messages, and only while it is subscribed, because otherwise it would mistake them for replies. A
// client that does not read its output gets no messages. When it reads again, flushCacheIfMissed
// tells it to flush its cache.
func (s *Session) sendInvalidation(keys []string, redirected bool) {
	if s.closed {
		return
	}
	takesPushes := s.proto == resp.RESP3 || s.sharding.proxy != nil
	if s.waits.Has(waits.UnreadOutput) {
		s.output.missedInvalidation = s.output.missedInvalidation || redirected || takesPushes
		return
	}
	list := resp.Null()
	if keys != nil {
		names := make([]resp.Value, len(keys))
		for i, key := range keys {
			names[i] = resp.BulkString(key)
		}
		list = resp.Array(names...)
	}
	switch {
	case takesPushes:
		s.sendMessage(resp.Push(resp.BulkString("invalidate"), list).Append(nil, resp.RESP3))
	case redirected && s.isSubscriber():
		sendAfterConfirmations(s, resp.Push(resp.BulkString("message"), resp.BulkString(invalidationChannel), list).Append(nil, s.proto))
	}
}

// flushCacheIfMissed tells the client to flush its cache, if invalidations were dropped while it
// was not reading its output.
func (s *Session) flushCacheIfMissed() {
	if s.output.missedInvalidation {
		s.output.missedInvalidation = false
		s.loop.post(func() { s.sendInvalidation(nil, true) })
	}
}

// redirectBroken tells the client that the receiver of its messages is gone, so that no changes are
// reported any more.
func (s *Session) redirectBroken() {
	c := s.clientCache
	c.redirectClientGone = true
	s.setFlag(registry.RedirectBroken, true)
	if s.proto == resp.RESP3 {
		s.sendMessage(resp.Push(resp.BulkString("tracking-redir-broken"), resp.Int(int64(c.redirectClientID))).Append(nil, s.proto))
	}
}
