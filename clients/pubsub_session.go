package clients

import (
	"cmp"
	"maps"
	"slices"

	"github.com/redoubt-db/redoubt/resp"
)

// subscriptions are the channels and patterns to which one session is subscribed. Each name has a
// number, which grows with each new subscription.
type subscriptions struct {
	names   [subKinds]map[string]int
	lastSeq int // number of the newest subscription
	bytes   int // memory of the subscriptions in the session, the loop and the hub

	// messages wait for the end of a transaction's reply, since the transaction subscribes or its
	// reply is sent in pieces
	deferMessages bool
	deferred      []byte // the messages that wait
}

// subscribe subscribes the session to a name, unless it is already subscribed. It returns the count
// for the reply, as in Redis: the number of shard channels, or the number of channels and patterns
// together.
func (s *Session) subscribe(kind subKind, name string) int {
	if s.subs.names[kind] == nil {
		s.subs.names[kind] = map[string]int{}
	}
	if _, already := s.subs.names[kind][name]; !already {
		s.subs.lastSeq++
		s.subs.bytes += subscriptionBytes + len(name)
		s.subs.names[kind][name] = s.subs.lastSeq
		s.subs.deferMessages = s.subs.deferMessages || s.exec != nil // a RESP2 client would mistake an earlier message for EXEC's reply
		s.loop.subscribers.add(s, kind, name)
		s.svc.hub.add(s.loop, kind, name)
		s.updateSubscriptionInfo(kind)
	}
	return s.subscriptionCount(kind)
}

// unsubscribe ends a subscription, if it exists. It returns the count for the reply, as subscribe
// does.
func (s *Session) unsubscribe(kind subKind, name string) int {
	if _, subscribed := s.subs.names[kind][name]; subscribed {
		delete(s.subs.names[kind], name)
		s.subs.bytes -= subscriptionBytes + len(name)
		s.loop.subscribers.remove(s, kind, name)
		s.svc.hub.remove(s.loop, kind, name)
		s.updateSubscriptionInfo(kind)
	}
	return s.subscriptionCount(kind)
}

// updateSubscriptionInfo updates the session's number of subscriptions and its flag in s.info,
// which other goroutines read.
func (s *Session) updateSubscriptionInfo(kind subKind) {
	s.info.subs[kind].Store(int32(len(s.subs.names[kind])))
	s.setFlag(flagPubSub, s.isSubscriber())
}

func (s *Session) subscriptionCount(kind subKind) int {
	if kind == byShard {
		return len(s.subs.names[byShard])
	}
	return len(s.subs.names[byChannel]) + len(s.subs.names[byPattern])
}

// isSubscriber reports whether the session is subscribed to anything.
func (s *Session) isSubscriber() bool {
	return s.subscriptionCount(byShard)+s.subscriptionCount(byChannel) > 0
}

// subscriptionsOf returns the names of the session's subscriptions of one kind, the oldest first.
func (s *Session) subscriptionsOf(kind subKind) []string {
	names := s.subs.names[kind]
	return slices.SortedFunc(maps.Keys(names), func(a, b string) int { return cmp.Compare(names[a], names[b]) })
}

// unsubscribeAll ends all subscriptions, for RESET and at the end of the connection.
func (s *Session) unsubscribeAll() {
	for kind := range subKinds {
		for name := range s.subs.names[kind] {
			s.unsubscribe(kind, name)
		}
		s.subs.names[kind] = nil
	}
}

// sendDeferredMessages sends the messages that waited for the end of a transaction's reply. If the
// next reply is in pieces too, new messages wait for its end.
func (s *Session) sendDeferredMessages() {
	deferred := s.subs.deferred
	s.subs.deferMessages, s.subs.deferred = false, nil
	if len(deferred) > 0 {
		s.sendMessage(deferred)
	}
	s.subs.deferMessages = s.output.pieceBytes > 0
}

// allowedWhileSubscribed reports whether the session's subscriptions allow a command. In RESP2 a
// subscriber may send only a few commands, because it cannot tell their replies from messages.
func (s *Session) allowedWhileSubscribed(e *entry) bool {
	if s.proto != resp.RESP2 || !s.isSubscriber() {
		return true
	}
	switch e.name {
	case "ping", "subscribe", "ssubscribe", "unsubscribe", "sunsubscribe", "psubscribe", "punsubscribe", "quit", "reset":
		return true
	}
	return false
}

// confirm sends the confirmations of a command that subscribes or unsubscribes: one push for each
// name. CLIENT REPLY does not suppress them. In a transaction they replace the command's reply, as
// in Redis.
func (s *Session) confirm(pushes []byte) resp.Value {
	if s.exec != nil {
		return resp.Raw(pushes)
	}
	if s.replyMode == replySkip {
		s.replyMode = replyOn
	}
	s.push(resp.Raw(pushes))
	return resp.None
}
