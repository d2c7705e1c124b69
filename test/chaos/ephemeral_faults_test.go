package chaos

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/redoubt-db/redoubt/test/cluster"
	"github.com/redoubt-db/redoubt/test/lib/process"
)

const (
	deletedKey = cacheTag + "deleted"
	// partitionTime exceeds replace-lost-voters.
	partitionTime = 6 * time.Second
)

// cacheLoss is how many members lose data in a fault.
type cacheLoss int

const (
	losesNothing  cacheLoss = iota + 1 // a minority at most
	mayLoseQuorum                      // unless the leader survives
	losesQuorum
	losesAll
)

type cacheFault struct {
	name   string
	loss   cacheLoss
	inject func(x, y, z *cluster.Node) // gets the members in random order
}

func (c *ephemeralCache) cacheFaults() []cacheFault {
	return []cacheFault{
		{"wipe one", losesNothing, func(x, _, _ *cluster.Node) { c.launch(c.wipe(x)...) }},
		{"wipe two", losesQuorum, c.wipeTwo},
		{"wipe all", losesAll, func(x, y, z *cluster.Node) { c.launch(c.wipe(x, y, z)...) }},
		{"wipe the survivor", losesAll, func(x, y, z *cluster.Node) {
			c.launch(c.wipe(x, y)...)
			c.launch(c.wipe(z)...)
		}},
		{"kill while resuming", losesQuorum, c.killWhileResuming},
		{"power loss with a bad disk", losesQuorum, c.losePowerAndDisk},
		{"replace a machine", losesNothing, func(x, _, _ *cluster.Node) { c.replace(c.wipe(x)[0]) }},
		{"return after the replacement", losesNothing, c.returnAfterReplacement},
		{"partition all", losesNothing, func(x, y, z *cluster.Node) {
			c.cutOff(x, y)
			c.expectOutage(x, y, z)
		}},
		{"partition the survivor", losesQuorum, c.partitionSurvivor},
		{"mount one late", losesNothing, func(x, _, _ *cluster.Node) { c.mountOneByOne(x) }},
		{"mount two late", losesQuorum, func(x, y, _ *cluster.Node) { c.mountOneByOne(x, y) }},
		{"mount all late, in turn", losesAll, func(x, y, z *cluster.Node) { c.mountOneByOne(x, y, z) }},
		{"mount all late, at once", losesNothing, c.mountAtOnce},
		{"a neighbor gets an address", losesNothing, c.giveAddressToNeighbor},
		{"rolling replacement, stop first", losesNothing, func(x, y, z *cluster.Node) { c.replaceOneByOne(false, x, y, z) }},
		{"rolling replacement, start first", losesNothing, func(x, y, z *cluster.Node) { c.replaceOneByOne(true, x, y, z) }},
		{"replace all at once", losesNothing, c.replaceAllAtOnce},
		{"replace a frozen machine", losesNothing, c.replaceFrozen},
		{"give up on a newcomer", losesNothing, c.giveUpOnNewcomer},
	}
}

func (c *ephemeralCache) wipe(nodes ...*cluster.Node) []*cluster.Node {
	for _, n := range nodes {
		n.Kill()
	}
	for _, n := range nodes {
		c.must(errors.Join(os.RemoveAll(n.Dir), os.Mkdir(n.Dir, 0o700)))
	}
	return nodes
}

// wipeTwo leads to an ordinary resume, which must not alarm the operator about anything else.
func (c *ephemeralCache) wipeTwo(x, y, z *cluster.Node) {
	count := func() (alarms int) {
		for _, n := range c.members {
			log, err := os.ReadFile(filepath.Join(c.dir, n.Name+".log"))
			c.must(err)
			alarms += bytes.Count(log, []byte("Alarm FOREIGN")) + bytes.Count(log, []byte("Alarm STALLED"))
		}
		return alarms
	}
	before := count()
	c.launch(c.wipe(x, y)...)
	c.awaitWrite(z)
	if c.awaitWrite(x); count() > before {
		c.Error("a resume has raised FOREIGN or STALLED")
	}
}

// replace starts a machine with another address instead of a member.
func (c *ephemeralCache) replace(old *cluster.Node) {
	next := c.spares[0]
	c.members[slices.Index(c.members, old)], c.spares = next, append(c.spares[1:], old)
	c.launch(next)
}

// returnAfterReplacement ends with three machines again, as an autoscaler would see to.
func (c *ephemeralCache) returnAfterReplacement(x, _, _ *cluster.Node) {
	x.Kill()
	c.replace(x)
	c.awaitVoters()
	c.launch(x)
	c.awaitWrite(x)
	c.eventually(func() error {
		if role := c.mustAsk(x, "RAFT", "INFO").Fields()["role"]; role != "voter" {
			return errors.New("the member that has returned is a " + role)
		}
		return nil
	})
	c.wipe(x)
}

func (c *ephemeralCache) cutOff(nodes ...*cluster.Node) {
	for _, n := range nodes {
		i := slices.Index(c.rig.Nodes, n)
		for other := range machineCount {
			if other != i {
				c.must(errors.Join(c.net.cut(i, other), c.net.cut(other, i)))
			}
		}
	}
}

// expectOutage checks that silence is not taken for loss, and then ends the partition.
func (c *ephemeralCache) expectOutage(nodes ...*cluster.Node) {
	c.wait(partitionTime)
	for _, n := range nodes {
		if w, err := c.write(n); err == nil {
			c.Errorf("%s has no quorum, and acknowledges %+v", n.Name, w)
		}
	}
	c.net.heal()
	c.lastStart = time.Now()
}

// partitionSurvivor leaves only a member that has missed a delete.
func (c *ephemeralCache) partitionSurvivor(x, y, z *cluster.Node) {
	c.mustAsk(x, "SET", deletedKey, "old")
	c.cutOff(x)
	c.mustAsk(y, "DEL", deletedKey)
	c.wait(partitionTime)
	c.launch(c.wipe(y, z)...)
	c.expectOutage(x, y, z)
}

func (c *ephemeralCache) killWhileResuming(x, y, z *cluster.Node) {
	c.launch(c.wipe(y, z)...)
	process.Eventually(c, func() error {
		_, err := os.Stat(filepath.Join(x.Dir, "RESUMING"))
		if err != nil { // it may be over already
			_, err = askCache(y, []string{"DBSIZE"})
		}
		return err
	})
	for range 3 {
		c.wait(time.Duration(c.random.Int64N(int64(400 * time.Millisecond))))
		x.Kill()
		c.launch(x)
	}
}

// losePowerAndDisk empties the file by which a log would know that the kernel still has its end.
func (c *ephemeralCache) losePowerAndDisk(x, y, z *cluster.Node) {
	for _, n := range c.members {
		n.Kill()
	}
	for _, pattern := range []string{y.Dir + "/raft/*/*/log/deferred-syncs", z.Dir + "/raft/*/*/log/deferred-syncs", x.Dir + "/FORMAT"} {
		paths, _ := filepath.Glob(pattern)
		if len(paths) != 1 {
			c.Fatalf("%s matches %v", pattern, paths)
		}
		c.must(os.Truncate(paths[0], 0))
	}
	c.launch(x, y, z)
}
