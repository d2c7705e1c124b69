package clients

import (
	"cmp"
	"maps"
	"slices"

	"github.com/redoubt-db/redoubt/keyspace/subscribers"
	"github.com/redoubt-db/redoubt/resp"
)

// subscriptions are the channels and patterns to which one session is subscribed. Each name has a
// number, which grows with each new subscription.
type subscriptions struct {
	seqByName   [subKinds]map[string]int
	lastSeq     int           // number of the newest subscription
	memoryBytes int           // memory of the subscriptions in the session, the loop and the hub
	peakLens    [subKinds]int // see subscribers.Shrink

	// messages wait for the end of a transaction's reply, since the transaction subscribes or its
	// reply is sent in pieces
	deferMessages    bool
	deferredMessages []byte // the messages that wait
	firstReportBytes int    // with two pending reports: how many bytes of deferredMessages wait for the first
}

// subscribe subscribes the session to a name, unless it is already subscribed. It returns the count
// for the reply, as in Redis: the number of shard channels, or the number of channels and patterns
// together.
func (s *Session) subscribe(kind subscriptionKind, name string) int {
	if s.subscriptions.seqByName[kind] == nil {
		s.subscriptions.seqByName[kind] = map[string]int{}
	}
	if _, already := s.subscriptions.seqByName[kind][name]; !already {
		s.subscriptions.lastSeq++
		s.subscriptions.memoryBytes += subscriptionBytes + len(name)
		s.subscriptions.seqByName[kind][name] = s.subscriptions.lastSeq
		// a RESP2 client would mistake an earlier message for EXEC's reply
		s.subscriptions.deferMessages = s.subscriptions.deferMessages || s.transaction.running != nil
		s.loop.subscribers.add(s, kind, name)
		s.svc.pubSub.add(s.loop, kind, name)
		s.updateSubscriptionInfo(kind)
	}
	return s.subscriptionCount(kind)
}

// unsubscribe ends a subscription, if it exists. It returns the count for the reply, as subscribe
// does.
func (s *Session) unsubscribe(kind subscriptionKind, name string) int {
	if _, subscribed := s.subscriptions.seqByName[kind][name]; subscribed {
		delete(s.subscriptions.seqByName[kind], name)
		subscribers.Shrink(&s.subscriptions.seqByName[kind], &s.subscriptions.peakLens[kind])
		s.subscriptions.memoryBytes -= subscriptionBytes + len(name)
		s.loop.subscribers.remove(s, kind, name)
		s.svc.pubSub.remove(s.loop, kind, name)
		s.updateSubscriptionInfo(kind)
	}
	return s.subscriptionCount(kind)
}

// updateSubscriptionInfo updates the session's number of subscriptions and its flag in s.info,
// which other goroutines read.
func (s *Session) updateSubscriptionInfo(kind subscriptionKind) {
	s.info.subscriptionCounts[kind].Store(int32(len(s.subscriptions.seqByName[kind])))
	s.setFlag(flagPubSub, s.isSubscriber())
}

func (s *Session) subscriptionCount(kind subscriptionKind) int {
	if kind == byShard {
		return len(s.subscriptions.seqByName[byShard])
	}
	return len(s.subscriptions.seqByName[byChannel]) + len(s.subscriptions.seqByName[byPattern])
}

// isSubscriber reports whether the session is subscribed to anything.
func (s *Session) isSubscriber() bool {
	return s.subscriptionCount(byShard)+s.subscriptionCount(byChannel) > 0
}

// subscriptionsOf returns the names of the session's subscriptions of one kind, the oldest first.
func (s *Session) subscriptionsOf(kind subscriptionKind) []string {
	names := s.subscriptions.seqByName[kind]
	return slices.SortedFunc(maps.Keys(names), func(a, b string) int { return cmp.Compare(names[a], names[b]) })
}

// unsubscribeAll ends all subscriptions, for RESET and at the end of the connection.
func (s *Session) unsubscribeAll() {
	for kind := range subKinds {
		for name := range s.subscriptions.seqByName[kind] {
			s.unsubscribe(kind, name)
		}
		s.subscriptions.seqByName[kind] = nil
	}
}

// sendDeferredMessages sends the messages that waited for the end of a transaction's reply. If the
// next reply is in pieces too, new messages wait for its end.
func (s *Session) sendDeferredMessages() {
	deferred := s.subscriptions.deferredMessages
	s.subscriptions.deferMessages, s.subscriptions.deferredMessages = false, nil
	if len(deferred) > 0 {
		s.sendMessage(deferred)
	}
	s.subscriptions.deferMessages = s.output.waitingPieceBytes > 0
}

// allowedWhileSubscribed reports whether the session's subscriptions allow a command. In RESP2 a
// subscriber may send only a few commands, because it cannot tell their replies from messages.
func (s *Session) allowedWhileSubscribed(e *commandEntry) bool {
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
	if s.transaction.running != nil {
		return resp.Raw(pushes)
	}
	if s.replyMode == replySkip {
		s.replyMode = replyOn
	}
	if s.pending.reports > 0 {
		s.sendMessage(pushes)
	} else {
		s.push(resp.Raw(pushes))
	}
	return resp.None
}
