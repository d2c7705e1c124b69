package clients

import (
	"cmp"
	"maps"
	"slices"

	"github.com/redoubt-db/redoubt/clients/internal/registry"
	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/keyspace/subscribers"
	"github.com/redoubt-db/redoubt/resp"
)

// subscriptions are the channels and patterns to which one session is subscribed. Each name has a
// number, which grows with each new subscription.
type subscriptions struct {
	seqByName   [subKinds]map[string]int
	lastSeq     int           // number of the newest subscription
	eventTopics int           // how many of them may get keyspace events
	memoryBytes int           // memory of the subscriptions in the session, the loop and the hub
	peakLens    [subKinds]int // see subscribers.Shrink

	// messages wait for the end of a transaction's reply, since the transaction subscribes or its
	// reply is sent in pieces
	deferMessages    bool
	deferredMessages []byte // the messages that wait

	changedTopics    []subscribers.Topic // of the current command: see changeSubscriptions
	lastChange       *subscriptionChange // the newest that waits for its report
	unconfirmedBytes int                 // output of all changes that wait
}

func (sub *subscriptions) waitingBytes() int { return len(sub.deferredMessages) + sub.unconfirmedBytes }

// subscribe subscribes the session to a name, unless it is already subscribed. It returns the count
// for the reply, as in Redis: the number of shard channels, or the number of channels and patterns
// together. changeSubscriptions must follow.
func (s *Session) subscribe(kind subscriptionKind, name string) int {
	if s.subscriptions.seqByName[kind] == nil {
		s.subscriptions.seqByName[kind] = map[string]int{}
	}
	if _, already := s.subscriptions.seqByName[kind][name]; !already {
		s.subscriptions.lastSeq++
		s.subscriptions.memoryBytes += subscriptionBytes + len(name)
		if mayGetEvents(kind, name) {
			s.subscriptions.eventTopics++
		}
		s.subscriptions.seqByName[kind][name] = s.subscriptions.lastSeq
		s.subscriptions.changedTopics = append(s.subscriptions.changedTopics, subscribers.Topic{Kind: kind, Name: name})
		s.updateSubscriptionInfo(kind)
	}
	return s.subscriptionCount(kind)
}

// unsubscribe ends a subscription, if it exists. It returns the count for the reply, as subscribe
// does. changeSubscriptions must follow.
func (s *Session) unsubscribe(kind subscriptionKind, name string) int {
	if _, subscribed := s.subscriptions.seqByName[kind][name]; subscribed {
		delete(s.subscriptions.seqByName[kind], name)
		subscribers.Shrink(&s.subscriptions.seqByName[kind], &s.subscriptions.peakLens[kind])
		s.subscriptions.memoryBytes -= subscriptionBytes + len(name)
		if mayGetEvents(kind, name) {
			s.subscriptions.eventTopics--
		}
		s.subscriptions.changedTopics = append(s.subscriptions.changedTopics, subscribers.Topic{Kind: kind, Name: name})
		s.updateSubscriptionInfo(kind)
	}
	return s.subscriptionCount(kind)
}

// updateSubscriptionInfo updates the session's number of subscriptions and its flag in s.info,
// which other goroutines read.
func (s *Session) updateSubscriptionInfo(kind subscriptionKind) {
	s.info.SubscriptionCounts[kind].Store(int32(len(s.subscriptions.seqByName[kind])))
	s.setFlag(registry.PubSub, s.isSubscriber())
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

// unsubscribeAll ends all subscriptions, for RESET and at the end of the connection. then is as for
// changeSubscriptions.
func (s *Session) unsubscribeAll(then func()) {
	for kind := range subKinds {
		for name := range s.subscriptions.seqByName[kind] {
			s.unsubscribe(kind, name)
		}
		s.subscriptions.seqByName[kind] = nil
	}
	changeSubscriptions(s, leaves, then)
}

// The directions of a change of subscriptions, and what it adds to the counts.
const (
	joins  int32 = 1
	leaves int32 = -1
)

// changeSubscriptions puts the preceding calls of subscribe, or of unsubscribe, into effect. That
// happens at once, unless the group counts subscribers: see scope_pubsub.go. If then is not nil,
// the change waits for a report in any case, and then is called after it.
func changeSubscriptions(s *Session, direction int32, then func()) {
	isReported, topics := then != nil || needsReport(s), s.subscriptions.changedTopics
	s.subscriptions.changedTopics = nil
	if direction == joins {
		s.svc.pubSub.addReceivers(s.loop, topics, joins)
	}
	if isReported {
		s.svc.groupScope.submit(&subscriptionChange{session: s, direction: direction, then: then}, topics)
		return
	}
	s.svc.pubSub.addCounted(topics, direction)
	changeDelivery(s, direction, topics)
}

// changeDelivery begins or ends the delivery of the messages of topics.
func changeDelivery(s *Session, direction int32, topics []subscribers.Topic) {
	for _, topic := range topics {
		if direction == leaves {
			s.loop.subscribers.remove(s, topic.Kind, topic.Name)
			continue
		}
		s.loop.subscribers.add(s, topic.Kind, topic.Name)
		// a RESP2 client would mistake an earlier message for EXEC's reply
		s.subscriptions.deferMessages = s.subscriptions.deferMessages || s.transaction.running != nil
	}
	if direction == leaves {
		s.svc.pubSub.addReceivers(s.loop, topics, leaves)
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
	return s.proto != resp.RESP2 || !s.isSubscriber() || e.Flags&command.AllowSubscribed != 0
}

// confirm sends the confirmations of a command that subscribes or unsubscribes: one push for each
// name. CLIENT REPLY does not suppress them. In a transaction they replace the command's reply, as
// in Redis.
func (s *Session) confirm(direction int32, pushes []byte) resp.Value {
	if s.transaction.running != nil {
		if needsReport(s) {
			s.suspend()
			changeSubscriptions(s, direction, func() { s.finish(resp.Raw(pushes)) })
			return resp.None
		}
		changeSubscriptions(s, direction, nil)
		return resp.Raw(pushes)
	}
	if s.replyMode == replySkip {
		s.replyMode = replyOn
	}
	if changeSubscriptions(s, direction, nil); s.pending.reports > 0 {
		sendAfterConfirmations(s, pushes)
	} else {
		s.push(resp.Raw(pushes))
	}
	return resp.None
}
