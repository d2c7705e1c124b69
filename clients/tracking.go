package clients

import (
	"sync/atomic"
	"time"

	"github.com/redoubt-db/redoubt/acl"
	"github.com/redoubt-db/redoubt/clients/argv"
	"github.com/redoubt-db/redoubt/clients/internal/interest"
	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/resp"
	"github.com/redoubt-db/redoubt/sm"
)

// CLIENT TRACKING: a client caches the values that it reads, and this node tells it when one of their keys has changed.
//
//	client   GET k -- the value is read and k is remembered, with the store's lock held for both -- reply
//	apply                                                    SET k, from any node: k is forgotten -- committed -- post --^ invalidate k
//
// So a write to k is either applied before the read, or finds that the client has read k. Each node applies all writes, so it needs no news from other nodes.
//
// tracking_order.go decides where the message goes among the client's replies.

// caches knows which keys the clients of this node have in their caches.
type caches struct {
	interest.Caches[*Session]
	sure atomic.Int64 // monotonic nanoseconds; when a quorum last confirmed that this node is not cut off: see emptyLonelyCaches
}

// cache describes a client's cache, from CLIENT TRACKING ON to OFF. Only the client's loop uses the fields below Cache.
type cache struct {
	*interest.Cache[*Session]
	opt      opting
	next     choice
	redirect uint64 // id of the client that gets the messages instead; 0: this client gets them
	broken   bool   // the client named by redirect is gone, and this client has been told
}

// remember notes the keys of a command whose reply the client caches. No write may be applied between the read and this call. So callers hold the store's lock for
// both, or call remember first.
func (c *caches) remember(own *cache, spec *command.Spec, args [][]byte) {
	var room [8]int
	c.Remember(own.Cache, args, spec.Keys.Positions(room[:0], args))
}

// readsByScript reports whether a command runs a read-only script, as EVAL_RO does.
func readsByScript(spec *command.Spec) bool {
	return spec.Read != nil && spec.ACL&acl.Scripting != 0 && spec.Keys.Counted > 0
}

// trackedScript returns a copy of spec that also remembers the script's keys for a client's cache. It does so before the script runs, since the store's lock may be
// released meanwhile. If the script has read nothing, the keys are forgotten again.
func (svc *Service) trackedScript(own *cache, spec *command.Spec) *command.Spec {
	tracked := *spec
	tracked.Read = func(call *command.ReadCall) (resp.Value, error) {
		c := &svc.hub.caches
		fresh := c.Fresh(own.Cache, call.From(0), spec.Keys.Positions(nil, call.From(0)))
		c.remember(own, spec, call.From(0))
		v, err := spec.Read(call)
		looked := call.View.TakeLookups()
		svc.machine.Lookups.Add(looked)
		if looked == (keyspace.Lookups{}) && call.View.Need() == 0 {
			c.Forget(own.Cache, fresh)
		}
		return v, err
	}
	return &tracked
}

// limitCaches sets tracking-table-max-keys, and drops the keys beyond that limit: some at once, the rest on the pool.
func (svc *Service) limitCaches(most int64) {
	c := &svc.hub.caches
	c.Limit(most)
	if c.Shrink() {
		svc.pool.Run(func() {
			for c.Shrink() {
			}
		})
	}
}

// doubtMax is how long this node may go without an answer from a quorum before its clients have to empty their caches. It is longer than an election takes.
const doubtMax = 3 * time.Second

// emptyLonelyCaches tells the clients to empty their caches if no quorum has answered this node for doubtMax: other nodes may take writes that do not reach it. It is
// called once a second, and asks a quorum each time.
func (svc *Service) emptyLonelyCaches() {
	c, now := &svc.hub.caches, svc.mono()
	if !c.Any() {
		c.sure.Store(now)
		return
	}
	if now-c.sure.Load() > int64(doubtMax) {
		c.Emptied()
		svc.posts.notifyNow()
		c.sure.Store(now)
		svc.log.Warn("clients are told to drop what they keep in their caches: no quorum answers, so this node may lack writes")
	}
	svc.replica.ReadIndex(func(err error) {
		if err == nil {
			c.sure.Store(max(now, c.sure.Load()))
		}
	})
}

// invalidationChannel is the channel on which RESP2 clients receive the messages about changed keys.
const invalidationChannel = "__redis__:invalidate"

// opting says which reads are remembered.
type opting uint8

const (
	optNone opting = iota // all
	optIn                 // those after CLIENT CACHING YES
	optOut                // all but those after CLIENT CACHING NO
)

// choice is the argument of CLIENT CACHING. It holds for the next command, or for the transaction that begins with it.
type choice uint8

const (
	choseNothing choice = iota
	choseYes
	choseNo
)

// keeps returns the session's cache if the keys that the next command reads are to be remembered, else nil.
func (s *Session) keeps() *cache {
	c := s.cache
	if c == nil || c.Broadcast() || c.opt == optIn && c.next != choseYes || c.opt == optOut && c.next == choseNo {
		return nil
	}
	return c
}

// keepsOp makes apply remember the keys that an op reads, if the session's cache needs them: see keeps.
func (s *Session) keepsOp(op *sm.LocalOp) {
	if c := s.keeps(); c != nil {
		op.Cache = c
	}
}

// hasRun is called after each command, and ends the effect of CLIENT CACHING. Commands of CLIENT do not end it, and in a transaction it lasts to the end.
func (c *cache) hasRun(name []byte) {
	if c.next != choseNothing && c.Owner.multi == nil && c.Owner.exec == nil && !argv.Is(name, "CLIENT") {
		c.next = choseNothing
	}
}

// endCache ends CLIENT TRACKING for the session, and forgets which keys the client has read.
func (s *Session) endCache() {
	if s.cache != nil {
		s.svc.hub.caches.Leave(s.cache.Cache)
		s.cache = nil
		s.setFlag(flagTracking|flagBroadcast|flagBroken, false)
		s.info.redirect.Store(-1)
	}
}

// announce sends the message to the client, or to the client that it has named by REDIRECT.
func (s *Session) announce(n interest.Notice[*Session]) {
	c := s.cache
	if c == nil || c.Cache != n.To {
		return
	}
	if n.Keys != nil {
		if n.Keys = s.known(n.Keys); len(n.Keys) == 0 {
			return
		}
	}
	if c.redirect == 0 {
		s.hearInvalid(n.Keys, false)
		return
	}
	other := s.svc.clients.find(c.redirect)
	if other == nil {
		s.redirectBroken()
		return
	}
	if other.loop == s.loop {
		other.hearInvalid(n.Keys, true)
		return
	}
	other.loop.post(func() { other.hearInvalid(n.Keys, true) })
}

// hearInvalid sends the client a message that keys have changed; nil stands for all keys. ofOther says that the message was redirected to this client. A RESP2 client
// gets only redirected messages, and only while it is subscribed, since otherwise it would take them for replies. A client that does not read its output gets no
// messages. When it reads again, hearMissed tells it to empty its cache.
func (s *Session) hearInvalid(keys []string, ofOther bool) {
	if s.closed {
		return
	}
	if s.unsent.held {
		s.unsent.missed = s.unsent.missed || ofOther || s.proto == resp.RESP3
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
	case s.proto == resp.RESP3:
		s.tell(resp.Push(resp.BulkString("invalidate"), list).Append(nil, s.proto))
	case ofOther && s.listens():
		s.tell(resp.Push(resp.BulkString("message"), resp.BulkString(invalidationChannel), list).Append(nil, s.proto))
	}
}

// hearMissed tells the client to empty its cache, if messages were left out while it did not read its output.
func (s *Session) hearMissed() {
	if s.unsent.missed {
		s.unsent.missed = false
		s.loop.post(func() { s.hearInvalid(nil, true) })
	}
}

// redirectBroken tells the client that the receiver of its messages is gone, so that no changes are reported any more.
func (s *Session) redirectBroken() {
	c := s.cache
	c.broken = true
	s.setFlag(flagBroken, true)
	if s.proto == resp.RESP3 {
		s.tell(resp.Push(resp.BulkString("tracking-redir-broken"), resp.Int(int64(c.redirect))).Append(nil, s.proto))
	}
}
