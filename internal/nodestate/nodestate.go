// Package nodestate records why a node does not serve its clients. Each part of the node sets and
// clears its own cause, and the client ports and /readyz read them all. It starts no goroutines.
package nodestate

import (
	"cmp"
	"sync"
	"sync/atomic"
)

// Cause is a kind of reason not to serve. Several can hold at once.
type Cause int

const (
	// Starting holds until server.Open returns. Only commands with the flag Loading run.
	Starting Cause = iota + 1
	// These three say what a starting node is doing. A running node restarts for OlderMember.
	AwaitingGroup // its files are closed, and it asks other nodes what to do with them
	OpeningStore  // it reads its files
	OlderMember   // a member runs a release from which there is no rolling upgrade

	// With one of these three a member is out of service, since its replies could be wrong. It
	// takes part in Raft and answers operators, but serves no data.
	Split     // another group counts this node as its member
	Outvoted  // a quorum has other data
	StaleKeys // keys may have values from before a lost write

	// ClaimedByCluster refuses commands on keys: a cluster expects a shard at this address.
	ClaimedByCluster
)

// reasons has the text for each cause that holds, and "" for the others.
type reasons [ClaimedByCluster + 1]string

// State is the causes that hold. The zero value serves. Any goroutine may use it, and readers take
// no lock.
type State struct {
	mu      sync.Mutex              // innermost; serializes Set
	current atomic.Pointer[reasons] // nil if no cause holds; the array never changes
}

// Set gives the reason for a cause, or "" if the cause has ended. It reports whether the cause has
// begun or ended.
func (s *State) Set(c Cause, reason string) (hasChanged bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	var next reasons
	if current := s.current.Load(); current != nil {
		next = *current
	}
	hasChanged = (next[c] == "") != (reason == "")
	next[c] = reason
	if next == (reasons{}) {
		s.current.Store(nil)
	} else {
		s.current.Store(&next)
	}
	return hasChanged
}

// Reason returns "" unless the cause holds.
func (s *State) Reason(c Cause) string {
	if current := s.current.Load(); current != nil {
		return current[c]
	}
	return ""
}

// Has reports whether a cause holds.
func (s *State) Has(c Cause) bool { return s.Reason(c) != "" }

// IsServing reports whether no cause holds.
func (s *State) IsServing() bool { return s.current.Load() == nil }

// IsStarting is Has(Starting).
func (s *State) IsStarting() bool { return s.Has(Starting) }

// OutOfServiceReason returns the first reason why the member must serve no data, or "".
func (s *State) OutOfServiceReason() string {
	if current := s.current.Load(); current != nil {
		return cmp.Or(current[Split : StaleKeys+1]...)
	}
	return ""
}
