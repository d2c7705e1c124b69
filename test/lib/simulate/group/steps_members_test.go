package group

import (
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	initfiles "github.com/redoubt-db/redoubt/conf/setup"
	"github.com/redoubt-db/redoubt/test/lib/wire"
)

// These steps follow docs/members.md, and "Removed machines" in SECURITY.md.

func (o *operator) move(g *shard) {
	victims := o.subset(g)
	if len(o.shards) > 1 || o.setup.isInMemory() || !o.oneIn(3) {
		victims = victims[:1]
	}
	o.lastWrites(pick(o, g.members...))
	o.end(pick(o, terminate, kill), victims...)
	o.changeAddresses(g, victims...)
	o.startStaggered(victims)
}

func (o *operator) changeAddresses(g *shard, stopped ...*machine) {
	for _, m := range stopped {
		old := m.IP
		m.IP = o.newIP()
		o.note("%s becomes %s", old, m)
		if o.oneIn(2) {
			o.world.Network.PowerOff(old)
		}
		if o.setup.isInit() {
			o.runInit(g, initfiles.Request{Hosts: []string{m.IP}, AddsLocal: m.role != voter})
			o.runInit(g, initfiles.Request{Remove: old})
		}
	}
	o.updateAddresses(g)
	if len(stopped) > 1 { // they could not find each other
		for _, m := range stopped {
			o.updateLines(m, listDirectives)
		}
	}
}

// isCache is true for a group that resumes by itself after any loss.
func (o *operator) isCache() bool {
	return o.has("resume-after-data-loss yes") && o.has("resume-after-power-loss yes") && o.has("auto-repair yes")
}

// keepsSize reports whether the leader removes surplus voters. The operator then adds none.
func (o *operator) keepsSize() bool { return o.has("replace-lost-voters 30") }

func (o *operator) add(g *shard) {
	r := pick(o, voter, learner, local)
	if len(g.voters()) < 3 {
		o.start(o.addMachine(g, voter))
		r = voter
	} else if r == voter && o.keepsSize() {
		r = local
	}
	m := o.addMachine(g, r)
	o.clients.hurry(100 * time.Millisecond)
	o.start(m)
	o.interruptStartup([]*machine{m})
}

func (o *operator) promote(g *shard) {
	m := pick(o, g.learners()...)
	o.command(pick(o, g.members...), "RAFT", "PROMOTE", m.Address())
	m.role = voter
	o.updateAddresses(g)
}

func (o *operator) removable(g *shard) []*machine {
	return slices.DeleteFunc(slices.Clone(g.members), func(m *machine) bool {
		return m.role == voter && (len(g.voters()) <= 3 || o.keepsSize())
	})
}

func (o *operator) remove(g *shard) { o.retire(pick(o, o.removable(g)...)) }

// replace adds the new machine before or after the old one has gone.
func (o *operator) replace(g *shard) {
	old := pick(o, g.voters()...)
	if o.oneIn(2) {
		o.start(o.addMachine(g, voter))
		o.awaitService()
		if !o.keepsSize() || o.oneIn(2) {
			o.retire(old)
			return
		}
		o.end(terminate, old) // "The size of a cache"
		o.forget(old)
		o.clients.setAddresses(o.machines())
		o.updateAddresses(g)
		return
	}
	o.lastWrites(old)
	o.end(powerLoss, old)
	o.forget(old)
	if !o.keepsSize() || o.oneIn(2) {
		o.removeMember(old, "REMOVE")
	}
	o.start(o.addMachine(g, voter))
}

// replaceDead is "How do I replace a dead machine?". The old one may come back after all.
func (o *operator) replaceDead(g *shard) {
	old := pick(o, g.dead...)
	o.forget(old)
	isRemoved := !o.keepsSize() || old.role != voter || len(g.dead) > 0 || o.oneIn(2)
	if isRemoved {
		o.removeIfListed(old, g.voters())
	}
	m := o.addMachine(g, old.role)
	o.start(m)
	o.interruptStartup([]*machine{m})
	if old.isAbandoned || len(g.dead) > 0 || o.oneIn(2) {
		return
	}
	o.check()
	o.writeKeys(m, false)
	o.note("start %s, which was replaced", old)
	old.Start()
	o.clients.setAddresses(append(o.machines(), old))
	o.clients.hurry(300 * time.Millisecond)
	o.sleep(time.Second + o.upTo(5*time.Second))
	o.end(terminate, old)
	o.clients.setAddresses(o.machines())
	o.sleep(time.Second)
	o.removeIfListed(old, g.voters()) // it may have joined again
}

// reviveDead starts a machine that has no replacement yet. If its group has gone on without it, it
// serves nothing old, and joins again.
func (o *operator) reviveDead(g *shard) {
	m := pick(o, g.dead...)
	o.lastWrites(pick(o, g.members...))
	g.members = append(g.members, m)
	g.dead = without(g.dead, m)
	o.updateAddresses(g)
	if m.isAbandoned {
		o.empty(m)
	}
	m.isAbandoned = false
	m.isUnlisted = false
	o.settings.doubtEdits([]*machine{m})
	o.clients.hurry(300 * time.Millisecond)
	o.start(m)
	o.interruptStartup([]*machine{m})
}

func (o *operator) removeIfListed(m *machine, others []*machine) {
	at := pick(o, others...)
	if strings.Contains(o.mustPipeline(at, []string{"GET", "probe"}, []string{"RAFT", "MEMBERS"})[1].String(), m.Address()) {
		o.removeAt(at, m, true, "REMOVE")
	}
}

func (o *operator) removeMember(m *machine, subcommand string, args ...string) {
	o.removeAt(pick(o, m.shard.voters()...), m, false, subcommand, args...)
}

func (o *operator) removeAt(at, m *machine, mayBeGone bool, subcommand string, args ...string) {
	args = append([]string{"RAFT", subcommand, m.Address()}, args...)
	o.note("redis-cli -h %s %s", at, strings.Join(args, " "))
	o.await(30*time.Second, "a member can be removed", func() string {
		_, err := o.do(at, args...)
		if err == nil || mayBeGone && strings.Contains(err.Error(), "no member has") {
			return ""
		}
		mayBeGone = true
		return err.Error()
	})
}

// retire removes a member that is stopped, runs, or is cut off. Then it tries to come back.
func (o *operator) retire(m *machine) {
	g := m.shard
	o.clients.hurry(100 * time.Millisecond)
	switch o.rand.IntN(3) {
	case 0:
		o.end(pick(o, terminate, kill), m)
	case 1:
		o.cut([]*machine{m})
	}
	o.forget(m)
	if o.setup.isInit() {
		o.removeMember(m, "REVOKE", strings.Fields(o.readFile(filepath.Join(g.initDir, "revoked-keys")))...)
	} else {
		o.removeMember(m, "REMOVE")
	}
	o.updateAddresses(g)
	o.awaitService()
	o.heal()
	o.expectNoData(m)
	if !m.IsRunning() {
		o.note("start %s", m)
		m.Start()
		o.expectNoData(m)
	}
	if o.setup.isInit() {
		o.end(kill, m)
		o.empty(m)
		o.note("start %s", m)
		m.Start()
		o.expectNoData(m)
	}
	o.awaitService()
	o.end(kill, m)
	o.clients.setAddresses(o.machines())
}

// expectNoData writes to the group for some seconds, and looks for that at a removed machine.
func (o *operator) expectNoData(m *machine) {
	secret := o.newName("secret")
	removedBy := logIndex(o.mustPipeline(o.leader(m.shard), []string{"RAFT", "INFO"})[0])
	// The shards' key works until it is revoked, so a removed node may forward until it stops.
	mayForward := len(o.shards) > 1 && !o.setup.isInit()
	for i := 0; i < 8 && m.IsRunning(); i++ {
		m.disconnect()
		_, monitorErr := o.do(m, "MONITOR")
		o.world.Advance(100 * time.Millisecond)
		o.mustPipeline(pick(o, m.shard.members...), []string{"SET", "secret", secret})
		seen := ""
		for monitorErr == nil {
			m.conn.Deadline(time.Now().Add(200 * time.Millisecond))
			line, err := m.conn.Read()
			seen, monitorErr = seen+line.Text, err
			if len(seen) > 1<<16 {
				break
			}
		}
		m.disconnect()
		if !mayForward {
			replies, _ := o.pipeline(m, []string{"READONLY"}, []string{"GET", "secret"})
			seen += fmt.Sprint(replies)
		}
		if strings.Contains(seen, secret) {
			o.failf("nothing removed gets new data: %s shows %.200s", m, seen)
		}
		if info, _ := o.do(m, "RAFT", "INFO"); logIndex(info) > removedBy {
			o.failf("nothing removed gets new data: %s has the entry %d, and was removed by entry %d", m, logIndex(info), removedBy)
		}
		o.world.Advance(200 * time.Millisecond)
	}
	m.disconnect()
}

// logIndex returns the end of the log in a reply to RAFT INFO, or 0.
func logIndex(info wire.Reply) int {
	index, _ := strconv.Atoi(info.Fields()["log-last"])
	return index
}
