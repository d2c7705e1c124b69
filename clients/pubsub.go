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

// A message enters the log among the writes of its connection. On each node apply gives the messages of committed requests to the hub, in the order
// of the log. The hub posts them to the loops that have subscribers, so apply never waits for a client. Each loop then finds its own sessions:
//
//	PUBLISH -> entry -> apply -> hub.tell -> loop.hear -> Session.out of every subscriber
//
// A subscriber that does not read is closed by client-output-buffer-limit, as in Redis.

// hearing is one of the three ways to subscribe. Each has its own set of names.
type hearing uint8

const (
	byChannel hearing = iota // SUBSCRIBE
	byPattern                // PSUBSCRIBE
	byShard                  // SSUBSCRIBE
	hearings
)

// hub knows the subscriptions of all sessions on this node. Sessions update it on their loops, and apply reads it.
type hub struct {
	caches caches       // client-side caches, for CLIENT TRACKING
	total  atomic.Int64 // number of subscriptions of all sessions

	mu     sync.RWMutex             // innermost but for loop.mu, which post locks
	counts [hearings]map[string]int // number of sessions that subscribe to each name
	loops  map[*loop]int            // number of subscriptions of each loop's sessions; loops without any are not in it
}

func (h *hub) add(l *loop, kind hearing, name string) {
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

func (h *hub) remove(l *loop, kind hearing, name string) {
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

// listening reports whether any session of this node has a subscription.
func (h *hub) listening() bool { return h.total.Load() > 0 }

// audience returns how many subscriptions of this node match a message to the channel.
func (h *hub) audience(channel []byte, sharded bool) int64 {
	if !h.listening() {
		return 0
	}
	h.mu.RLock()
	defer h.mu.RUnlock()
	if sharded {
		return int64(h.counts[byShard][string(channel)])
	}
	n := h.counts[byChannel][string(channel)]
	for pattern, sessions := range h.counts[byPattern] {
		if glob.MatchBriefly([]byte(pattern), channel) {
			n += sessions
		}
	}
	return int64(n)
}

// tell posts messages to the loops that have subscribers, if any subscription may match. It does not block. The list belongs to the hub from then on.
func (h *hub) tell(list []keyspace.Message) {
	if len(list) > 0 { // each read calls tell, mostly without messages; tellSome would move list to the heap
		h.tellSome(list)
	}
}

func (h *hub) tellSome(list []keyspace.Message) {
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
		l.post(func() { l.hear(list) })
	}
}

// hangUp closes the connections of all subscribers of the node. It is called when a snapshot has replaced entries of the log: the node never sees the
// messages in those entries, and the protocol has no other way to tell subscribers of the loss. A client that keeps data up to date by messages reads
// the data anew when it connects again.
func (h *hub) hangUp() {
	h.mu.RLock()
	defer h.mu.RUnlock()
	for l := range h.loops {
		l.post(l.closeSubscribers)
	}
}

// count returns how many sessions subscribe to a name.
func (h *hub) count(kind hearing, name []byte) int64 {
	h.mu.RLock()
	defer h.mu.RUnlock()
	return int64(h.counts[kind][string(name)])
}

// len returns how many names have subscribers.
func (h *hub) len(kind hearing) int {
	h.mu.RLock()
	defer h.mu.RUnlock()
	return len(h.counts[kind])
}

// names returns the names that have subscribers and match the pattern, sorted.
func (h *hub) names(kind hearing, pattern []byte) []string {
	h.mu.RLock()
	defer h.mu.RUnlock()
	var list []string
	for name := range h.counts[kind] {
		if glob.MatchBriefly(pattern, []byte(name)) {
			list = append(list, name)
		}
	}
	slices.Sort(list)
	return list
}

// ears holds the subscribers among a loop's sessions. Only the loop's goroutine uses it.
type ears struct {
	groups [hearings]map[string]*group
	made   int // number of groups made so far
}

// group is the set of sessions that subscribe to one name.
type group struct {
	name     string
	order    int // number of the group; a message goes to matching patterns in this order
	sessions map[*Session]struct{}
}

func (e *ears) add(s *Session, kind hearing, name string) {
	if e.groups[kind] == nil {
		e.groups[kind] = map[string]*group{}
	}
	g := e.groups[kind][name]
	if g == nil {
		e.made++
		g = &group{name: name, order: e.made, sessions: map[*Session]struct{}{}}
		e.groups[kind][name] = g
	}
	g.sessions[s] = struct{}{}
}

func (e *ears) remove(s *Session, kind hearing, name string) {
	g := e.groups[kind][name]
	if delete(g.sessions, s); len(g.sessions) == 0 {
		delete(e.groups[kind], name)
	}
}

// matching returns the groups whose pattern matches the channel, the oldest first.
func (e *ears) matching(channel []byte) []*group {
	var found []*group
	for pattern, g := range e.groups[byPattern] {
		if glob.MatchBriefly([]byte(pattern), channel) {
			found = append(found, g)
		}
	}
	slices.SortFunc(found, func(a, b *group) int { return cmp.Compare(a.order, b.order) })
	return found
}

func (l *loop) closeSubscribers() {
	var all []*Session
	for _, s := range l.sessions {
		if s.listens() {
			all = append(all, s)
		}
	}
	for _, s := range all {
		s.close()
	}
}

// messageBytesMax is the number of bytes after which a loop sends the messages that it has made for its subscribers, before it makes more. Without this
// limit, a batch with many messages for thousands of subscribers would fill the memory.
const messageBytesMax = 1 << 20

// hear sends messages to this loop's subscribers.
func (l *loop) hear(list []keyspace.Message) {
	for i := range list {
		if l.messageBytes > messageBytesMax {
			l.flush()
			l.messageBytes = 0
		}
		m := &list[i]
		channel, payload := resp.Bulk(m.Channel), resp.Bulk(m.Payload)
		if m.Sharded {
			l.ears.groups[byShard][string(m.Channel)].tell(resp.Push(resp.BulkString("smessage"), channel, payload))
			continue
		}
		l.ears.groups[byChannel][string(m.Channel)].tell(resp.Push(resp.BulkString("message"), channel, payload))
		for _, g := range l.ears.matching(m.Channel) {
			g.tell(resp.Push(resp.BulkString("pmessage"), resp.BulkString(g.name), channel, payload))
		}
	}
}

// tell sends a message to every session of the group. It encodes the message once for each protocol. g may be nil: then there are no subscribers.
func (g *group) tell(message resp.Value) {
	if g == nil {
		return
	}
	var encoded [resp.RESP3 + 1][]byte
	for s := range g.sessions {
		if encoded[s.proto] == nil {
			encoded[s.proto] = message.Append(nil, s.proto)
		}
		s.tell(encoded[s.proto])
	}
}

// tell sends one message, or a line of MONITOR. A session with too many unread bytes is closed, which removes it from every group.
func (s *Session) tell(message []byte) {
	s.loop.messageBytes += len(message)
	if s.subs.behind {
		s.subs.heard = append(s.subs.heard, message...)
	} else {
		s.out = append(s.room(), message...)
		s.loop.touch(s)
	}
	if len(s.out)+len(s.subs.heard) >= unsentCheck {
		s.checkOutput()
	}
}
