package group

import (
	"slices"
	"time"
)

// subset draws some members, of which at least one. Their order is that of their roles in Raft, so
// that a seed hits the leader in each run.
func (o *operator) subset(g *shard) (chosen []*machine) {
	leader := o.leader(g)
	all := append([]*machine{leader}, without(g.members, leader)...)
	return some(o, 1+o.rand.IntN(len(all)), all)
}

// minority draws members without which the group has a quorum.
func (o *operator) minority(g *shard) []*machine {
	chosen := o.subset(g)
	for !g.hasQuorumWithout(chosen...) {
		chosen = chosen[1:]
	}
	return chosen
}

// majority draws most voters, and perhaps other members.
func (o *operator) majority(g *shard) []*machine {
	for {
		if chosen := o.subset(g); g.isMajority(chosen) {
			return chosen
		}
	}
}

// lastWrites come just before a fault.
func (o *operator) lastWrites(m *machine) {
	o.clients.hurry(150 * time.Millisecond)
	o.world.Advance(o.upTo(100 * time.Millisecond))
	o.note("write the recent keys at %s", m)
	o.writeKeys(m, true)
	if o.oneIn(4) { // they are then safe
		o.sleep(unsyncedMax + o.upTo(100*time.Millisecond))
	}
}

// startStaggered starts machines with pauses between them.
func (o *operator) startStaggered(machines []*machine) {
	for _, m := range some(o, len(machines), machines) {
		o.start(m)
		if o.oneIn(2) {
			o.sleep(o.upTo(3 * time.Second))
		}
	}
}

// interruptStartup kills a machine that has just started, and starts it again.
func (o *operator) interruptStartup(machines []*machine) {
	if len(machines) == 0 || !o.oneIn(4) {
		return
	}
	m := pick(o, machines...)
	o.sleep(o.upTo(2 * time.Second))
	o.end(kill, m)
	o.start(m)
}

// meanwhile does something at the members that still have a quorum.
func (o *operator) meanwhile(g *shard, absent []*machine) {
	if !g.hasQuorumWithout(absent...) || o.oneIn(2) {
		return
	}
	present := without(g.members, absent...)
	o.world.Advance(1500 * time.Millisecond) // for an election
	o.writeKeys(pick(o, present...), false)
	if o.oneIn(3) {
		for _, m := range present {
			o.command(m, "RAFT", "SNAPSHOT")
		}
	}
	if o.oneIn(2) {
		o.sendCommand(pick(o, present...))
	}
}

// outage ends processes in any way, except for a power loss of most voters.
func (o *operator) outage(g *shard) {
	leader, victims := o.leader(g), o.subset(g)
	o.lastWrites(pick(o, g.members...))
	losesMemory := o.setup.isInMemory() && !g.hasQuorumWithout(victims...)
	if losesMemory && slices.Contains(victims, leader) { // "Without a disk" in docs/cache.md
		o.allowResume(o.recently(), nil)
		o.keys.loss.ofAllKeys = len(without(g.voters(), victims...)) == 0
	}
	if losesMemory {
		o.settings.doubtEdits(g.members)
	}
	byFault := map[fault][]*machine{}
	for _, m := range victims {
		how := pick(o, terminate, kill, powerLoss)
		if how == powerLoss && o.has("durability replicated") && !g.hasQuorumWithout(append(byFault[how], m)...) {
			how = kill
		}
		byFault[how] = append(byFault[how], m)
	}
	for _, how := range some(o, 3, []fault{terminate, kill, powerLoss}) {
		o.end(how, byFault[how]...)
	}
	o.meanwhile(g, victims)
	if !o.setup.isInMemory() {
		o.editWhileDown(g, victims)
	}
	o.sleep(pick(o, o.upTo(time.Second), o.upTo(5*time.Second), o.upTo(5*time.Second), o.upTo(45*time.Second)))
	o.startStaggered(victims)
	o.interruptStartup(victims)
	o.awaitPromise(g.members)
	if losesMemory {
		o.retireLearnerThatResumed(g)
	}
}

// editWhileDown may edit the files. A member that is down then gets an edit late, after another one
// has applied it and a command has overridden it.
func (o *operator) editWhileDown(g *shard, down []*machine) {
	if !o.oneIn(3) {
		return
	}
	o.editFiles(g)
	up := without(g.voters(), down...)
	if len(up) == 0 || !g.hasQuorumWithout(down...) || o.oneIn(2) {
		return
	}
	m := pick(o, up...)
	o.end(kill, m)
	o.start(m)
	o.mustPipeline(m, []string{"GET", "probe"})
	o.world.Advance(3200 * time.Millisecond)
	o.sendCommand(m)
}

// powerOutage is the table "durability replicated" in docs/guarantees.md.
func (o *operator) powerOutage(g *shard) {
	leader, victims := o.leader(g), o.majority(g)
	if len(g.voters()) > 2 && o.oneIn(2) {
		victims = without(g.voters(), leader)
	}
	o.lastWrites(pick(o, g.members...))
	o.end(powerLoss, victims...)
	since := o.recently()
	hasLeaderSurvived := !slices.Contains(victims, leader)
	if hasLeaderSurvived && o.oneIn(2) {
		how := pick(o, terminate, terminate, kill)
		o.end(how, leader)
		victims, hasLeaderSurvived = append(victims, leader), how == terminate
	}
	if o.oneIn(2) {
		o.editFiles(g)
	}
	isAtRisk := o.has("durability replicated")
	hasOnlyVoters := len(g.voters()) == len(g.members)
	switch {
	case !isAtRisk || hasLeaderSurvived:
	case len(g.voters()) == 1:
		o.keys.loss.count = 0
		o.allowLossOfWrites(since)
	default:
		o.allowResume(since, victims)
	}
	if isAtRisk && !hasOnlyVoters {
		o.settings.doubtEdits(g.members)
	}
	o.sleep(o.upTo(5 * time.Second))
	o.startStaggered(victims)
	resumes := o.has("resume-after-power-loss yes") && (hasOnlyVoters || o.has("resume-after-data-loss yes"))
	if hasLeaderSurvived || resumes {
		o.awaitPromise(g.members)
	}
	if isAtRisk && resumes {
		o.retireLearnerThatResumed(g)
	}
	if !isAtRisk || resumes || o.returnsByItself(g) {
		return
	}
	o.expectReason(g, "POWERLOSS")
	if !hasOnlyVoters {
		o.allowLossOfWrites(since)
		o.recoverFrom(g, g.voters())
		return
	}
	for _, m := range g.members {
		o.command(m, "CONFIG", "SET", "resume-after-power-loss", "yes")
	}
	o.awaitService()
	for _, m := range g.members {
		o.command(m, "CONFIG", "SET", "resume-after-power-loss", "no")
	}
}

func (o *operator) rollingRestart(g *shard) {
	for _, m := range some(o, len(g.members), g.members) {
		o.clients.hurry(50 * time.Millisecond)
		o.end(terminate, m)
		o.start(m)
		o.awaitService()
	}
}

func (o *operator) isolate(g *shard) {
	victims := o.subset(g)
	o.lastWrites(pick(o, g.members...))
	isOneWay := false
	switch others := without(o.machines(), victims...); o.rand.IntN(4) {
	case 0:
		o.note("freeze %v", victims)
		for _, m := range victims {
			m.Freeze()
		}
	case 1:
		isOneWay = true
		o.note("cut the links from %v to %v", others, victims)
		o.cutOneWay(others, victims)
	default:
		o.cut(victims)
	}
	o.clients.hurry(time.Second)
	if !isOneWay {
		o.meanwhile(g, victims)
	}
	o.sleep(pick(o, o.upTo(time.Second), o.upTo(5*time.Second), o.upTo(45*time.Second)))
	o.heal()
	o.clients.hurry(200 * time.Millisecond)
	o.awaitPromise(g.members)
}

func (o *operator) cutOneWay(from, to []*machine) {
	for _, a := range from {
		for _, b := range to {
			o.world.Network.Cut(a.IP, b.IP)
		}
	}
}

func (o *operator) cut(side []*machine) {
	o.note("cut %v off from the other members", side)
	others := without(o.machines(), side...)
	o.cutOneWay(side, others)
	o.cutOneWay(others, side)
}

func (o *operator) heal() {
	o.note("repair the network, and thaw")
	o.world.Network.Heal()
	for _, m := range o.machines() {
		m.Thaw()
	}
}
