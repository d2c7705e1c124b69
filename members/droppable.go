package members

import (
	"encoding/json"
	"maps"
	"slices"

	"github.com/redoubt-db/redoubt/conf"
	"github.com/redoubt-db/redoubt/keyspace"
)

// After a loss of writes, a group drops only keys that it could have evicted both before the outage
// and with the settings that it starts with now. These differ if a file was edited meanwhile:
//
//   - Before a startup changes any directive, it records what the group could evict until then.
//   - A starting member reports the edits that the log lacks, and the member that drops keys heeds
//     all of them. It cannot wait for them: only the first shard proposes edits, and a group that
//     resumes under a new ID postpones them.

// evictableRecord has an evictionBeforeLoss, as JSON.
const evictableRecord = "members/evictable"

// evictionDirectives decide which keys may be evicted.
var evictionDirectives = []string{"maxmemory", "max-data-size", "maxmemory-policy", "evict-databases", "database-maxmemory"}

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

// droppable returns the Policy and the Databases of the keys that the group drops. edits has the
// result of ownEvictionEdits for each member.
func (s evictionState) droppable(edits []map[string]string) keyspace.EvictOptions {
	which := evictableBy(s.current)
	if s.before != nil {
		which = evictableByBoth(evictableBy(s.before), which)
	}
	for _, edit := range edits {
		edited := maps.Clone(s.current)
		maps.Copy(edited, edit)
		which = evictableByBoth(which, evictableBy(edited))
	}
	return which
}

// evictableBy takes values of evictionDirectives. Without a limit, no policy evicts anything.
func evictableBy(directives map[string]string) keyspace.EvictOptions {
	isLimit := func(name string) bool { return directives[name] != "" && directives[name] != "0" }
	set := conf.Default()
	err := set.Adopt([][2]string{
		{"evict-databases", directives["evict-databases"]}, {"database-maxmemory", directives["database-maxmemory"]},
	})
	which := keyspace.EvictOptions{Policy: keyspace.ParsePolicy(directives["maxmemory-policy"]), Databases: set.View().EvictDatabases()}
	if err == nil && (isLimit("maxmemory") || isLimit("max-data-size")) {
		return which
	}
	limited := keyspace.EvictOptions{Policy: which.Policy}
	for _, limit := range set.View().DatabaseLimits() {
		limited.Databases = append(limited.Databases, limit.Database)
	}
	if len(limited.Databases) == 0 {
		return keyspace.EvictOptions{Policy: keyspace.NoEviction}
	}
	return evictableByBoth(which, limited)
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

// ownEvictionEdits returns the edits of evictionDirectives with which this node is starting, unless
// the log has them. They do not count for a loss after this startup.
func (g *Group) ownEvictionEdits() map[string]string {
	if g.pendingLoss.hasStarted.Load() {
		return nil
	}
	return g.Settings.NewEdits(evictionDirectives)
}

// evictionEdits returns ownEvictionEdits of this node, and of the members that gave these answers.
// An answer may be nil.
func (g *Group) evictionEdits(answers []*HelloReply) []map[string]string {
	edits := []map[string]string{g.ownEvictionEdits()}
	for _, h := range answers {
		if h == nil || h.GroupID != g.replica.Cluster() {
			continue
		}
		if r, err := reportOf(h, ""); err == nil {
			edits = append(edits, r.EvictionEdits)
		}
	}
	return slices.DeleteFunc(edits, func(edit map[string]string) bool { return len(edit) == 0 })
}

// requestReports asks the other members. All voters have taken part in the election, so one that
// does not answer has stopped since.
func (g *Group) requestReports() (answers []*HelloReply) {
	for _, m := range g.Members() {
		if m.NodeID == g.replica.ID() {
			continue
		}
		if h, err := g.requestHello(g.ctx, m.ClientAddress, "RAFT", "HELLO", reportWord); err == nil {
			answers = append(answers, h)
		}
	}
	return answers
}
