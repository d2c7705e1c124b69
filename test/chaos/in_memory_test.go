package chaos

import (
	"flag"
	"slices"

	"github.com/redoubt-db/redoubt/test/cluster"
)

var inMemory = flag.Bool("memory", false, "all nodes have durability memory")

// withDurability returns the arguments of -options, and those of -memory.
func withDurability(options string) string {
	if *inMemory {
		return options + " --durability memory"
	}
	return options
}

// suitsDurability reports whether no acknowledged write may be lost in a fault. With -memory, a
// majority of the processes must survive it, and no file has values to damage.
func suitsDurability(f fault) bool {
	if !*inMemory {
		return !named(f.name, "never returns")
	}
	return !named(f.name, "kill -9 two,kill -9 all,power loss of all,damage")
}

// inMemoryFaults replaces the faults of a cache that count on keys or logs on its disks.
func (c *ephemeralCache) inMemoryFaults(faults []cacheFault) []cacheFault {
	if !*inMemory {
		return faults
	}
	restart := func(nodes ...*cluster.Node) {
		for _, n := range nodes {
			n.Kill()
		}
		c.launch(nodes...)
	}
	faults = slices.DeleteFunc(faults, func(f cacheFault) bool { return named(f.name, "power loss,mount all late") })
	return append(slices.Concat(faults, c.deadMachineFaults()),
		cacheFault{"restart one", losesNothing, func(x, _, _ *cluster.Node) { restart(x) }},
		cacheFault{"restart two", mayLoseQuorum, func(x, y, _ *cluster.Node) { restart(x, y) }},
		cacheFault{"restart all", losesQuorum, func(x, y, z *cluster.Node) { restart(x, y, z) }},
		cacheFault{"restart two, and wipe one", losesQuorum, func(x, y, z *cluster.Node) { restart(append(c.wipe(x), y, z)...) }})
}
