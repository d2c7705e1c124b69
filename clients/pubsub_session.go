package clients

import (
	"cmp"
	"maps"
	"slices"

	"github.com/redoubt-db/redoubt/resp"
)

// subscriptions are the channels and patterns to which one session is subscribed. Each name has a number, which grows with each new subscription.
type subscriptions struct {
	names [hearings]map[string]int
	made  int // number of the newest subscription
	bytes int // memory of the subscriptions in the session, the loop and the hub

	behind bool   // messages wait for the end of a transaction's reply, since the transaction subscribes or its reply is sent in pieces
	heard  []byte // the messages that wait
}

// subscribe subscribes the session to a name, unless it is already subscribed. It returns the count for the reply, as in
// Redis: the number of shard channels, or the number of channels and patterns together.
func (s *Session) subscribe(kind hearing, name string) int {
	if s.subs.names[kind] == nil {
		s.subs.names[kind] = map[string]int{}
	}
	if _, already := s.subs.names[kind][name]; !already {
		s.subs.made++
		s.subs.bytes += subscriptionBytes + len(name)
		s.subs.names[kind][name] = s.subs.made
		s.subs.behind = s.subs.behind || s.exec != nil // a RESP2 client would take a message that comes first for EXEC's reply
		s.loop.ears.add(s, kind, name)
		s.svc.hub.add(s.loop, kind, name)
		s.subscribed(kind)
	}
	return s.subscribedTo(kind)
}

// unsubscribe ends a subscription, if it exists. It returns the count for the reply, as subscribe does.
func (s *Session) unsubscribe(kind hearing, name string) int {
	if _, does := s.subs.names[kind][name]; does {
		delete(s.subs.names[kind], name)
		s.subs.bytes -= subscriptionBytes + len(name)
		s.loop.ears.remove(s, kind, name)
		s.svc.hub.remove(s.loop, kind, name)
		s.subscribed(kind)
	}
	return s.subscribedTo(kind)
}

// subscribed updates the session's number of subscriptions and its flag in s.info, which other goroutines read.
func (s *Session) subscribed(kind hearing) {
	s.info.subs[kind].Store(int32(len(s.subs.names[kind])))
	s.setFlag(flagPubSub, s.listens())
}

func (s *Session) subscribedTo(kind hearing) int {
	if kind == byShard {
		return len(s.subs.names[byShard])
	}
	return len(s.subs.names[byChannel]) + len(s.subs.names[byPattern])
}

// listens reports whether the session is subscribed to anything.
func (s *Session) listens() bool {
	return s.subscribedTo(byShard)+s.subscribedTo(byChannel) > 0
}

// subscriptionsOf returns the names of the session's subscriptions of one kind, the oldest first.
func (s *Session) subscriptionsOf(kind hearing) []string {
	names := s.subs.names[kind]
	return slices.SortedFunc(maps.Keys(names), func(a, b string) int { return cmp.Compare(names[a], names[b]) })
}

// unsubscribeAll ends all subscriptions, for RESET and at the end of the connection.
func (s *Session) unsubscribeAll() {
	for kind := range hearings {
		for name := range s.subs.names[kind] {
			s.unsubscribe(kind, name)
		}
		s.subs.names[kind] = nil
	}
}

// hearBehind sends the messages that waited for the end of a transaction's reply. If the next reply is in pieces too, new messages wait for its end.
func (s *Session) hearBehind() {
	heard := s.subs.heard
	s.subs.behind, s.subs.heard = false, nil
	if len(heard) > 0 {
		s.tell(heard)
	}
	s.subs.behind = s.unsent.pieces > 0
}

// mayRun reports whether the session's subscriptions allow a command. In RESP2 a subscriber may send only a few commands, because it
// cannot tell their replies from messages.
func (s *Session) mayRun(e *entry) bool {
	if s.proto != resp.RESP2 || !s.listens() {
		return true
	}
	switch e.name {
	case "ping", "subscribe", "ssubscribe", "unsubscribe", "sunsubscribe", "psubscribe", "punsubscribe", "quit", "reset":
		return true
	}
	return false
}

// confirm sends the confirmations of a command that subscribes or unsubscribes: one push for each name. CLIENT REPLY does
// not suppress them. In a transaction they take the place of the command's reply, as in Redis.
func (s *Session) confirm(pushes []byte) resp.Value {
	if s.exec != nil {
		return resp.Raw(pushes)
	}
	if s.mode == replySkip {
		s.mode = replyOn
	}
	s.push(resp.Raw(pushes))
	return resp.None
}
