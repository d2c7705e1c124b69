package chaos

import (
	"errors"
	"flag"
	"path/filepath"
	"slices"
	"sync/atomic"

	"github.com/redoubt-db/redoubt/test/cluster"
	"github.com/redoubt-db/redoubt/test/lib/process"
)

// With -shards there are two groups. All keys of the workloads have one tag, whose slot moves to
// and fro without a rest, so a fault may meet any step of a move. Each fault happens to one of the
// groups.
var sharded = flag.Bool("shards", false, "run two shards, between which the keys move all the time")

const (
	movingTag, movingSlot = "{c}", "7365"
	firstTag              = "{a}" // stays in the first shard
	secondTag, secondSlot = "{b}", "3300"
	ballast               = "1500" // members of a set that moves along, so that a copy has several pages
)

// groups returns how many groups the run has.
func groups() int {
	if *sharded {
		return 2
	}
	return 1
}

// addShard starts the second group.
func (tr *harness) addShard() {
	second := &harness{T: tr.T, dir: filepath.Join(tr.dir, "second"), net: tr.net, base: voters + 1, tag: secondTag, faultMax: tr.faultMax,
		began: tr.began,
		trap:  tr.trap, clocks: slices.Clone(tr.clocks), disks: slices.Clone(tr.disks)}
	second.rig = &cluster.Rig{Binary: tr.rig.Binary, Dir: second.dir, Args: tr.rig.Args, Timeout: startMax}
	second.startGroup()
	tr.shards, tr.tag = append(tr.shards, second), firstTag
	if second.shards = tr.shards; second.disks == nil {
		tr.disks = nil
	}
	for _, args := range [][]string{
		{"EVAL", "for i=1," + ballast + " do redis.call('SADD',KEYS[1],i) end", "1", movingTag + "ballast"},
		{"RAFT", "SHARD", "ADD", second.rig.Nodes[0].Addr()},
	} {
		if _, err := tr.rig.Nodes[0].Do(args...); err != nil {
			tr.Fatal(err)
		}
	}
	_, err := second.rig.Nodes[0].Do("SCRIPT", "LOAD", bucketScript)
	if err := errors.Join(err, second.fetch(secondTag, secondSlot)); err != nil {
		tr.Fatal(err)
	}
	// Shards have neither leases nor etcd's clients, and each has its own change feed.
	tr.workloads = slices.DeleteFunc(tr.workloads, func(w workload) bool { return named(w.name, "leases,etcd,followers") })
}

// fetch returns when this group serves a slot.
func (tr *harness) fetch(tag, slot string) error {
	asked := 0
	return process.Until(startMax, func() error {
		asked++
		n := tr.voters()[asked%plainVoter] // a node that forwards would answer for the other shard
		_, err := n.Do("EXISTS", tag)
		if err != nil {
			_, _ = n.Do("RAFT", "SHARD", "MOVE", slot, n.Addr()) // it is said again until it has worked
		}
		return err
	})
}

// keepMoving moves the keys until stop is called, which returns how often they have moved.
func (tr *harness) keepMoving() (stop func() int) {
	var ended atomic.Bool
	moves := make(chan int)
	go func() {
		n := 0
		for ; *sharded && !ended.Load() && !tr.Failed(); n++ {
			tr.moving.Lock()
			if err := tr.shards[(n+1)%2].fetch(movingTag, movingSlot); err != nil {
				list, _ := tr.rig.Nodes[0].Shards()
				tr.Errorf("the slot does not move: %v\n%v", err, list)
			}
			tr.moving.Unlock()
		}
		moves <- n
	}()
	return func() int {
		ended.Store(true)
		return <-moves
	}
}

// follow sends a client to the shard that MOVED names, to the node with the same index there.
func (tr *harness) follow(c *client) {
	for i, g := range tr.shards {
		if at := slices.Index(g.voters(), c.node); at >= 0 && c.moved {
			c.close()
			c.node, c.moved = tr.shards[1-i].voters()[at], false
		}
	}
}

func shardFaults() []fault {
	if !*sharded {
		return nil
	}
	return append(stepFaults(),
		fault{"kill -9 the leaders of both shards", nothing, func(l *lane) error { return l.kill(l.leaders()...) }},
		fault{"cut the shards apart", cuts, (*lane).cutShards},
		fault{"close the connections between shards", cuts, (*lane).closeShardConnections},
		fault{"restore a shard from an old backup", nothing, (*lane).restoreShard},
		fault{"wipe a shard", nothing, (*lane).wipeShard},
		fault{"replace a shard, whose old group comes back", nothing, (*lane).replaceShard},
		fault{"re-address a shard", nothing, (*lane).readdressShard},
		fault{"freeze the member that acts for a plain client", nothing, (*lane).freezeUpstream},
	)
}

// leaders returns the leader of each shard.
func (l *lane) leaders() (list []*cluster.Node) {
	for _, g := range l.shards {
		list = append(list, (&lane{harness: g, rng: l.rng}).leader())
	}
	return list
}

func (l *lane) cutShards() (err error) {
	defer l.net.heal()
	for from := range voters + 1 {
		for to := range voters + 1 {
			err = errors.Join(err, l.net.cut(from, voters+1+to))
		}
	}
	l.sleepUpTo(3 * l.faultMax)
	return err
}
