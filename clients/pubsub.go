package clients

import (
	"cmp"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/redoubt-db/redoubt/internal/glob"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/resp"
)

// A message enters the log among the writes of its connection. On each node, apply passes the
// messages of committed requests to the hub in log order. The hub posts them to the loops that have
// subscribers, so apply never waits for a client. Each loop then finds its own sessions:
//
//	PUBLISH -> entry -> apply -> hub.publish -> loop.deliverMessages -> each subscriber's Session.out
//
// A subscriber that does not read is closed by client-output-buffer-limit, as in Redis.

// subKind is one of the three ways to subscribe. Each has its own set of names.
type subKind uint8

const (
	byChannel subKind = iota // SUBSCRIBE
	byPattern                // PSUBSCRIBE
	byShard                  // SSUBSCRIBE
	subKinds
)

// hub knows the subscriptions of all sessions on this node. Sessions update it on their loops, and
// apply reads it.
type hub struct {
	caches caches       // client-side caches, for CLIENT TRACKING
	total  atomic.Int64 // number of subscriptions of all sessions

	mu     sync.RWMutex             // innermost except for loop.mu, which post locks
	counts [subKinds]map[string]int // number of sessions that subscribe to each name
	loops  map[*loop]int            // number of subscriptions of each loop's sessions; loops without any are not in it
}

func (h *hub) add(l *loop, kind subKind, name string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.counts[kind] == nil {
		h.counts[kind] = map[string]int{}
	}
	if h.loops == nil {
		h.loops = map[*loop]int{}
	}
	h.counts[kind][name]++
	h.loops[l]++
	h.total.Add(1)
}

func (h *hub) remove(l *loop, kind subKind, name string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.counts[kind][name]--; h.counts[kind][name] == 0 {
		delete(h.counts[kind], name)
	}
	if h.loops[l]--; h.loops[l] == 0 {
		delete(h.loops, l)
	}
	h.total.Add(-1)
}

// hasSubscribers reports whether any session of this node has a subscription.
func (h *hub) hasSubscribers() bool { return h.total.Load() > 0 }

// countReceivers returns how many subscriptions of this node match a message to the channel.
func (h *hub) countReceivers(channel []byte, sharded bool) int64 {
	if !h.hasSubscribers() {
		return 0
	}
	h.mu.RLock()
	defer h.mu.RUnlock()
	if sharded {
		return int64(h.counts[byShard][string(channel)])
	}
	n := h.counts[byChannel][string(channel)]
	for pattern, sessions := range h.counts[byPattern] {
		if glob.MatchBounded([]byte(pattern), channel) {
			n += sessions
		}
	}
	return int64(n)
}

// publish posts messages to the loops that have subscribers, if any subscription may match. It does
// not block. The list belongs to the hub from then on.
func (h *hub) publish(list []keyspace.Message) {
	if len(list) > 0 { // every read calls publish, mostly without messages; publishNonEmpty would move list to the heap
		h.publishNonEmpty(list)
	}
}

func (h *hub) publishNonEmpty(list []keyspace.Message) {
	h.mu.RLock()
	defer h.mu.RUnlock()
	list = slices.DeleteFunc(list, func(m keyspace.Message) bool {
		if m.Sharded {
			return h.counts[byShard][string(m.Channel)] == 0
		}
		return h.counts[byChannel][string(m.Channel)] == 0 && len(h.counts[byPattern]) == 0
	})
	if len(list) == 0 {
		return
	}
	for l := range h.loops {
		l.post(func() { l.deliverMessages(list) })
	}
}

// disconnectAll closes the connections of all subscribers of the node. It is called when a snapshot
// has replaced log entries: the node never sees the messages in those entries, and the protocol has
// no other way to notify subscribers of the loss. A client that keeps data up to date through
// messages reads the data again when it reconnects.
func (h *hub) disconnectAll() {
	h.mu.RLock()
	defer h.mu.RUnlock()
	for l := range h.loops {
		l.post(l.closeSubscribers)
	}
}

// count returns how many sessions subscribe to a name.
func (h *hub) count(kind subKind, name []byte) int64 {
	h.mu.RLock()
	defer h.mu.RUnlock()
	return int64(h.counts[kind][string(name)])
}

// len returns how many names have subscribers.
func (h *hub) len(kind subKind) int {
	h.mu.RLock()
	defer h.mu.RUnlock()
	return len(h.counts[kind])
}

// names returns the names that have subscribers and match the pattern, sorted.
func (h *hub) names(kind subKind, pattern []byte) []string {
	h.mu.RLock()
	defer h.mu.RUnlock()
	var list []string
	for name := range h.counts[kind] {
		if glob.MatchBounded(pattern, []byte(name)) {
			list = append(list, name)
		}
	}
	slices.Sort(list)
	return list
}

// subscribers holds the subscribers among a loop's sessions. Only the loop's goroutine uses it.
type subscribers struct {
	groups  [subKinds]map[string]*subscriberGroup
	created int // number of groups made so far
}

// subscriberGroup is the set of sessions that subscribe to one name.
type subscriberGroup struct {
	name     string
	order    int // number of the group; a message goes to matching patterns in this order
	sessions map[*Session]struct{}
}

func (e *subscribers) add(s *Session, kind subKind, name string) {
	if e.groups[kind] == nil {
		e.groups[kind] = map[string]*subscriberGroup{}
	}
	g := e.groups[kind][name]
	if g == nil {
		e.created++
		g = &subscriberGroup{name: name, order: e.created, sessions: map[*Session]struct{}{}}
		e.groups[kind][name] = g
	}
	g.sessions[s] = struct{}{}
}

func (e *subscribers) remove(s *Session, kind subKind, name string) {
	g := e.groups[kind][name]
	if delete(g.sessions, s); len(g.sessions) == 0 {
		delete(e.groups[kind], name)
	}
}

// matching returns the groups whose pattern matches the channel, the oldest first.
func (e *subscribers) matching(channel []byte) []*subscriberGroup {
	var found []*subscriberGroup
	for pattern, g := range e.groups[byPattern] {
		if glob.MatchBounded([]byte(pattern), channel) {
			found = append(found, g)
		}
	}
	slices.SortFunc(found, func(a, b *subscriberGroup) int { return cmp.Compare(a.order, b.order) })
	return found
}

func (l *loop) closeSubscribers() {
	var all []*Session
	for _, s := range l.sessions {
		if s.isSubscriber() {
			all = append(all, s)
		}
	}
	for _, s := range all {
		s.close()
	}
}

// messageBytesMax is the number of bytes after which a loop sends the messages that it has encoded
// for its subscribers, before it encodes more. Without this limit, a batch with many messages for
// thousands of subscribers would exhaust the memory.
const messageBytesMax = 1 << 20

// deliverMessages sends messages to this loop's subscribers.
func (l *loop) deliverMessages(list []keyspace.Message) {
	for i := range list {
		if l.messageBytes > messageBytesMax {
			l.flush()
			l.messageBytes = 0
		}
		m := &list[i]
		channel, payload := resp.Bulk(m.Channel), resp.Bulk(m.Payload)
		if m.Sharded {
			l.subscribers.groups[byShard][string(m.Channel)].send(resp.Push(resp.BulkString("smessage"), channel, payload))
			continue
		}
		l.subscribers.groups[byChannel][string(m.Channel)].send(resp.Push(resp.BulkString("message"), channel, payload))
		for _, g := range l.subscribers.matching(m.Channel) {
			g.send(resp.Push(resp.BulkString("pmessage"), resp.BulkString(g.name), channel, payload))
		}
	}
}

// send sends a message to every session of the group. It encodes the message once for each
// protocol. g may be nil: then there are no subscribers.
func (g *subscriberGroup) send(message resp.Value) {
	if g == nil {
		return
	}
	var encoded [resp.RESP3 + 1][]byte
	for s := range g.sessions {
		if encoded[s.proto] == nil {
			encoded[s.proto] = message.Append(nil, s.proto)
		}
		s.sendMessage(encoded[s.proto])
	}
}

// sendMessage sends one message, or a line of MONITOR. A session with too many unread bytes is
// closed, which removes it from every group.
func (s *Session) sendMessage(message []byte) {
	s.loop.messageBytes += len(message)
	if s.subs.deferMessages {
		s.subs.deferred = append(s.subs.deferred, message...)
	} else {
		s.out = append(s.outBuffer(), message...)
		s.loop.markDirty(s)
	}
	if len(s.out)+len(s.subs.deferred) >= outputCheckBytes {
		s.checkOutput()
	}
}
