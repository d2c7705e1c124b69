package inmemory

import (
	"bytes"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/test/lib/simnode"
)

func TestRollingRestartKeepsAllKeys(t *testing.T) {
	for _, size := range []int{2, 3} {
		simnode.Run(t, func(w *simnode.World) {
			c := startCache(w, size, "memory")
			group := c.nodes[0].Must("RAFT", "INFO").Fields()["cluster"]
			for i := range 2 * size {
				n := c.nodes[i%size]
				if i >= size {
					n.Stop()
				}
				c.restart(n)
				c.want(true, true)
				c.fill(n)
			}
			if got := c.nodes[0].Must("RAFT", "INFO").Fields()["cluster"]; got != group {
				w.T.Errorf("the group %s has become %s", group, got)
			}
			c.wantNoValuesOnDisk()
		})
	}
}

func TestRestartedMemberGetsSnapshot(t *testing.T) {
	simnode.Run(t, func(w *simnode.World) {
		c := startCache(w, 3, "memory")
		local := c.addLocal()
		for range 30 { // more than the log keeps
			c.nodes[0].Must("SET", "long", strings.Repeat("x", 1<<20))
		}
		c.leaderFirst()
		c.restart(c.nodes[1], local)
		c.awaitService(local)
		c.want(true, true, local)
		if !strings.Contains(strings.Join(w.Log(), "\n"), "Received a snapshot") {
			w.T.Error("no member has got a snapshot")
		}
		c.wantNoValuesOnDisk()
	})
}

func TestMajorityStops(t *testing.T) {
	for _, test := range []struct {
		name                       string
		size                       int
		stopped                    []int // 0 is the leader
		hasEvictable, hasProtected bool
	}{
		{"both followers", 3, []int{1, 2}, true, true},
		{"leader and follower", 3, []int{0, 1}, false, true},
		{"all", 3, []int{0, 1, 2}, false, false},
		{"single node", 1, []int{0}, false, false},
	} {
		for _, hasLocal := range []bool{false, true} {
			if hasLocal && testing.Short() && !test.hasEvictable { // only there does a local member change the way back
				continue
			}
			t.Run(fmt.Sprint(test.name, ", local ", hasLocal), func(t *testing.T) {
				simnode.Run(t, func(w *simnode.World) {
					c := startCache(w, test.size, "memory")
					var locals []*simnode.Node
					if hasLocal {
						locals = append(locals, c.addLocal())
					}
					for range 2 {
						w.Advance(time.Second)
						c.leaderFirst()
						var stopped []*simnode.Node
						for _, i := range test.stopped {
							stopped = append(stopped, c.nodes[i])
						}
						c.restart(stopped...)
						c.awaitService(locals...)
						c.want(test.hasEvictable, test.hasProtected, locals...)
						c.fill(c.nodes[0])
						c.wantNoValuesOnDisk()
					}
				})
			})
		}
	}
}

// Only etcd-port protects database 1 here.
func TestResumeKeepsKeysOfEtcd(t *testing.T) {
	simnode.Run(t, func(w *simnode.World) {
		c := startCache(w, 3, "memory", "--evict-databases", "", "--etcd-port", "2379", "--etcd-database", "1")
		w.Advance(time.Second)
		c.leaderFirst()
		c.restart(c.nodes[:2]...)
		c.want(false, true)
	})
}

// The member that was cut off has missed writes which only the two others had.
func TestForgottenWritesLeaveNoStaleValue(t *testing.T) {
	for _, isLeader := range []bool{true, false} {
		simnode.Run(t, func(w *simnode.World) {
			c := startCache(w, 3, "memory")
			w.Advance(time.Second)
			if c.leaderFirst(); !isLeader {
				c.nodes[0], c.nodes[1] = c.nodes[1], c.nodes[0]
			}
			behind, x, y := c.nodes[0], c.nodes[1], c.nodes[2]
			w.Cut(behind)
			w.Advance(3 * time.Second)
			for range 10 * keyCount { // more revisions than the drop of the keys takes
				x.Must("SET", "s0", "new")
			}
			c.maxRev = x.Must("REVISION").Int
			x.Kill()
			y.Kill()
			w.Network.Heal()
			x.Start()
			w.Advance(5 * time.Second)
			if reply, err := behind.Do("GET", "s0"); err == nil && reply.Text != "" {
				w.T.Fatalf("GET = %s, although only the vote of a restarted member makes a quorum", reply)
			}
			y.Start()
			c.awaitService()
			c.want(false, true)
		})
	}
}

func TestResumeBringsNoDeletedUserBack(t *testing.T) {
	simnode.Run(t, func(w *simnode.World) {
		c := startCache(w, 3, "memory")
		c.nodes[0].Must("ACL", "SETUSER", "former", "on", ">secret")
		w.Advance(time.Second)
		w.Cut(c.nodes[0])
		w.Advance(3 * time.Second)
		c.nodes[1].Must("ACL", "DELUSER", "former")
		c.nodes[1].Kill()
		c.nodes[2].Kill()
		w.Network.Heal()
		c.restart(c.nodes[1:]...)
		for _, n := range c.nodes {
			if users := n.Must("ACL", "USERS").String(); strings.Contains(users, "former") || !strings.Contains(users, "app") {
				w.T.Errorf("%s has the users %s", n.IP, users)
			}
		}
	})
}

// Containers get other addresses, or each other's, when they are created again.
func TestAllRestartAtOtherAddresses(t *testing.T) {
	for _, machines := range [][]int{{7}, {1, 2, 7}, {2, 3, 1}, {7, 8, 9}} {
		t.Run(fmt.Sprint(machines), func(t *testing.T) {
			simnode.Run(t, func(w *simnode.World) {
				c := startCache(w, len(machines), "memory")
				var addresses []string
				for i, n := range c.nodes {
					n.Kill()
					addresses = append(addresses, simnode.IP(machines[i])+":"+simnode.Port)
				}
				args := append(cacheArgs("memory"), "--protected-mode", "no")
				if len(machines) > 1 {
					args = append(args, "--initial-cluster", strings.Join(addresses, ","))
				}
				for i, n := range c.nodes {
					ip := simnode.IP(machines[i])
					c.nodes[i] = w.NewNode(ip, append([]string{"--bind", ip, "--raft-bind", ip}, args...)...)
					c.nodes[i].SetDisk(n.Disk())
					c.nodes[i].Start()
				}
				c.awaitService()
				c.want(false, false)
			})
		})
	}
}

func TestEditAppliesWhenAllRestart(t *testing.T) {
	for _, size := range []int{1, 3} {
		simnode.Run(t, func(w *simnode.World) {
			c := startCache(w, size, "memory")
			for _, n := range c.nodes {
				n.Args = append(n.Args, "--maxmemory", "64000000")
			}
			c.restart(c.nodes...)
			w.Advance(2 * time.Second)
			for _, n := range c.nodes {
				if got := n.Must("CONFIG", "GET", "maxmemory").Texts()[1]; got != "64000000" {
					w.T.Errorf("%s of %d has maxmemory %s", n.IP, size, got)
				}
			}
			if alarms := c.nodes[0].Must("RAFT", "ALARM", "LIST").String(); strings.Contains(alarms, "DATALOSS") != (size > 1) {
				w.T.Errorf("the alarms of %d are %s", size, alarms)
			}
		})
	}
}

func setDurability(n *simnode.Node, durability string) {
	n.Stop()
	n.Args = append(n.Args, "--durability", durability)
}

func TestGroupChangesToMemoryAndBack(t *testing.T) {
	simnode.Run(t, func(w *simnode.World) {
		c := startCache(w, 3, "replicated")
		for _, durability := range []string{"memory", "replicated"} {
			for _, n := range c.nodes {
				setDurability(n, durability)
				c.restart(n)
				c.want(true, true)
				c.fill(n)
			}
			if durability == "memory" {
				c.wantNoValuesOnDisk()
			}
		}
		c.restart(c.nodes...)
		c.want(true, true)
		for _, n := range c.nodes { // all at once
			setDurability(n, "memory")
		}
		c.restart(c.nodes...)
		c.want(true, true)
		for _, n := range c.nodes {
			setDurability(n, "fsync")
		}
		c.restart(c.nodes...)
		c.want(false, false)
	})
}

func TestStoreIsNotMovedToMemory(t *testing.T) {
	for _, args := range [][]string{{"--durability", "memory"}, cacheArgs("memory")} {
		for _, stop := range []func(*simnode.Node){(*simnode.Node).Stop, (*simnode.Node).Kill} {
			simnode.Run(t, func(w *simnode.World) {
				n := w.StartGroup(1)[0]
				n.Must("SET", "k", "v")
				stop(n)
				own := n.Args
				n.Args = append(n.Args, args...)
				n.Start()
				w.Await(time.Minute, "the node exits", func() bool { return !n.IsRunning() })
				if !strings.Contains(n.ExitReason(), "a group that does not evict keys") {
					w.T.Errorf("the node has exited with %q", n.ExitReason())
				}
				n.Args = own
				n.Start()
				if n.AwaitReady(); n.Must("GET", "k").Text != "v" {
					w.T.Error("the key is gone")
				}
			})
		}
	}
}

func TestWritesChangeNoFile(t *testing.T) {
	simnode.Run(t, func(w *simnode.World) {
		c := startCache(w, 3, "memory")
		n := c.nodes[0]
		w.Advance(5 * time.Second)
		before := c.readFiles(n)
		c.fill(n)
		n.Must("EVAL", "return redis.call('set', 'k', redis.call('time')[1], 'ex', 1)", "0")
		w.Advance(2 * time.Minute)
		if !bytes.Equal(before, c.readFiles(n)) {
			w.T.Error("the files have changed")
		}
		if got := n.Must("WAITAOF", "1", "1", "0").Elems; got[0].Int != 0 || got[1].Int != 0 {
			w.T.Errorf("WAITAOF = %v, want no disk", got)
		}
	})
}

func TestOldValuesAndLimitWithoutEviction(t *testing.T) {
	simnode.Run(t, func(w *simnode.World) {
		n := w.StartGroup(1, "--durability", "memory", "--maxmemory", "40mb")[0]
		first := strings.Repeat("a", 1<<20)
		n.Must("SET", "k", first)
		rev := fmt.Sprint(n.Must("REVISION").Int)
		n.Must("SETRANGE", "k", "0", "b")
		if n.Must("AT", rev, "GET", "k").Text != first {
			w.T.Error("AT does not return the old value")
		}
		for range 24 {
			n.Must("SET", "k", first)
		}
		w.Advance(3 * time.Second)
		if _, err := n.Do("AT", rev, "GET", "k"); err == nil || !strings.Contains(err.Error(), "COMPACTED") {
			w.T.Errorf("AT beyond the old values in memory: %v, want COMPACTED", err)
		}
		var err error
		stored := 0
		for ; err == nil && stored < 60; stored++ {
			_, err = n.Do("SET", fmt.Sprint(stored), first)
			w.Advance(200 * time.Millisecond)
		}
		if err == nil || !strings.Contains(err.Error(), "OOM") || stored < 35 || stored > 42 {
			w.T.Errorf("after %d MB: %v, want OOM at 40", stored, err)
		}
	})
}
