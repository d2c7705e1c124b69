package settings

import (
	"cmp"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/redoubt-db/redoubt/keyspace"
)

// The log has the memory of each member. The smallest limits what one request may write, and a
// percentage in maxmemory refers to it. But a join must not shrink the cache. So a node that joins
// with less memory than the others is marked as undersized, and the percentage ignores it as long
// as the others are larger. The memory of local members is not in the log at all.

func undersizedName(node uint64) string { return "member-undersized/" + strconv.FormatUint(node, 10) }

// softLimitName is set for a member with a lower memory.high. Only the percentage heeds that.
func softLimitName(node uint64) string { return "member-soft-limit/" + strconv.FormatUint(node, 10) }

func (s *Settings) ownMemory() int64 { return minKnown(s.o.MemoryLimitBytes, s.o.SoftMemoryLimitBytes) }

// memoryUpdates returns what the log does not know yet about the members' memory: the size for this
// node, and 0 for nodes that are no longer members.
func (s *Settings) memoryUpdates(logged loggedDirectives) (updates [][2]string) {
	if s.node.IsLocal {
		return nil
	}
	update := func(name, value string) {
		if logged[name] != value {
			updates = append(updates, [2]string{name, value})
		}
	}
	self, members := s.replica.ID(), s.replica.Membership()
	for _, name := range slices.Sorted(maps.Keys(logged)) {
		node, ok := keyspace.ParseMemberMemoryDirective(name)
		if _, is := members.Role(node); ok && !is && node != self {
			update(name, "0")
		}
	}
	bytes, mark := s.o.MemoryLimitBytes, ""
	if s.isUndersized(logged) {
		mark = "yes"
		if s.machine.Semantics() < uint64(keyspace.SemanticsOfUndersizedMembers) { // older members ignore the mark
			bytes = 0
		}
	}
	softLimit := ""
	if s.ownMemory() < bytes {
		softLimit = strconv.FormatInt(s.ownMemory(), 10)
	}
	update(undersizedName(self), mark)
	update(softLimitName(self), softLimit)
	update(keyspace.MemberMemoryDirective(self), strconv.FormatInt(bytes, 10))
	return updates
}

// isUndersized reports whether this node has the mark, or is about to get it.
func (s *Settings) isUndersized(logged loggedDirectives) bool {
	self := s.replica.ID()
	_, isLogged := logged[keyspace.MemberMemoryDirective(self)]
	wouldShrinkCache := !isLogged && s.IsJoining() && strings.HasSuffix(logged["maxmemory"], "%")
	return (wouldShrinkCache || logged[undersizedName(self)] != "") && s.ownMemory() < logged.smallestMemory(self)
}

// clearObsoleteMark removes this node's mark once the larger members have left.
func (s *Settings) clearObsoleteMark(logged loggedDirectives) {
	if name := undersizedName(s.replica.ID()); logged[name] != "" && !s.isUndersized(logged) {
		s.o.Submit(ConfigRequest([][2]string{{name, ""}}), nil)
	}
}

// percentageBase returns the bytes to which a percentage in maxmemory refers, or 0 if no member
// knows its memory.
func (s *Settings) percentageBase(logged loggedDirectives) int64 {
	others := logged.smallestMemory(s.replica.ID())
	if s.node.IsLocal || s.isUndersized(logged) {
		return others
	}
	return minKnown(others, s.ownMemory())
}

// smallestMemory returns the smallest memory of the other members that are not undersized.
func (l loggedDirectives) smallestMemory(self uint64) (smallest int64) {
	for name, value := range l { // the minimum does not depend on the order
		if node, ok := keyspace.ParseMemberMemoryDirective(name); ok && node != self && l[undersizedName(node)] == "" {
			bytes, _ := strconv.ParseInt(value, 10, 64)
			if soft, err := strconv.ParseInt(l[softLimitName(node)], 10, 64); err == nil {
				bytes = min(bytes, soft) // that of a former member stays 0
			}
			smallest = minKnown(smallest, bytes)
		}
	}
	return smallest
}

// minKnown is min for sizes of which 0 means unknown.
func minKnown(a, b int64) int64 { return min(cmp.Or(a, b), cmp.Or(b, a)) }
