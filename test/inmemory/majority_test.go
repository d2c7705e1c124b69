package inmemory

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/internal/datadir"
	"github.com/redoubt-db/redoubt/test/lib/simnode"
)

// promisedTime is that in which a majority of the voters serves.
const promisedTime = 30 * time.Second

func (c *cache) awaitMajority(nodes ...*simnode.Node) {
	c.T.Helper()
	c.Await(promisedTime, "the majority serves", func() bool {
		return !slices.ContainsFunc(nodes, func(n *simnode.Node) bool { _, err := n.Do("DEL", "absent"); return err != nil })
	})
}

func (c *cache) groupOf(n *simnode.Node) string { return n.Must("RAFT", "INFO").Fields()["cluster"] }

// loseMachine makes a node's address silent, and takes it off the list.
func (c *cache) loseMachine(n *simnode.Node) {
	n.Kill()
	c.Cut(n)
	c.nodes = slices.DeleteFunc(c.nodes, func(other *simnode.Node) bool { return other == n })
}

func TestLeaderOutlivesRestartAfterLostMachine(t *testing.T) {
	for _, durability := range []string{"memory", "replicated"} {
		t.Run(durability, func(t *testing.T) {
			simnode.Run(t, func(w *simnode.World) {
				c := startCache(w, 3, durability)
				w.Advance(time.Second)
				c.leaderFirst()
				group := c.groupOf(c.nodes[0])
				follower := c.nodes[1]
				follower.PowerLoss() // while syncs are deferred
				c.loseMachine(c.nodes[2])
				for range 2 {
					follower.Start()
					c.awaitMajority(c.nodes...)
					c.want(true, true)
					c.fill(follower)
					follower.Stop()
				}
				if got := c.groupOf(c.nodes[0]); got != group {
					w.T.Errorf("the group %s has become %s", group, got)
				}
			})
		})
	}
}

func TestMajorityResumesWithoutLeadersMachine(t *testing.T) {
	for _, test := range []struct {
		durability   string
		restarted    int
		hasProtected bool
	}{{"memory", 1, true}, {"memory", 2, false}, {"replicated", 2, true}} {
		t.Run(fmt.Sprint(test.durability, test.restarted), func(t *testing.T) {
			simnode.Run(t, func(w *simnode.World) {
				c := startCache(w, 3, test.durability, "--replace-lost-voters", "30")
				local := c.addLocal()
				w.Advance(2 * time.Second)
				c.leaderFirst()
				c.nodes[0].Must("SET", "unsynced", "1")
				for _, n := range c.nodes[1:][:test.restarted] {
					n.PowerLoss()
					n.Start()
				}
				c.loseMachine(c.nodes[0])
				c.awaitMajority(c.nodes[0], c.nodes[1], local)
				c.want(false, test.hasProtected, local)

				fresh := w.AddNode(append(cacheArgs(test.durability), "--join", c.nodes[0].Address())...)
				fresh.Start()
				c.nodes = append(c.nodes, fresh)
				c.awaitService()
			})
		})
	}
}

// A request to a silent machine takes a second to fail, and a resume takes several rounds of
// requests. The rest of the promised time is for slow machines.
func TestSilentMachineDelaysNoResume(t *testing.T) {
	const limit = 14 * time.Second
	simnode.Run(t, func(w *simnode.World) {
		c := startCache(w, 3, "memory")
		w.Advance(time.Second)
		c.leaderFirst()
		c.loseMachine(c.nodes[0])
		c.nodes[1].Kill()
		c.nodes[1].Start()
		start := w.Now()
		w.Await(promisedTime, "the survivor resumes", func() bool { return hasLogged(w, c.nodes[0], "Alarm DATALOSS") })
		took := w.Now() - start
		if took > limit {
			w.T.Errorf("the survivor serves after %v, want at most %v", took, limit)
		}
	})
}

// The leader still runs beyond a partition, and has writes that the majority lacks.
func TestAbsentLeaderServesNothingOld(t *testing.T) {
	simnode.Run(t, func(w *simnode.World) {
		c := startCache(w, 3, "memory")
		w.Advance(time.Second)
		c.leaderFirst()
		absent := c.nodes[0]
		behind := c.nodes[1]
		restarted := c.nodes[2]
		w.Cut(behind)
		absent.Must("SET", "s0", "lost")
		restarted.Kill()
		w.Network.Heal()
		w.Cut(absent)
		restarted.Start()
		c.awaitMajority(behind, restarted)
		if got := behind.Must("GET", "s0").Text; got != "" {
			w.T.Fatalf("GET = %.30q after a write was lost", got)
		}
		c.fill(behind)
		w.Network.Heal()
		w.Await(promisedTime, "the absent member serves", func() bool {
			reply, err := absent.Do("GET", "s0")
			if err == nil && reply.Text != c.value(0) {
				w.T.Fatalf("GET = %.30q, want %.30q", reply.Text, c.value(0))
			}
			return err == nil
		})
		c.awaitService()
		c.want(true, true)
	})
}

// The survivor resumes, and is cut off before the other member of its majority has followed. That
// one then reaches the former leader, which it could elect.
func TestPledgedMemberElectsNoLeader(t *testing.T) {
	simnode.Run(t, func(w *simnode.World) {
		c := startCache(w, 3, "memory")
		w.Advance(time.Second)
		c.leaderFirst()
		leader := c.nodes[0]
		survivor := c.nodes[1]
		pledged := c.nodes[2]
		w.Cut(leader)
		pledged.Kill()
		pledged.Start()
		w.Await(promisedTime, "the survivor resumes", func() bool {
			return slices.ContainsFunc(w.Log(), func(line string) bool { return strings.Contains(line, "resumes its group") })
		})
		w.Network.Heal()
		w.Cut(survivor)
		for range 2 {
			w.Advance(15 * time.Second)
			_, err := leader.Do("SET", "k", "old group")
			if err == nil {
				w.T.Fatal("the old group serves next to the new one")
			}
			pledged.Kill()
			pledged.Start()
		}
		survivor.Must("SET", "k", "new group")
		w.Network.Heal()
		c.awaitService()
		c.want(false, true)
	})
}

// The former leader returns after the pledge, but before the resume.
func TestPledgeEndsWhenTheLeaderReturns(t *testing.T) {
	simnode.Run(t, func(w *simnode.World) {
		c := startCache(w, 3, "memory")
		w.Advance(time.Second)
		c.leaderFirst()
		group := c.groupOf(c.nodes[0])
		pledged := c.nodes[2]
		w.Cut(c.nodes[0])
		pledged.Kill()
		pledged.Start()
		w.Await(promisedTime, "a member has pledged itself", func() bool { return datadir.Has(pledged.Dir(), datadir.Pledged) })
		w.Network.Heal()
		c.awaitService()
		c.want(true, true)
		if c.groupOf(pledged) != group || datadir.Has(pledged.Dir(), datadir.Pledged) {
			w.T.Error("the group has resumed, or the pledge has stayed")
		}
	})
}

func TestCacheReturnsAfterItsFirstPassword(t *testing.T) {
	simnode.Run(t, func(w *simnode.World) {
		c := startCache(w, 3, "memory")
		votersAt := func(n *simnode.Node) int {
			conn, err := w.Connect(n.Address())
			if err != nil {
				return 0
			}
			defer conn.Close()
			_, _ = conn.Do("AUTH", "pw")
			if reply, err := conn.Do("DEL", "absent"); err != nil || reply.Err() != nil {
				return 0
			}
			reply, _ := conn.Do("RAFT", "MEMBERS")
			return strings.Count(reply.String(), `"voter"`)
		}
		restart := func(nodes ...*simnode.Node) {
			w.Advance(2 * time.Second)
			for _, n := range nodes {
				n.Kill()
				n.Args = append(n.Args, "--requirepass", "pw")
			}
			for _, n := range nodes {
				n.Start()
			}
			w.Await(promisedTime, "all nodes vote and serve", func() bool {
				return !slices.ContainsFunc(c.nodes, func(n *simnode.Node) bool { return votersAt(n) != len(c.nodes) })
			})
		}
		for _, n := range c.nodes {
			restart(n)
		}
		restart(c.nodes...)
		restart(c.nodes...)
		w.Advance(2 * time.Second)
		if slices.ContainsFunc(c.nodes, func(n *simnode.Node) bool { return datadir.Has(n.Dir(), datadir.Ticket) }) {
			w.T.Error("a member has kept its ticket")
		}
	})
}
