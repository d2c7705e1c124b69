package group

import "slices"

// step is something that happens to a group, with all that the manual says to do about it.
type step struct {
	name   string
	weight int
	fits   func(*operator, *shard) bool
	run    func(*operator, *shard)
}

var steps = []step{
	{"faults overlap", 24, toleratesFault, (*operator).storm},
	{"some machines go down", 10, always, (*operator).outage},
	{"most machines lose power", 5, onDisk(isOnlyShardOrCache), (*operator).powerOutage},
	{"a rolling restart", 3, always, (*operator).rollingRestart},
	{"some machines are cut off or frozen", 4, isGroup, (*operator).isolate},
	{"a few disks are lost", 3, toleratesFault, withJoinLogin((*operator).loseFewDisks)},
	{"most disks are lost", 4, toleratesDisaster, withJoinLogin((*operator).loseMajorityOfDisks)},
	{"all disks are lost", 1, isOnlyGroup, withJoinLogin((*operator).loseAllDisks)},
	{"the voters' disks are rolled back", 2, onDisk(isOnlyGroup), withJoinLogin((*operator).rollBack)},
	{"a member is repaired", 2, onDisk(toleratesFault), withJoinLogin((*operator).repair)},
	{"a backup is restored next to the group", 2, onDisk(toleratesDisaster), withJoinLogin((*operator).restore)},
	{"a copy of a directory is started", 1, onDisk(mayBeCopied), (*operator).startCopy},
	{"a volume is mounted late", 2, toleratesFault, withJoinLogin((*operator).mountAfterStartup)},
	{"a member without a list loses its disk", 1, toleratesDisaster, withJoinLogin((*operator).loseDiskAndList)},
	{"a learner is promoted", 4, mayPromote, (*operator).promote},
	{"machines get new addresses", 2, isGroup, (*operator).move},
	{"a machine is added", 2, mayGrow, (*operator).add},
	{"a machine is removed", 4, hasSurplus, (*operator).remove},
	{"a voter is replaced", 3, toleratesFault, (*operator).replace},
	{"commands change settings and users", 8, always, (*operator).sendCommands},
	{"the files are edited", 8, always, (*operator).editFiles},
	{"the files get a first password", 20, hasNoPassword, (*operator).addPassword},
	{"a cache changes its durability", 2, mayChangeDurability, (*operator).changeDurability},
	{"a member rewrites its files", 3, always, (*operator).rewrite},
	{"a template replaces the files", 3, isGroup, (*operator).redeploy},
	{"a burst of writes exceeds the limit", 6, hasSmallLimit, (*operator).burst},
	{"a burst of writes exceeds the limit of a database", 6, hasSmallDatabase, (*operator).burstInDatabase},
}

// stepsWhileDead are drawn instead while a dead machine has no replacement.
var stepsWhileDead = []step{
	{"faults overlap", 8, always, (*operator).storm},
	{"a dead machine is replaced", 6, always, (*operator).replaceDead},
	{"a dead machine returns", 3, always, (*operator).reviveDead},
	{"commands change settings and users", 1, always, (*operator).sendCommands},
	{"the files are edited", 1, always, (*operator).editFiles},
	{"a burst of writes exceeds the limit", 1, hasSmallLimit, (*operator).burst},
}

// focus is what one seed is mostly about. Faults need several steps that concern the same directive
// or user, and even draws would rarely give those.
type focus struct {
	steps, stepsWhileDead []step // each as often as its weight
	directives            []directive
	hasOneUser            bool
}

func (o *operator) drawFocus() {
	all := o.setup.directives()
	o.focus = focus{directives: some(o, pick(o, 1, 1, 2, 3, len(all)), all), hasOneUser: o.oneIn(2)}
	o.focus.steps = o.weigh(steps)
	o.focus.stepsWhileDead = o.weigh(stepsWhileDead)
}

func (o *operator) weigh(steps []step) (weighed []step) {
	for _, s := range steps {
		weighed = append(weighed, slices.Repeat([]step{s}, s.weight*pick(o, 1, 1, 1, 6))...)
	}
	return weighed
}

func (o *operator) drawDirectives(count int) []directive {
	return some(o, min(count, len(o.focus.directives)), o.focus.directives)
}

// drawUser returns one of some users, or a new name.
func (o *operator) drawUser(users []string) string {
	if o.focus.hasOneUser && slices.Contains(users, "shop") {
		return "shop"
	}
	return pick(o, append(users, o.newName("user"))...)
}

// drawShard stays with a shard that has a dead machine.
func (o *operator) drawShard() *shard {
	if i := slices.IndexFunc(o.shards, func(g *shard) bool { return len(g.dead) > 0 }); i >= 0 {
		return o.shards[i]
	}
	return pick(o, o.shards...)
}

func (o *operator) drawStep(g *shard) step {
	if len(g.dead) > 0 {
		return o.drawFitting(g, o.focus.stepsWhileDead)
	}
	return o.drawFitting(g, o.focus.steps)
}

func (o *operator) drawFitting(g *shard, choices []step) step {
	for {
		if s := pick(o, choices...); s.fits(o, g) {
			return s
		}
	}
}

func onDisk(fits func(*operator, *shard) bool) func(*operator, *shard) bool {
	return func(o *operator, g *shard) bool { return !o.setup.isInMemory() && fits(o, g) }
}

func always(*operator, *shard) bool { return true }

func isGroup(_ *operator, g *shard) bool { return !g.isSingle }

func isOnlyGroup(o *operator, g *shard) bool { return len(o.shards) == 1 && len(g.voters()) > 1 }

func toleratesFault(_ *operator, g *shard) bool { return len(g.voters()) >= 3 }

// The steps after a store's loss of a shard are not simulated.
func isOnlyShardOrCache(o *operator, _ *shard) bool {
	return len(o.shards) == 1 || o.has("resume-after-power-loss yes") && o.has("resume-after-data-loss yes")
}

func toleratesDisaster(o *operator, g *shard) bool { return toleratesFault(o, g) && len(o.shards) == 1 }

func mayGrow(o *operator, _ *shard) bool { return len(o.machines()) < 6 }

func hasNoPassword(o *operator, _ *shard) bool { return o.setup.password == "" && len(o.shards) == 1 }

func mayPromote(o *operator, g *shard) bool {
	return !o.setup.isInit() && !o.keepsSize() && len(g.learners()) > 0
}

func hasSurplus(o *operator, g *shard) bool { return len(o.removable(g)) > 0 }

func hasSmallLimit(o *operator, _ *shard) bool { return o.settings.values["maxmemory"] == plain("3mb") }

func hasSmallDatabase(o *operator, g *shard) bool {
	return o.settings.values["database-maxmemory"] == plain(smallDatabaseLimit) && !hasSmallLimit(o, g)
}
