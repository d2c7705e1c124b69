package clients

import (
	"strings"

	"github.com/redoubt-db/redoubt/clients/internal/registry"
	"github.com/redoubt-db/redoubt/internal/glob"
	"github.com/redoubt-db/redoubt/keyspace"
)

// This file finds the sessions to which a follower's unapplied entries send nothing, so that their
// replies need not wait for those entries: see push_order.go.

// comparedPatternsMax is how many patterns of a session are compared with the unapplied messages.
// A session with more waits for every message.
const comparedPatternsMax = 16

// preview notes whom an unapplied entry may send a message or an invalidation: see
// replica.Previewer.
func (svc *Service) preview(index uint64, entry []byte) {
	caches, messages := &svc.pubSub.clientCaches, &svc.pubSub.unappliedMessages
	// What no client needs now is not examined, and so concerns all clients that come later.
	hasCaches, hasSubscribers, known := caches.Any(), svc.pubSub.hasSubscribers(), false
	if hasCaches || hasSubscribers {
		touch := func(key []byte) {
			if hasCaches {
				caches.ExpectWrite(index, key)
			}
		}
		touchPrefix := func(uint32, []byte) { caches.ExpectAnyWrite(index) }
		_, known = svc.machine.FootprintWithChannels(entry, touch, touchPrefix, func(channel []byte) {
			if channel == nil {
				messages.AddAny(index)
			} else if hasSubscribers {
				messages.Add(index, channel)
			}
		})
	}
	if !hasCaches || !known {
		caches.ExpectAnyWrite(index)
	}
	if !hasSubscribers || !known {
		messages.AddAny(index)
	}
}

// hasAllPushes reports whether the session has every message and invalidation of the entries that
// reads may pass. The caller has just found that they may pass all unapplied entries, and holds the
// store's read lock.
func hasAllPushes(s *Session) bool {
	if !getsPushes(s) {
		return true
	}
	hub, sub, applied := &s.svc.pubSub, &s.subscriptions, s.svc.replica.Applied()
	switch {
	case s.loop.postedPushes.Load() > 0, // after Applied, since apply posts them first
		s.info.Flags.Load()&registry.Receiver != 0,
		s.clientCache != nil && hub.clientCaches.ExpectedIndex(s.clientCache.ClientCache) > applied:
		return false
	case !s.isSubscriber():
		return true
	case sub.eventTopics > 0 && keyspace.RaisesEvents(s.svc.machine.Space()), sub.seqByName[byChannel][invalidationChannel] != 0:
		return false
	}
	return !hub.unappliedMessages.MayReach(applied, sub.mayMatch)
}

// isCaughtUp reports whether a follower's lease shows that the session has the pushes of all
// acknowledged writes.
func isCaughtUp(s *Session) bool {
	if _, current := s.loop.reads.IsCurrentFor(s.db, nil); !current {
		return false
	}
	defer s.svc.machine.RUnlock()
	return s.svc.machine.RLock() && hasAllPushes(s)
}

func (sub *subscriptions) mayMatch(channel string) bool {
	patterns := sub.seqByName[byPattern]
	if sub.seqByName[byChannel][channel] != 0 || sub.seqByName[byShard][channel] != 0 || len(patterns) > comparedPatternsMax {
		return true
	}
	for pattern := range patterns {
		if glob.MatchBounded([]byte(pattern), []byte(channel)) {
			return true
		}
	}
	return false
}

// mayGetEvents reports whether a subscription may match the channel of a keyspace event.
func mayGetEvents(kind subscriptionKind, name string) bool {
	const prefix = "__key"
	wildcard := strings.IndexAny(name, `*?[\`)
	return strings.HasPrefix(name, prefix) || kind == byPattern && wildcard >= 0 && strings.HasPrefix(prefix, name[:wildcard])
}
