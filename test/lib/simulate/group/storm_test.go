package group

import (
	"maps"
	"slices"
	"strings"
	"time"
)

// silenceMax is how long a cache waits for a voter before it may resume without that one.
const silenceMax = 10 * time.Second

// storm is a random sequence of faults and changes, none of which waits for the group to heal. It
// has no script: what the group may lose, and whether it may wait, follows from what has happened
// to each member.
type storm struct {
	*operator
	g *shard

	down, isolated    []*machine // now
	touched           []*machine // they have stopped, or have been isolated
	forgetful         []*machine // they may lack a write that they have acknowledged
	emptied           []*machine
	newcomers         []*machine // they may or may not vote yet
	moved             *machine   // to a new address; may be nil
	spared            *machine   // a leader to which nothing happens; may be nil
	awaySince         map[*machine]time.Duration
	hasChangedMembers bool
	hasRecovered      bool // with redoubt recover
	wasIsolated       bool

	since          time.Duration // earlier writes are on all disks
	hasLostQuorum  bool          // of voters that are certain to have all their writes
	mayHaveResumed bool          // its survivor is then the only voter for a moment
	keeper         *machine      // the leader at that time, while it has kept running
	edits          map[string][]string
	oldSettings    []map[string]string
}

func (o *operator) storm(g *shard) {
	var choices []event
	for _, e := range events {
		choices = append(choices, slices.Repeat([]event{e}, e.weight*pick(o, 1, 1, 4))...)
	}
	if o.oneIn(4) {
		o.giveJoinLogin()
	}
	o.lastWrites(pick(o, g.members...))
	s := &storm{operator: o, g: g, since: o.recently(), edits: map[string][]string{}, awaySince: map[*machine]time.Duration{}}
	if o.oneIn(3) {
		s.spared = o.leader(g)
	}
	o.clients.locked(o.clients.ledger.Tolerate) // a long absence permits a loss only in hindsight
	s.doubtEdits()
	for range 2 + o.rand.IntN(5) {
		for tries := 0; tries < 100 && !pick(o, choices...).run(s); tries++ {
		}
		o.clients.hurry(30 * time.Millisecond)
		o.sleep(pick(o, 0, o.upTo(time.Second), o.upTo(time.Second), o.upTo(4*time.Second), 1500*time.Millisecond))
		if s.awaitsAbsent() && len(s.shards) == 1 && o.oneIn(3) {
			o.sleep(silenceMax + time.Duration(o.rand.Int64N(int64(3*time.Second)))) // into the resume
		}
		s.giveUpOnAbsent()
	}
	s.finish()
}

// finish starts all that is not dead, and checks that the group then returns or says what to do.
func (s *storm) finish() {
	s.reconnect()
	if !s.oneIn(3) {
		s.startAsAdvised()
	}
	for len(s.down) > 0 {
		s.startOne()
		s.sleep(pick(s.operator, 0, s.upTo(3*time.Second)))
	}
	withDirectories := without(s.g.members, slices.Concat(s.emptied, s.newcomers)...)
	mayBeCopy := s.moved != nil && !s.setup.isInMemory() && len(s.g.dead) > 0
	switch {
	case s.isQuorum(withDirectories) && (s.isCache() && !mayBeCopy || !s.hasLostQuorum || s.keeper != nil):
		s.awaitPromise(without(withDirectories, s.possibleCopy()))
	case s.isCache() && len(s.g.dead) == 0: // "Most disks" in docs/members.md
	default:
		s.followAdvice()
	}
	s.rejoinPossibleCopy()
	if len(s.newcomers) > 0 {
		s.forget(s.g.dead[0])
	}
	if s.hasLostQuorum {
		s.retireLearnerThatResumed(s.g)
	}
	s.awaitService()
	s.allowDoubtfulSettings()
}

// possibleCopy returns a member whose new address a group that has resumed may not know, or nil.
func (s *storm) possibleCopy() *machine {
	if !s.hasLostQuorum || s.setup.isInMemory() || !slices.Contains(s.g.members, s.moved) {
		return nil
	}
	return s.moved
}

// rejoinPossibleCopy empties the directory of that member if it asks for that.
func (s *storm) rejoinPossibleCopy() {
	m := s.possibleCopy()
	if m == nil {
		return
	}
	var problem string
	isTakenForCopy := func() bool { return strings.Contains(problem, "may be a copy of the member") }
	s.await(returnMax, "a member with a new address serves, or says what to do", func() string {
		problem = s.problemOfAll([]*machine{m})
		if isTakenForCopy() {
			return ""
		}
		return problem
	})
	if isTakenForCopy() {
		s.end(terminate, m)
		s.empty(m)
		s.start(m)
	}
}

// isQuorum leaves out the votes of newcomers. One that is forgetful may count against the others.
func (s *storm) isQuorum(list []*machine) bool {
	g := shard{members: without(s.g.members, s.newcomers...), dead: s.g.dead}
	voters := without(g.voters(), without(g.voters(), list...)...)
	doubtful := those(s.newcomers, func(m *machine) bool { return m.role == voter && slices.Contains(s.forgetful, m) })
	return g.isMajority(voters[min(len(doubtful), len(voters)):])
}

func (s *storm) running() []*machine { return without(s.g.members, s.down...) }

func (s *storm) present() []*machine { return without(s.running(), s.isolated...) }

func (s *storm) fit() []*machine {
	return without(s.present(), slices.Concat(s.forgetful, s.newcomers)...)
}

// awaitsAbsent is true for a majority that may be unable to elect a leader without the others.
func (s *storm) awaitsAbsent() bool {
	return s.losesWrites(powerLoss) && s.keeper == nil && s.isQuorum(s.present()) && !s.isQuorum(s.fit())
}

// giveUpOnAbsent lets such a majority take a voter that has been away for long for a dead one.
func (s *storm) giveUpOnAbsent() {
	isLongAway := func(m *machine) bool { return s.world.Now()-s.awaySince[m] > silenceMax-time.Second }
	absent := those(without(s.g.members, s.present()...), isLongAway)
	if len(absent) > 0 && s.awaitsAbsent() {
		s.hasLostQuorum = true
		s.mayHaveResumed = true
		s.foresee(true, absent...)
	}
}

// draw prefers the leader. It returns nil for an empty list.
func (s *storm) draw(list []*machine) *machine {
	list = without(list, s.spared)
	if len(list) == 0 {
		return nil
	}
	m := pick(s.operator, list...)
	isForLeader := s.oneIn(3)
	if leader := s.certainLeader(); isForLeader && slices.Contains(list, leader) {
		return leader
	}
	return m
}

// certainLeader returns a leader that all running voters follow, or nil.
func (s *storm) certainLeader() (leader *machine) {
	if s.wasIsolated {
		return nil
	}
	views := map[string]bool{}
	for _, m := range without(s.g.voters(), s.down...) {
		reply, _ := s.do(m, "RAFT", "INFO") // a member that starts has no leader
		info := reply.Fields()
		views[info["cluster"]+info["term"]+info["leader"]] = true
		if info["leader"] != "" && info["leader"] == info["node"] {
			leader = m
		}
	}
	if len(views) > 1 {
		return nil
	}
	return leader
}

// losesWrites is the table "durability replicated" in docs/guarantees.md, and its like for memory.
func (s *storm) losesWrites(how fault) bool {
	return s.setup.isInMemory() || how == powerLoss && s.has("durability replicated")
}

// mayForget is false for a shard, whose resume is not simulated.
func (s *storm) mayForget(machines ...*machine) bool {
	return len(s.shards) == 1 || s.isQuorum(without(s.g.members, slices.Concat(s.forgetful, machines)...))
}

// foresee is called before machines stop. It permits what the manual then permits.
func (s *storm) foresee(forgets bool, machines ...*machine) {
	mayBeSurvivor := s.mayHaveResumed && len(without(machines, s.touched...)) > 0
	s.touched = append(s.touched, machines...)
	for _, m := range those(machines, func(m *machine) bool { return slices.Contains(s.present(), m) }) {
		s.awaySince[m] = s.world.Now()
	}
	if forgets {
		s.forgetful = append(s.forgetful, machines...)
	}
	if !s.hasLostQuorum && !s.isQuorum(without(s.g.members, s.forgetful...)) {
		s.hasLostQuorum = true
		s.keeper = s.certainLeader()
	}
	if slices.Contains(machines, s.keeper) || len(s.emptied) > 0 || s.wasIsolated {
		s.keeper = nil
	}
	if !s.hasLostQuorum || s.keeper != nil {
		return
	}
	if !s.keys.loss.ofRecentWrites {
		s.note("# from here on, writes may be lost")
		s.allowResume(s.since, nil)
	}
	if s.setup.isInMemory() && (mayBeSurvivor || len(without(s.g.voters(), slices.Concat(s.touched, s.newcomers)...)) == 0) {
		s.keys.loss.ofAllKeys = true
	}
}

func (s *storm) stop(how fault, machines ...*machine) bool {
	if s.losesWrites(how) && !s.mayForget(machines...) {
		return false
	}
	s.foresee(s.losesWrites(how), machines...)
	s.end(how, machines...)
	s.down = append(s.down, machines...)
	return true
}

func (s *storm) drawFault() fault {
	return pick(s.operator, terminate, kill, kill, powerLoss, powerLoss)
}

func (s *storm) boot(machines ...*machine) {
	s.giveUpOnAbsent()
	s.doubtEdits()
	s.start(machines...)
	s.down = without(s.down, machines...)
	s.mayHaveResumed = s.hasLostQuorum
}

// doubtEdits notes that any edit may count, at any time: a startup may be cut short.
func (s *storm) doubtEdits() {
	s.settings.doubtEdits(s.g.members)
	for _, m := range s.g.members {
		for name, e := range m.edits {
			if !e.isApplied && !slices.Contains(s.edits[name], e.value) {
				s.edits[name] = append(s.edits[name], e.value)
			}
		}
	}
}

// allowDoubtfulSettings permits the edits, and with lost disks the loss of the storm's commands.
// Any mix of those may have decided which keys were dropped.
func (s *storm) allowDoubtfulSettings() {
	possible := s.settings.possible
	for name, values := range s.edits {
		possible[name] = append(possible[name], values...)
	}
	for _, old := range s.oldSettings {
		for name, value := range s.settings.values {
			if (s.hasRecovered || s.hasLostQuorum && len(s.emptied) > 0) && old[name] != value {
				possible[name] = append(possible[name], old[name])
			}
		}
	}
	if s.keys.loss.evictableBy == nil {
		return
	}
	mixes := []map[string]string{s.settings.values}
	for name, values := range possible {
		for _, mix := range mixes {
			for _, value := range slices.Compact(slices.Sorted(slices.Values(values))) {
				if value != mix[name] && !strings.Contains(name, " ") { // users evict nothing
					mixes = append(mixes, maps.Clone(mix))
					mixes[len(mixes)-1][name] = value
				}
			}
		}
	}
	s.keys.loss.mayEvict = mixes
	s.keys.loss.mayProtect = append(s.keys.loss.mayProtect, mixes...)
}
