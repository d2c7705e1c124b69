package clients

import (
	"cmp"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/redoubt-db/redoubt/clients/internal/replyqueue"
	"github.com/redoubt-db/redoubt/clients/internal/unapplied"
	"github.com/redoubt-db/redoubt/internal/glob"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/keyspace/subscribers"
	"github.com/redoubt-db/redoubt/resp"
)

// A message enters the log among the writes of its connection. On each node, apply passes the
// messages of committed requests to the hub in log order. The hub posts them to the loops that have
// subscribers, so apply never waits for a client. Each loop then finds its own sessions:
//
//	PUBLISH -> entry -> apply -> hub.publish -> loop.deliverMessages -> each subscriber's Session.replies
//
// A subscriber that does not read is closed by client-output-buffer-limit, as in Redis.

type subscriptionKind = subscribers.Kind

const (
	byChannel = subscribers.Channel
	byPattern = subscribers.Pattern
	byShard   = subscribers.ShardChannel
	subKinds  = subscribers.Kinds
)

// pubSubHub knows the subscriptions of all sessions on this node. Sessions update it on their
// loops, and apply reads it.
type pubSubHub struct {
	clientCaches      clientCaches // client-side caches, for CLIENT TRACKING
	subscriptionCount atomic.Int64 // number of subscriptions of all sessions
	unappliedMessages unapplied.Messages
	onCountChanged    func(subscribers.Topic)

	mu                  sync.RWMutex // innermost except for loop.mu, which post locks
	subscribersByName   [subKinds]map[string]topicCounts
	subscriptionsByLoop map[*loop]int // number of subscriptions of each loop's sessions; loops without any are not in it
	peakLens            [subKinds]int // see subscribers.Shrink
}

// topicCounts are the numbers of sessions that subscribe to a name. They differ while a change of
// subscriptions waits for its report.
type topicCounts struct {
	receivers int32 // may need its messages
	counted   int32 // Invariant: counted <= receivers.
}

// addReceivers changes by delta how many sessions of a loop may need the messages of each topic.
func (h *pubSubHub) addReceivers(l *loop, topics []subscribers.Topic, delta int32) {
	for _, topic := range topics {
		h.mu.Lock()
		if h.subscriptionsByLoop == nil {
			h.subscriptionsByLoop = map[*loop]int{}
		}
		h.update(topic, topicCounts{receivers: delta})
		if h.subscriptionsByLoop[l] += int(delta); h.subscriptionsByLoop[l] == 0 {
			delete(h.subscriptionsByLoop, l)
		}
		h.subscriptionCount.Add(int64(delta))
		h.mu.Unlock()
		if mayGetEvents(topic.Kind, topic.Name) && l.svc.forwardsToShards {
			l.svc.node.Shards.Events.AddSubscriptions(int(delta), h.publish)
		}
	}
}

// addCounted changes by delta how many subscribers of each topic are counted.
func (h *pubSubHub) addCounted(topics []subscribers.Topic, delta int32) {
	for _, topic := range topics {
		h.mu.Lock()
		h.update(topic, topicCounts{counted: delta})
		h.mu.Unlock()
		h.onCountChanged(topic)
	}
}

func (h *pubSubHub) update(topic subscribers.Topic, delta topicCounts) {
	byName := &h.subscribersByName[topic.Kind]
	if *byName == nil {
		*byName = map[string]topicCounts{}
	}
	c := (*byName)[topic.Name]
	if c = (topicCounts{c.receivers + delta.receivers, c.counted + delta.counted}); c != (topicCounts{}) {
		(*byName)[topic.Name] = c
		return
	}
	delete(*byName, topic.Name)
	subscribers.Shrink(byName, &h.peakLens[topic.Kind])
}

// hasSubscribers reports whether any session of this node has a subscription.
func (h *pubSubHub) hasSubscribers() bool { return h.subscriptionCount.Load() > 0 }

// countReceivers returns how many subscriptions of this node match a message to the channel.
func (h *pubSubHub) countReceivers(channel []byte, sharded bool) int64 {
	if !h.hasSubscribers() {
		return 0
	}
	h.mu.RLock()
	defer h.mu.RUnlock()
	if sharded {
		return int64(h.subscribersByName[byShard][string(channel)].counted)
	}
	n := h.subscribersByName[byChannel][string(channel)].counted
	for pattern, sessions := range h.subscribersByName[byPattern] {
		if glob.MatchBounded([]byte(pattern), channel) {
			n += sessions.counted
		}
	}
	return int64(n)
}

// publish posts messages to the loops that have subscribers, if any subscription may match. It does
// not block. The list belongs to the hub from then on.
func (h *pubSubHub) publish(list []keyspace.PubSubMessage) {
	if len(list) > 0 { // every read calls publish, mostly without messages; publishNonEmpty would move list to the heap
		h.publishNonEmpty(list)
	}
}

func (h *pubSubHub) publishNonEmpty(list []keyspace.PubSubMessage) {
	h.mu.RLock()
	defer h.mu.RUnlock()
	list = slices.DeleteFunc(list, func(m keyspace.PubSubMessage) bool {
		if m.Sharded {
			return h.subscribersByName[byShard][string(m.Channel)].receivers == 0
		}
		return h.subscribersByName[byChannel][string(m.Channel)].receivers == 0 && len(h.subscribersByName[byPattern]) == 0
	})
	if len(list) == 0 {
		return
	}
	for l := range h.subscriptionsByLoop {
		l.postPushes(func() { l.deliverMessages(list) })
	}
}

// disconnectAll closes the connections of all subscribers of the node. It is called when they miss
// messages, as when a snapshot has replaced log entries. The protocol has no other way to notify
// subscribers of the loss. A client that keeps data up to date through messages reads the data
// again when it reconnects.
func (h *pubSubHub) disconnectAll() {
	h.mu.RLock()
	defer h.mu.RUnlock()
	for l := range h.subscriptionsByLoop {
		l.post(l.closeSubscribers)
	}
}

// count returns how many sessions subscribe to a name.
func (h *pubSubHub) count(kind subscriptionKind, name []byte) int64 {
	h.mu.RLock()
	defer h.mu.RUnlock()
	return int64(h.subscribersByName[kind][string(name)].counted)
}

// len returns how many names have subscribers.
func (h *pubSubHub) len(kind subscriptionKind) int {
	h.mu.RLock()
	defer h.mu.RUnlock()
	return len(h.subscribersByName[kind])
}

// names returns the names that have subscribers and match the pattern, sorted.
func (h *pubSubHub) names(kind subscriptionKind, pattern []byte) []string {
	h.mu.RLock()
	defer h.mu.RUnlock()
	var list []string
	for name := range h.subscribersByName[kind] {
		if glob.MatchBounded(pattern, []byte(name)) {
			list = append(list, name)
		}
	}
	slices.Sort(list)
	return list
}

// topics returns everything that has counted subscribers, in no order.
func (h *pubSubHub) topics() (list []subscribers.Topic) {
	h.mu.RLock()
	defer h.mu.RUnlock()
	for kind := range subKinds {
		for name, c := range h.subscribersByName[kind] {
			if c.counted > 0 {
				list = append(list, subscribers.Topic{Kind: kind, Name: name})
			}
		}
	}
	return list
}

// loopSubscribers holds the subscribers among a loop's sessions. Only the loop's goroutine uses it.
type loopSubscribers struct {
	groupsByName  [subKinds]map[string]*subscriberGroup
	groupsCreated int           // number of groups made so far
	peakLens      [subKinds]int // see subscribers.Shrink
}

// subscriberGroup is the set of sessions that subscribe to one name.
type subscriberGroup struct {
	channelOrPattern string
	creationSeq      int // number of the group; a message goes to matching patterns in this order
	sessions         map[*Session]struct{}
}

func (l *loopSubscribers) add(s *Session, kind subscriptionKind, name string) {
	if l.groupsByName[kind] == nil {
		l.groupsByName[kind] = map[string]*subscriberGroup{}
	}
	g := l.groupsByName[kind][name]
	if g == nil {
		l.groupsCreated++
		g = &subscriberGroup{channelOrPattern: name, creationSeq: l.groupsCreated, sessions: map[*Session]struct{}{}}
		l.groupsByName[kind][name] = g
	}
	g.sessions[s] = struct{}{}
}

func (l *loopSubscribers) remove(s *Session, kind subscriptionKind, name string) {
	g := l.groupsByName[kind][name]
	if delete(g.sessions, s); len(g.sessions) == 0 {
		delete(l.groupsByName[kind], name)
		subscribers.Shrink(&l.groupsByName[kind], &l.peakLens[kind])
	}
}

// matching returns the groups whose pattern matches the channel, the oldest first.
func (l *loopSubscribers) matching(channel []byte) []*subscriberGroup {
	var found []*subscriberGroup
	for pattern, g := range l.groupsByName[byPattern] {
		if glob.MatchBounded([]byte(pattern), channel) {
			found = append(found, g)
		}
	}
	slices.SortFunc(found, func(a, b *subscriberGroup) int { return cmp.Compare(a.creationSeq, b.creationSeq) })
	return found
}

func (l *loop) closeSubscribers() {
	var all []*Session
	for _, s := range l.sessionsByID {
		if s.isSubscriber() || s.pending.reports > 0 {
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
func (l *loop) deliverMessages(list []keyspace.PubSubMessage) {
	for i := range list {
		if l.unflushedPubSubBytes > messageBytesMax {
			l.flush()
			l.unflushedPubSubBytes = 0
		}
		m := &list[i]
		channel, payload := resp.Bulk(m.Channel), resp.Bulk(m.Payload)
		if m.Sharded {
			l.subscribers.groupsByName[byShard][string(m.Channel)].send(resp.Push(resp.BulkString("smessage"), channel, payload))
			continue
		}
		l.subscribers.groupsByName[byChannel][string(m.Channel)].send(resp.Push(resp.BulkString("message"), channel, payload))
		for _, g := range l.subscribers.matching(m.Channel) {
			g.send(resp.Push(resp.BulkString("pmessage"), resp.BulkString(g.channelOrPattern), channel, payload))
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
		if s.closed { // it leaves the group with the next report
			continue
		}
		if encoded[s.proto] == nil {
			encoded[s.proto] = message.Append(nil, s.proto)
		}
		s.sendMessage(encoded[s.proto])
	}
}

// sendMessage sends one message, or a line of MONITOR. A session with too many unread bytes is
// closed, which removes it from every group. Nobody may change the message afterwards.
func (s *Session) sendMessage(message []byte) {
	s.loop.unflushedPubSubBytes += len(message)
	if s.subscriptions.deferMessages {
		s.subscriptions.deferredMessages = append(s.subscriptions.deferredMessages, message...)
	} else {
		if last := len(message) - 1; last >= readFlushBytes { // too long for a copy for each subscriber
			s.replies.AddPieces([][]byte{message[:last]})
			message = message[last:]
		}
		s.replies.AddEncoded(message)
		s.loop.markDirty(s)
	}
	if s.loop.unflushedPubSubBytes > messageBytesMax && len(message) > replyqueue.KeepMax {
		s.loop.sendNow(s)
	}
	if s.replies.BufferedBytes()+s.replies.LongBytes()+s.subscriptions.waitingBytes() >= outputCheckBytes {
		s.checkOutput()
	}
}
