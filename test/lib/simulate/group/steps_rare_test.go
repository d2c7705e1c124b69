package group

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/resp"
	"github.com/redoubt-db/redoubt/server"
)

// Each seed ends with one of these steps. They need a preparation that eight even draws would
// hardly ever give them.
var rareSteps = []step{
	{"a member computes a wrong value", 3, toleratesDisaster, withJoinLogin((*operator).corrupt)},
	{"a machine has a wrong clock", 2, toleratesFault, (*operator).skewClock},
	{"all clocks are set forward", 1, always, (*operator).advanceClocks},
	{"a member is ahead of disks that are rolled back", 3, onDisk(mayGetObserver), withJoinLogin((*operator).rollBackWithObserver)},
	{"a local member is given to another group", 3, mayHaveNeighbor, withJoinLogin((*operator).redirectLocal)},
	{"a member loads an old aclfile", 8, hasACLFiles, (*operator).loadOldUsers},
	{"a new machine has a wrong password", 1, mayJoinWithPassword, (*operator).joinWithWrongPassword},
	{"a new machine has the volume of another group", 1, onDisk(mayHaveNeighbor), withJoinLogin((*operator).joinWithForeignVolume)},
	{"a file has fewer databases than are used", 1, onDisk(toleratesDisaster), (*operator).reduceDatabases},
	{"a member of a cache returns without its disk and list", 2, isOnlyCache, withJoinLogin((*operator).returnWithoutList)},
	{"an edited line has a password that a command has revoked", 3, hasUsersInFiles, (*operator).editRevokedUser},
}

const (
	// wrongClockOffset is more than the TTL of the model's keys.
	wrongClockOffset = 48 * time.Hour
	// milestoneWrites is the number of writes after which members compare their hashes.
	milestoneWrites = 1024
)

func mayGetObserver(o *operator, g *shard) bool { return isOnlyGroup(o, g) && mayGrow(o, g) }

func mayHaveNeighbor(o *operator, g *shard) bool { return !o.setup.isInit() && mayGetObserver(o, g) }

func hasACLFiles(o *operator, g *shard) bool { return o.setup.aclFile && isOnlyGroup(o, g) }

func hasUsersInFiles(o *operator, g *shard) bool {
	return o.setup.hasUserLines() && toleratesDisaster(o, g)
}

func isOnlyCache(o *operator, g *shard) bool { return o.isCache() && toleratesDisaster(o, g) }

// configure gives a process the machine's clock, and an INCR that is wrong while it is faulty.
func (m *machine) configure(options *server.Options) {
	options.Wall = func() time.Time { return time.Now().Add(time.Duration(m.clockOffset.Load())) }
	options.Commands = command.Families()
	for _, family := range options.Commands {
		i := slices.IndexFunc(family, func(spec command.Spec) bool { return spec.Name == "INCR" })
		if i < 0 {
			continue
		}
		increment := family[i].Write
		family[i].Write = func(c *command.WriteCall) (resp.Value, error) {
			if m.isFaulty.Load() {
				_, _ = increment(c) // the second call returns the same error
			}
			return increment(c)
		}
	}
}

// corrupt is "CORRUPT" in docs/alarms.md. Either kind of comparison finds the difference.
func (o *operator) corrupt(g *shard) {
	m := o.subset(g)[0]
	intact := pick(o, without(g.voters(), m)...)
	o.note("%s increments a counter twice", m)
	m.isFaulty.Store(true)
	o.mustPipeline(intact, []string{"INCR", "counter"})
	o.mustPipeline(m, []string{"DEL", "probe"})
	m.isFaulty.Store(false)
	o.settings.doubtEdits([]*machine{m})
	if o.oneIn(2) {
		o.command(intact, "CONFIG", "SET", "content-check-period", "4000")
	} else {
		o.note("write %d times at %s", milestoneWrites, intact)
		o.mustPipeline(intact, slices.Repeat([][]string{{"SET", "probe", "1"}}, milestoneWrites)...)
	}
	if !o.has("auto-repair yes") {
		o.expectOutvoted(m)
		o.end(terminate, m)
		o.runRepair(m)
		o.start(m)
	}
	o.await(returnMax, "a member whose data differs is repaired", func() string {
		reply, err := o.do(m, "GET", "counter")
		if reply.Text != "1" {
			return fmt.Sprintf("%s answers %v, %v", m, reply, err)
		}
		return ""
	})
	o.command(intact, "CONFIG", "SET", "content-check-period", "0")
}

// expectOutvoted may restart the member, which must not make it serve again.
func (o *operator) expectOutvoted(m *machine) {
	awaitRefusal := func(mayServe bool) {
		o.await(promiseMax, "a member whose data differs from that of a quorum serves nothing", func() string {
			reply, err := o.do(m, "GET", "counter")
			if err == nil && !mayServe {
				o.failf("an outvoted member serves nothing after a restart: %s answers %v", m, reply)
			}
			if !strings.Contains(reply.Text, "data differs") {
				return fmt.Sprintf("%s answers %v, %v", m, reply, err)
			}
			return ""
		})
	}
	awaitRefusal(true)
	o.expectReason(m.shard, "CORRUPT")
	if o.oneIn(2) {
		o.end(terminate, m)
		o.start(m)
		awaitRefusal(false)
	}
}

// skewClock is "CLOCK" in docs/alarms.md. One wrong clock must not move the group's, whichever
// members restart.
func (o *operator) skewClock(g *shard) {
	m := o.subset(g)[0]
	offset := pick(o, wrongClockOffset, wrongClockOffset, -wrongClockOffset)
	o.note("move the clock of %s by %v", m, offset)
	m.clockOffset.Add(int64(offset))
	o.expectReason(g, "CLOCK")
	victims := pick(o, g.members, o.subset(g))
	if o.setup.isInMemory() { // a group that resumes takes the clock of its survivor
		victims = o.minority(g)
	}
	o.settings.doubtEdits(victims)
	o.end(kill, victims...)
	o.startStaggered(victims)
	o.awaitPromise(g.members)
	o.expectTime(g, 0)
	o.note("correct the clock of %s", m)
	m.clockOffset.Add(-int64(offset))
}

// advanceClocks is the row "behind" of that section.
func (o *operator) advanceClocks(g *shard) {
	o.note("move all clocks forward by an hour")
	o.clients.expectLoss() // the lock expires
	for _, m := range o.machines() {
		m.clockOffset.Add(int64(time.Hour))
	}
	o.expectReason(g, "CLOCK")
	o.sleep(2 * time.Second) // until the members have reported their clocks to each other
	o.expectTime(g, 0)
	for _, each := range o.shards {
		o.command(o.leader(each), "RAFT", "SYNC-CLOCK")
	}
	o.expectTime(g, time.Hour)
}

// expectTime checks by how much the deadlines of each member are ahead of the true time.
func (o *operator) expectTime(g *shard, offset time.Duration) {
	for _, m := range g.members {
		replies := o.mustPipeline(m, []string{"SET", "timed", "1", "EX", "1000"}, []string{"EXPIRETIME", "timed"})
		got := time.Until(time.Unix(replies[1].Int, 0)) - 1000*time.Second
		if (got - offset).Abs() > 5*time.Second {
			o.failf("log time follows the clocks of a majority: it is %v ahead at %s, want %v", got, m, offset)
		}
	}
}

// rollBackWithObserver first adds a member that keeps the writes which the voters lose.
func (o *operator) rollBackWithObserver(g *shard) {
	o.start(o.addMachine(g, pick(o, learner, local)))
	o.check()
	o.rollBack(g)
}

// redirectLocal is "You edit join to name another group" in docs/local.md. That group
// starts before or after the local member.
func (o *operator) redirectLocal(g *shard) {
	m := o.addMachine(g, local)
	addresses := without(o.machines(), m)
	o.start(m)
	o.clients.setAddresses(addresses) // before any client has connected to it
	o.awaitService()
	o.command(m, "SET", "owner", "first-group")
	o.end(terminate, m)
	o.forget(m)
	neighbor := o.newNeighbor()
	isNeighborFirst := o.oneIn(2)
	if isNeighborFirst {
		o.startNeighbor(neighbor)
	}
	o.note("start %s with join %s", m, neighbor.Address())
	o.writeFile(m.confPath, setLine(o.readFile(m.confPath), "join", neighbor.Address()))
	m.Start()
	if !isNeighborFirst {
		o.awaitOwner(m, "first-group", "a local member serves its old group until the new one answers")
		o.startNeighbor(neighbor)
	}
	if o.has("resume-after-data-loss yes") {
		o.awaitOwner(m, "second-group", "a local member of a cache follows its join")
	} else {
		o.awaitOwner(m, "this may be the last copy", "a local member of a store keeps its copy, and serves nothing")
	}
	o.end(kill, m, neighbor)
	o.removeIfListed(m, g.voters())
}

// newNeighbor prepares a single node with the same template. Only the operator connects to it.
func (o *operator) newNeighbor() *machine {
	neighbor := o.newMachine(&shard{}, voter)
	o.deployTemplate(neighbor)
	return neighbor
}

func (o *operator) startNeighbor(neighbor *machine) {
	o.note("start %s as another group", neighbor)
	neighbor.Start()
	o.command(neighbor, "SET", "owner", "second-group")
}

// awaitOwner waits for a value or an error that has some text.
func (o *operator) awaitOwner(m *machine, want, promise string) {
	o.await(promiseMax, promise, func() string {
		reply, err := o.do(m, "GET", "owner")
		if !strings.Contains(reply.Text, want) {
			return fmt.Sprintf("%s answers %v, %v", m, reply, err)
		}
		return ""
	})
}

// loadOldUsers is "ACL LOAD" in docs/users.md, where a new file reaches one member late. The model
// does not know the user, which is gone again at the end.
func (o *operator) loadOldUsers(g *shard) {
	pair := some(o, 2, g.voters())
	first := pair[0]
	second := pair[1]
	saved := map[*machine]string{}
	for _, m := range pair {
		o.rewriteAt(m)
		saved[m] = o.readFile(m.usersPath)
	}
	deploy := func(m *machine, version int) {
		o.note("the aclfile of %s has version %d", m, version)
		o.writeFile(m.usersPath, saved[m]+"user guest on >guest"+strconv.Itoa(version)+" ~* +@all\n")
		o.command(m, "ACL", "LOAD")
	}
	deploy(first, 1)
	deploy(second, 1)
	deploy(first, 2)
	if o.oneIn(2) {
		o.end(terminate, second)
		o.start(second)
		o.awaitService()
	}
	o.mustPipeline(second, []string{"DEL", "probe"})
	o.note("redis-cli -h %s ACL LOAD", second)
	_, err := o.do(second, "ACL", "LOAD")
	if err == nil || !strings.Contains(err.Error(), "out of date") {
		o.failf("ACL LOAD refuses an old copy: %s answers %v", second, err)
	}
	o.expectGuest(g, "guest2", "guest1")
	deploy(first, 1) // a rollback
	o.expectGuest(g, "guest1", "guest2")
	for _, m := range pair {
		o.writeFile(m.usersPath, saved[m])
		o.command(m, "ACL", "LOAD")
	}
}

// editRevokedUser is "What a restart applies" in docs/operations.md. The model does not know this
// user either.
func (o *operator) editRevokedUser(g *shard) {
	m := pick(o, g.voters()...)
	restartWith := func(rules string) {
		o.note("edit the users of %s: user guest %s", m, rules)
		o.writeFile(m.usersPath, setLine(o.readFile(m.usersPath), "user guest", rules))
		o.end(terminate, m)
		o.start(m)
		o.awaitService()
	}
	restartWith("on >guest1 ~* +@all")
	o.expectGuest(g, "guest1", "guest2")
	o.command(pick(o, g.members...), "ACL", "SETUSER", "guest", "resetpass", ">guest2")
	if o.oneIn(2) {
		restartWith("on >guest1 ~* +@all -flushall")
		o.expectGuest(g, "guest2", "guest1")
		return
	}
	restartWith("on >guest1 >guest3 ~* +@all")
	o.expectGuest(g, "guest3", "guest1")
}

func (o *operator) expectGuest(g *shard, password, revoked string) {
	for _, m := range g.members {
		o.mustPipeline(m, []string{"DEL", "probe"}, []string{"AUTH", "guest", password})
		_, err := o.do(m, "AUTH", "guest", revoked)
		m.disconnect()
		if err == nil {
			o.failf("nothing revoked logs in: %s accepts the password %s", m, revoked)
		}
	}
}
