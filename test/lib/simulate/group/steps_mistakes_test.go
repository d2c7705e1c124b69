package group

import (
	"strconv"
	"strings"
	"time"
)

// These steps are mistakes of operators and platforms, against which the manual promises a guard.

func mayBeCopied(o *operator, g *shard) bool { return !o.setup.isInit() && toleratesFault(o, g) }

// startCopy starts a copy of a running voter's directory on another machine. Clients try that too.
func (o *operator) startCopy(g *shard) {
	original := pick(o, g.voters()...)
	clone := o.newMachine(g, voter)
	o.deployTemplate(clone)
	g.members = without(g.members, clone)
	o.note("start %s on a copy of the directory of %s", clone, original)
	clone.SetDisk(original.SnapshotDisk())
	o.writeKeys(pick(o, g.members...), false)
	clone.Start()
	o.clients.setAddresses(append(o.machines(), clone))
	o.clients.hurry(300 * time.Millisecond)
	o.awaitExit(clone, "a copy of a running member does not start")
	o.clients.setAddresses(o.machines())
}

// mountAfterStartup is "A volume that was mounted late" in docs/members.md, for one voter.
func (o *operator) mountAfterStartup(g *shard) {
	m := pick(o, g.voters()...)
	o.lastWrites(m)
	o.end(pick(o, terminate, kill), m)
	volume := m.SnapshotDisk()
	o.settings.doubtEdits([]*machine{m})
	o.empty(m)
	o.start(m)
	o.awaitService()
	o.writeKeys(m, false)
	o.end(pick(o, terminate, kill), m)
	o.note("mount the volume of %s", m)
	m.SetDisk(volume)
	o.start(m)
	o.clients.hurry(300 * time.Millisecond)
	if o.isCache() {
		return
	}
	o.await(returnMax, "a member that was replaced exits, or joins again", func() string {
		if _, err := o.do(m, "SET", "probe", "1"); err != nil && m.IsRunning() {
			return err.Error()
		}
		return ""
	})
	if !m.IsRunning() {
		o.empty(m)
		o.start(m)
	}
}

// loseDiskAndList is "One disk" in docs/members.md, for a node without join or initial-cluster. It
// serves an empty group for a moment, so clients stay away.
func (o *operator) loseDiskAndList(g *shard) {
	m := pick(o, g.voters()...)
	o.startWithoutDisk(m, "")
	o.sleep(o.upTo(3 * time.Second))
	o.end(kill, m)
	o.empty(m)
	o.start(m)
}

// returnWithoutList is that for a cache whose member usually lists only itself. The group
// recognizes its configuration, so it returns by itself. Without any list, that would take a stable
// path of the directory, which a simulated node lacks.
func (o *operator) returnWithoutList(g *shard) {
	m := pick(o, g.voters()...)
	o.end(terminate, m)
	o.replaceList(m, m.Address())
	o.start(m)
	o.check()
	o.sleep(3 * time.Second) // until the group has recorded that configuration
	o.startWithoutDisk(m, m.Address())
	o.awaitService()
}

// startWithoutDisk takes a value of initial-cluster that names no other node.
func (o *operator) startWithoutDisk(m *machine, list string) {
	others := without(o.machines(), m)
	group := o.mustPipeline(m, []string{"RAFT", "INFO"})[0].Fields()["cluster"]
	o.clients.setAddresses(others)
	o.end(pick(o, kill, powerLoss), m)
	o.empty(m)
	o.sleep(1100 * time.Millisecond) // until the clients have stopped dialing
	o.replaceList(m, list)
	o.note("start %s", m)
	m.Start()
	o.await(15*time.Second, "a member that has founded a group by mistake says so, or returns", func() string {
		replies, err := o.pipeline(m, []string{"RAFT", "INFO"}, []string{"RAFT", "ALARM", "LIST"})
		if err != nil {
			return err.Error()
		}
		if replies[0].Fields()["cluster"] == group || strings.Contains(replies[1].String(), "FOREIGN") {
			return ""
		}
		return replies[0].String() + replies[1].String()
	})
}

func (o *operator) replaceList(m *machine, list string) {
	o.note("edit the file of %s: no join, and initial-cluster %q", m, list)
	o.writeFile(m.confPath, setLine(setLine(o.readFile(m.confPath), "join", ""), "initial-cluster", list))
}

func mayJoinWithPassword(o *operator, g *shard) bool {
	return o.setup.hasUserLines() && mayHaveNeighbor(o, g)
}

func (o *operator) joinWithWrongPassword(g *shard) {
	m := o.addMachine(g, pick(o, learner, local))
	o.forget(m)
	o.note("start %s with a wrong join-password", m)
	o.writeFile(m.confPath, setLine(o.readFile(m.confPath), "join-password", "wrong"))
	m.Start()
	o.expectExit(m, "cannot join", "a node with a wrong login exits")
}

// joinWithForeignVolume gives it the directory of a single node, whose data it must not delete.
func (o *operator) joinWithForeignVolume(g *shard) {
	neighbor := o.newNeighbor()
	o.startNeighbor(neighbor)
	o.end(terminate, neighbor)
	m := o.addMachine(g, learner)
	o.forget(m)
	o.note("start %s on the volume of %s", m, neighbor)
	m.SetDisk(neighbor.SnapshotDisk())
	m.Start()
	o.expectExit(m, "belongs to cluster", "a node with the directory of another group exits")
}

// reduceDatabases would hide the keys of the model's last database.
func (o *operator) reduceDatabases(g *shard) {
	m := pick(o, g.voters()...)
	o.writeKeys(m, false)
	o.settings.doubtEdits([]*machine{m})
	o.end(terminate, m)
	o.note("edit the file of %s: databases %d", m, databases-1)
	text := o.readFile(m.confPath)
	o.writeFile(m.confPath, setLine(text, "databases", strconv.Itoa(databases-1)))
	o.start(m)
	o.expectExit(m, "databases", "a member whose file would hide keys exits")
	o.writeFile(m.confPath, text)
	o.start(m)
}

func (o *operator) expectExit(m *machine, reason, promise string) {
	o.awaitExit(m, promise)
	if !strings.Contains(m.ExitReason(), reason) {
		o.failf("%s: %s says %q, want %q", promise, m, m.ExitReason(), reason)
	}
}
