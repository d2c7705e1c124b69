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
	{"some machines go down", 10, always, (*operator).outage},
	{"most machines lose power", 5, onDisk(isOnlyShardOrCache), (*operator).powerOutage},
	{"a rolling restart", 3, always, (*operator).rollingRestart},
	{"some machines are cut off or frozen", 4, isGroup, (*operator).isolate},
	{"a few disks are lost", 3, toleratesFault, (*operator).loseFewDisks},
	{"most disks are lost", 4, toleratesDisaster, (*operator).loseMajorityOfDisks},
	{"all disks are lost", 1, isOnlyGroup, (*operator).loseAllDisks},
	{"the voters' disks are rolled back", 2, onDisk(isOnlyGroup), (*operator).rollBack},
	{"a member is repaired", 2, onDisk(toleratesFault), (*operator).repair},
	{"a backup is restored next to the group", 2, onDisk(toleratesDisaster), (*operator).restore},
	{"machines get new addresses", 2, isGroup, (*operator).move},
	{"a machine is added", 2, mayGrow, (*operator).add},
	{"a machine is removed", 4, hasSurplus, (*operator).remove},
	{"a voter is replaced", 3, toleratesFault, (*operator).replace},
	{"commands change settings and users", 8, always, (*operator).sendCommands},
	{"the files are edited", 8, always, (*operator).editFiles},
	{"a member rewrites its files", 3, always, (*operator).rewrite},
	{"a template replaces the files", 3, isGroup, (*operator).redeploy},
	{"a burst of writes exceeds the limit", 6, hasSmallLimit, (*operator).burst},
	{"a burst of writes exceeds the limit of a database", 6, hasSmallDatabase, (*operator).burstInDatabase},
}

// focus is what one seed is mostly about. Faults need several steps that concern the same directive
// or user, and even draws would rarely give those.
type focus struct {
	steps      []step // each as often as its weight
	directives []directive
	hasOneUser bool
}

func (o *operator) drawFocus() {
	all := o.setup.directives()
	o.focus = focus{directives: some(o, pick(o, 1, 1, 2, 3, len(all)), all), hasOneUser: o.oneIn(2)}
	for _, s := range steps {
		for range s.weight * pick(o, 1, 1, 1, 6) {
			o.focus.steps = append(o.focus.steps, s)
		}
	}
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

func (o *operator) drawStep(g *shard) step {
	for {
		if s := pick(o, o.focus.steps...); s.fits(o, g) {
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

func hasSurplus(o *operator, g *shard) bool { return len(o.removable(g)) > 0 }

func hasSmallLimit(o *operator, _ *shard) bool { return o.settings.values["maxmemory"] == plain("3mb") }

func hasSmallDatabase(o *operator, g *shard) bool {
	return o.settings.values["database-maxmemory"] == plain(smallDatabaseLimit) && !hasSmallLimit(o, g)
}
