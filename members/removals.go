package members

import (
	"cmp"
	"errors"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/members/internal/lifecycle"
	"github.com/redoubt-db/redoubt/sm"
)

// Raft keeps no list of removed local members, since most of them were only silent, and join again
// by themselves. So the group has a record for each one that an operator has removed. One list
// would lose IDs when several members remove at once.
const (
	removedLocalPrefix = "members/removed/" // and the node's ID; the value is a log index

	removedLocalsMax = 256 // records, which each RAFT HELLO carries: four times the local members of a group
)

var errRemoved = errors.New(lifecycle.RemovedReason)

// hasRemovedLocal reports whether directives say that an operator has removed a local member.
func hasRemovedLocal(directives [][2]string, node uint64) bool {
	name := removedLocalPrefix + FormatID(node)
	return slices.ContainsFunc(directives, func(p [2]string) bool { return p[0] == name })
}

// recordLocalRemoval records an operator's removal, and deletes the oldest records.
func (l *Lifecycle) recordLocalRemoval(node uint64) error {
	g := l.g
	if err := l.record(removedLocalPrefix+FormatID(node), strconv.AppendUint(nil, g.replica.Applied(), 10)); err != nil {
		return err
	}
	oldest := oldestRemovals(l.directives())
	if len(oldest) == 0 || g.machine.Semantics() < uint64(keyspace.SemanticsOfRecordDeletion) {
		return nil
	}
	request := [][]byte{[]byte(command.DeleteRecords)}
	for _, name := range oldest {
		request = append(request, []byte(name))
	}
	return l.submit(request)
}

// oldestRemovals returns the names of the records beyond removedLocalsMax.
func oldestRemovals(directives [][2]string) []string {
	indexes := map[string]uint64{}
	for _, p := range directives {
		if strings.HasPrefix(p[0], removedLocalPrefix) {
			indexes[p[0]], _ = strconv.ParseUint(p[1], 10, 64)
		}
	}
	names := slices.SortedFunc(maps.Keys(indexes), func(a, b string) int {
		return cmp.Or(cmp.Compare(indexes[a], indexes[b]), cmp.Compare(a, b))
	})
	return names[:max(0, len(names)-removedLocalsMax)]
}

// directives returns nil while a snapshot replaces the state.
func (l *Lifecycle) directives() [][2]string {
	m := l.g.machine
	defer m.RUnlock()
	if !m.RLock() {
		return nil
	}
	return m.Space().Config()
}

// forgetRemoved lets the leader delete what the log still has of a removed voter or learner. A node
// that has removed itself cannot do that, since the group refuses its proposals.
func (l *Lifecycle) forgetRemoved() error {
	g := l.g
	removed := g.replica.Membership().Removed
	for _, m := range g.machine.Members() {
		if slices.Contains(removed, m.NodeID) {
			g.Submit(ConfigRequest([][2]string{{keyspace.MemberMemoryDirective(m.NodeID), "0"}}), nil)
			return l.submit(memberRequest(sm.Member{NodeID: m.NodeID}))
		}
	}
	return nil
}
