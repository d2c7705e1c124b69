package group

import (
	"cmp"
	"maps"
	"slices"
)

// event is a part of a storm. It returns false if it does not fit.
type event struct {
	weight int
	run    func(*storm) bool
}

var events = []event{
	{8, (*storm).restartOne},
	{6, (*storm).stopOne},
	{2, (*storm).restartSeveral},
	{3, (*storm).stopAllButOne},
	{4, (*storm).startOne},
	{7, (*storm).loseMachine},
	{2, (*storm).loseDisk},
	{3, (*storm).isolateOne},
	{1, (*storm).reconnect},
	{2, (*storm).moveOne},
	{3, (*storm).startReplacement},
	{2, (*storm).editAllFiles},
	{5, (*storm).changeData},
	{4, (*storm).changeSettings},
	{4, (*storm).changeMembers},
	{1, (*storm).transferLeadership},
}

func (s *storm) stopOne() bool {
	m := s.draw(s.running())
	return m != nil && s.stop(s.drawFault(), m)
}

func (s *storm) startOne() bool {
	if len(s.down) > 0 {
		s.boot(pick(s.operator, s.down...))
		return true
	}
	return false
}

func (s *storm) restartOne() bool {
	if !s.stopOne() {
		return false
	}
	s.boot(s.down[len(s.down)-1])
	return true
}

func (s *storm) restartSeveral() bool {
	running := without(s.running(), s.spared)
	if len(running) < 2 {
		return false
	}
	victims := some(s.operator, max(2, len(running)-s.rand.IntN(2)), running)
	if !s.stop(s.drawFault(), victims...) {
		return false
	}
	s.boot(victims...)
	return true
}

func (s *storm) stopAllButOne() bool {
	voters := without(s.g.voters(), s.down...)
	if len(voters) < 2 {
		return false
	}
	return s.stop(s.drawFault(), without(voters, cmp.Or(s.spared, pick(s.operator, voters...)))...)
}

// loseMachine leaves a majority. The address is then silent, or refuses connections.
func (s *storm) loseMachine() bool {
	g := s.g
	m := s.draw(g.members)
	isJoining := len(s.newcomers) > 0 || slices.Contains(s.emptied, m)
	if m == nil || m == s.moved || isJoining || !g.hasQuorumWithout(m) || !s.mayForget(m) || !s.hasOtherDisk(m) {
		return false
	}
	s.foresee(true, m)
	s.note("%s is dead", m)
	s.end(pick(s.operator, kill, powerLoss, powerLoss), m)
	g.members = without(g.members, m)
	g.dead = append(g.dead, m)
	s.down = without(s.down, m)
	s.clients.setAddresses(s.machines())
	return true
}

// hasOtherDisk reports whether the group's data is certain to be elsewhere too.
func (s *storm) hasOtherDisk(m *machine) bool {
	return !s.mayHaveResumed && len(without(s.g.voters(), slices.Concat(s.emptied, s.newcomers, []*machine{m})...)) > 0
}

func (s *storm) loseDisk() bool {
	m := s.draw(without(s.g.members, s.newcomers...))
	if m == nil || s.setup.lacksJoinLogin || !s.mayForget(m) || !s.hasOtherDisk(m) {
		return false
	}
	s.emptied = append(s.emptied, m)
	s.foresee(true, m)
	s.end(pick(s.operator, kill, powerLoss), m)
	s.empty(m)
	s.down = append(without(s.down, m), m)
	if s.oneIn(2) {
		s.boot(m)
	}
	return true
}

func (s *storm) isolateOne() bool {
	m := s.draw(without(s.running(), s.isolated...))
	if m == nil || s.spared != nil {
		return false
	}
	s.wasIsolated = true
	s.foresee(false, m)
	s.isolated = append(s.isolated, m)
	if s.oneIn(4) {
		s.note("freeze %s", m)
		m.Freeze()
	} else {
		s.cut([]*machine{m})
	}
	return true
}

func (s *storm) reconnect() bool {
	if len(s.isolated) == 0 {
		return false
	}
	s.giveUpOnAbsent()
	s.heal()
	s.isolated = nil
	return true
}

// moveOne happens once, and only beside members with data: others could not find the machine.
func (s *storm) moveOne() bool {
	m := s.draw(without(s.g.members, slices.Concat(s.emptied, s.newcomers)...))
	if m == nil || s.moved != nil || len(s.emptied) > 0 || !slices.Contains(s.down, m) && !s.stop(s.drawFault(), m) {
		return false
	}
	s.moved = m
	s.changeAddresses(s.g, m)
	s.boot(m)
	return true
}

// startReplacement does what a platform does for a cache, which does not wait for a quorum.
func (s *storm) startReplacement() bool {
	if len(s.g.dead) != 1 || s.g.dead[0].role != voter || !s.keepsSize() || len(s.newcomers) > 0 {
		return false
	}
	m := s.addMachine(s.g, voter)
	s.newcomers = append(s.newcomers, m)
	s.boot(m)
	return true
}

func (s *storm) editAllFiles() bool {
	s.editFiles(s.g)
	s.doubtEdits()
	return true
}

// quorum returns the members that are certain to serve soon, or none.
func (s *storm) quorum() []*machine {
	fit := s.fit()
	if s.hasLostQuorum || !s.isQuorum(fit) {
		return nil
	}
	for _, m := range fit {
		s.mustPipeline(m, []string{"SET", "probe", "1"})
	}
	return fit
}

func (s *storm) changeData() bool {
	fit := s.quorum()
	if fit == nil {
		return false
	}
	s.note("write keys")
	s.writeKeys(pick(s.operator, fit...), s.oneIn(2))
	if s.oneIn(3) {
		for _, m := range fit {
			s.command(m, "RAFT", "SNAPSHOT")
		}
	}
	return true
}

func (s *storm) changeSettings() bool {
	fit := s.quorum()
	if fit == nil {
		return false
	}
	s.oldSettings = append(s.oldSettings, maps.Clone(s.settings.values))
	s.sendCommand(pick(s.operator, fit...))
	s.world.Advance(unsyncedMax)
	return true
}

func (s *storm) transferLeadership() bool {
	fit := s.quorum()
	if fit == nil || s.spared != nil {
		return false
	}
	m := pick(s.operator, fit...)
	s.note("redis-cli -h %s RAFT TRANSFER", m)
	_, _ = s.do(m, "RAFT", "TRANSFER") // it may choose a member that is down
	s.quorum()
	return true
}

// changeMembers adds a member, removes one, or both. Those that are away do not learn of that.
func (s *storm) changeMembers() bool {
	g := s.g
	fit := s.quorum()
	if fit == nil || len(s.emptied)+len(s.newcomers)+len(g.dead) > 0 || len(s.touched) == 0 {
		return false
	}
	s.hasChangedMembers = true
	var added *machine
	if mayGrow(s.operator, g) {
		r := pick(s.operator, voter, voter, learner, local)
		if r == voter && s.keepsSize() {
			r = learner
		}
		added = s.addMachine(g, r)
		s.boot(added)
		s.await(returnMax, "a machine joins a group with a quorum", func() string {
			if reply, _ := s.do(added, "RAFT", "INFO"); reply.Fields()["role"] != string(r) {
				return added.IP + " has " + reply.String()
			}
			return s.problemOfAll([]*machine{added})
		})
		fit = s.quorum()
	}
	for _, m := range without(s.removable(g), append(without(g.members, fit...), added)...) {
		rest := shard{members: without(g.members, m)}
		keepsQuorum := g.isMajority(without(fit, m)) && rest.isMajority(fit) // before and after the removal
		if keepsQuorum && (added == nil || m.role == added.role) {
			s.end(terminate, m)
			s.forget(m)
			s.clients.setAddresses(s.machines())
			s.updateAddresses(g)
			s.removeAt(pick(s.operator, without(fit, m)...), m, false, "REMOVE")
			s.quorum()
			break
		}
	}
	s.world.Advance(unsyncedMax)
	return true
}
