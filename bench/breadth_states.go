package main

import (
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/redoubt-db/redoubt/test/cluster"
)

// This file has the kinds of the table "breadth" that restart their servers, or need a group.

const (
	kindRestart = "after a restart"
	kindLoading = "loading small collections"
	kindLone    = "lone commands in a group"
	kindIdle    = "idle"

	idleSettleTime = 12 * time.Second
	idleTime       = 10 * time.Second
)

var (
	storedPages      = repeatedCall{"SET page:# <1500B>", 60_000, 200, 1}
	smallCollections = []repeatedCall{
		{"HSET user:<new> [ field# <10B> ]", 20_000, 200, 12}, {"SADD tags:<new> [ # ]", 20_000, 200, 15},
		{"RPUSH feed:<new> [ # ]", 20_000, 200, 25},
	}
)

// startFilled starts a node for each contender.
func (b *breadthBench) startFilled(data ...repeatedCall) (nodes []*cluster.Node) {
	for _, c := range b.contenders {
		node := b.startNode(c.command("", ""))
		for _, call := range data {
			b.send(b.dial(node.Addr()), call, 0, 0)
		}
		if c.isPeer {
			b.dial(node.Addr()).do("SAVE")
		}
		nodes = append(nodes, node)
	}
	return nodes
}

// startupCPU starts a node, and returns its CPU time until it has finished its background work.
func startupCPU(node *cluster.Node) time.Duration {
	check(node.Start())
	servers := group{node.Srv}
	servers.awaitIdle()
	return servers.cpu()
}

func (b *breadthBench) afterRestart() {
	nodes, keys := b.startFilled(storedPages), b.scaled(storedPages.count)
	restarted := func(i int) (group, *client) {
		check(nodes[i].Stop(waitMax))
		startupCPU(nodes[i])
		return group{nodes[i].Srv}, b.dial(nodes[i].Addr())
	}
	b.addTimes(kindRestart, "`GET` of each string", func(i int) time.Duration {
		servers, c := restarted(i)
		return servers.cpuFor(func() { b.send(c, repeatedCall{"GET page:<old>", storedPages.count, 100, 1}, 0, keys) })
	})
	b.addTimes(kindRestart, "`BGSAVE`", func(i int) time.Duration {
		servers, c := restarted(i)
		return servers.cpuFor(func() {
			c.do("BGSAVE")
			c.awaitInfo("rdb_bgsave_in_progress", 0)
		}) + servers.childrenCPU()
	})
}

// loading compares each way to get the data into memory with the peer's startup from its dump.
func (b *breadthBench) loading() {
	nodes := b.startFilled(smallCollections...)
	restart := func(i int) time.Duration {
		check(nodes[i].Stop(waitMax))
		return startupCPU(nodes[i])
	}
	b.addTimes(kindLoading, "restart", restart)
	inNewNode := func(prepare func(i int, dir string) time.Duration) func(int) time.Duration {
		return func(i int) time.Duration {
			if b.contenders[i].isPeer {
				return restart(i)
			}
			node := must(b.newRig(b.contenders[i].command("", "")).Add())
			defer node.Kill()
			return prepare(i, node.Dir) + startupCPU(node)
		}
	}
	dump := must(os.ReadFile(filepath.Join(nodes[1].Dir, "dump.rdb")))
	b.addTimes(kindLoading, "import at the first startup", inNewNode(func(_ int, dir string) time.Duration {
		check(os.MkdirAll(dir, 0o700))
		check(os.WriteFile(filepath.Join(dir, "dump.rdb"), dump, 0o600))
		return 0
	}))
	b.addTimes(kindLoading, "`redoubt restore` and startup", inNewNode(func(i int, dir string) time.Duration {
		file, program := filepath.Join(b.tempDir(), "backup"), b.contenders[i].program
		b.toolCPU(program, "backup", "--from", nodes[i].Addr(), "--out", file)
		return b.toolCPU(program, "restore", "--from", file, "--dir", dir)
	}))
}

// startGroups starts three members with -conf for Redoubt, and a master with two replicas for the
// peer.
func (b *breadthBench) startGroups() (groups []group) {
	for _, c := range b.contenders {
		if c.isPeer {
			groups = append(groups, b.startWithReplicas(c.command("", "")))
		} else {
			groups = append(groups, b.start(b.asCache(c.program), 3))
		}
	}
	return groups
}

// loneCommands sends one command at a time, as most applications do. Those for the peer all go to
// its master.
func (b *breadthBench) loneCommands() {
	groups := b.startGroups()
	for at, member := range []string{"the leader", "a follower"} {
		var clients []*client
		for i, g := range groups {
			if b.contenders[i].isPeer {
				g = g[:1]
			}
			clients = append(clients, b.dial(g[min(at, len(g)-1)].Addr))
		}
		for _, text := range []string{"SET key:# <300B> EX 600", "GET key:#", "HSET object:# state <40B>", "PUBLISH channel <100B>"} {
			call := repeatedCall{text, 2000, 1, 1}
			b.addTimes(kindLone, call.title()+" at "+member, func(i int) time.Duration {
				return groups[i].cpuFor(func() { b.send(clients[i], call, 0, 0) }) / time.Duration(b.scaled(call.count))
			})
		}
	}
}

// idle counts the voluntary context switches of all threads. The peer writes nothing, so the bytes
// have no ratio, and follow the name.
func (b *breadthBench) idle() {
	var singles []group
	for _, c := range b.contenders {
		singles = append(singles, b.start(c.command("", ""), 1))
	}
	all := [][]group{singles, b.startGroups()}
	time.Sleep(b.scaledTime(idleSettleTime))
	var wakeups [2][]float64
	var written [2]int64
	add := func(sign int64) {
		for i, groups := range all {
			written[i] += sign * groups[0].writtenBytes()
			for j, g := range groups {
				wakeups[i][j] += float64(sign*g.wakeups()) / b.scaledTime(idleTime).Seconds()
			}
		}
	}
	wakeups[0], wakeups[1] = make([]float64, len(singles)), make([]float64, len(singles))
	add(-1)
	time.Sleep(b.scaledTime(idleTime))
	add(1)
	for i, name := range []string{"a single node", "a group of three"} {
		name = fmt.Sprintf("wake-ups per second of %s, which wrote %d bytes", name, written[i])
		b.rows = append(b.rows, breadthRow{kindIdle, name, wakeups[i], number})
	}
}
