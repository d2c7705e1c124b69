package members

import (
	"encoding/json"
	"slices"

	"github.com/redoubt-db/redoubt/conf"
	"github.com/redoubt-db/redoubt/keyspace"
)

// After a loss of writes, a group drops only keys that it could have evicted both before the outage
// and with the settings that it starts with now. These differ if a file was edited meanwhile:
//
//   - Before a startup changes any directive, it records what the group could evict until then.
//   - No member drops a key while a voter has yet to apply such an edit.
//
// A group that resumes under a new ID needs neither, since it postpones all edits.

// evictableRecord has an evictionBeforeLoss, as JSON.
const evictableRecord = "members/evictable"

// evictionDirectives decide which keys may be evicted.
var evictionDirectives = []string{"maxmemory", "max-data-size", "maxmemory-policy", "evict-databases"}

// evictionBeforeLoss has the group's values of evictionDirectives at the time of a powerLoss.
type evictionBeforeLoss struct {
	Loss       string            `json:"loss"`
	Directives map[string]string `json:"directives"`
}

// evictionState is what the log says about eviction and power losses.
type evictionState struct {
	current      map[string]string // of evictionDirectives; one that is missing has its default
	before       map[string]string // nil unless a member has started since a loss whose keys are not dropped yet
	droppedAfter powerLoss
}

func parseEvictionState(pairs [][2]string, groupID uint64) evictionState {
	s := evictionState{current: map[string]string{}}
	var record evictionBeforeLoss
	for _, p := range pairs {
		switch {
		case slices.Contains(evictionDirectives, p[0]):
			s.current[p[0]] = p[1]
		case p[0] == droppedRecord:
			s.droppedAfter = parsePowerLoss(p[1])
		case p[0] == evictableRecord:
			_ = json.Unmarshal([]byte(p[1]), &record) // without a loss it counts for nothing
		}
	}
	if loss := parsePowerLoss(record.Loss); loss.groupID == groupID && !s.droppedAfter.covers(loss) {
		s.before = record.Directives
	}
	return s
}

// evictionState returns false while a snapshot replaces the state.
func (g *Group) evictionState() (evictionState, bool) {
	defer g.machine.RUnlock()
	if !g.machine.RLock() {
		return evictionState{}, false
	}
	return parseEvictionState(g.machine.Space().Config(), g.replica.Cluster()), true
}

// droppable returns the Policy and the Databases of the keys that the group drops.
func (s evictionState) droppable() keyspace.EvictOptions {
	now := evictableBy(s.current)
	if s.before == nil {
		return now
	}
	return evictableByBoth(evictableBy(s.before), now)
}

// evictableBy takes values of evictionDirectives. Without a limit, no policy evicts anything.
func evictableBy(directives map[string]string) keyspace.EvictOptions {
	isLimit := func(name string) bool { return directives[name] != "" && directives[name] != "0" }
	set := conf.Default()
	err := set.Adopt([][2]string{{"evict-databases", directives["evict-databases"]}})
	if err != nil || !isLimit("maxmemory") && !isLimit("max-data-size") {
		return keyspace.EvictOptions{Policy: keyspace.NoEviction}
	}
	return keyspace.EvictOptions{Policy: keyspace.ParsePolicy(directives["maxmemory-policy"]), Databases: set.View().EvictDatabases()}
}

func evictableByBoth(a, b keyspace.EvictOptions) keyspace.EvictOptions {
	both := a
	if b.Policy == keyspace.NoEviction || b.Policy.Volatile() && a.Policy != keyspace.NoEviction {
		both.Policy = b.Policy
	}
	switch {
	case len(a.Databases) == 0: // that means all
		both.Databases = b.Databases
	case len(b.Databases) > 0:
		both.Databases = slices.DeleteFunc(slices.Clone(a.Databases), func(db uint32) bool { return !slices.Contains(b.Databases, db) })
		if len(both.Databases) == 0 {
			both.Policy = keyspace.NoEviction
		}
	}
	return both
}

// RecordEvictionBeforeEdits is called when the log is replayed, before startup applies any edit.
func (g *Group) RecordEvictionBeforeEdits() error {
	if err := g.loadPendingLoss(); err != nil {
		return err
	}
	loss := g.pendingLoss.current()
	if loss.term == 0 {
		return nil
	}
	if !g.machine.AwaitRLock() {
		g.machine.RUnlock()
		return errStateClosed
	}
	state := parseEvictionState(g.machine.Space().Config(), loss.groupID)
	g.machine.RUnlock()
	if state.before != nil || state.droppedAfter.covers(loss) {
		return nil
	}
	text, _ := json.Marshal(evictionBeforeLoss{Loss: loss.String(), Directives: state.current})
	return g.Lifecycle.record(evictableRecord, text)
}

// hasPendingEdit reports whether a voter has yet to apply an edit of evictionDirectives. All voters
// have taken part in the election, so one that does not answer has stopped since.
func (g *Group) hasPendingEdit() bool {
	return slices.ContainsFunc(g.Members(), func(m Member) bool {
		if m.NodeID == g.replica.ID() {
			return false
		}
		h, err := g.requestHello(g.ctx, m.ClientAddress, "RAFT", "HELLO", reportWord)
		if err != nil {
			return false
		}
		r, err := reportOf(h, m.ClientAddress)
		return err == nil && r.EditsEviction
	})
}
