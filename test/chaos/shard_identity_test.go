package chaos

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/redoubt-db/redoubt/test/cluster"
	"github.com/redoubt-db/redoubt/test/lib/process"
)

// These faults take a whole group away. The keys of the workloads are in the other shard then, but
// the group's backup is from when it had them. So a group that serves when it must not shows old
// values, or acknowledges writes that the cluster never sees.

func (l *lane) otherShard() *harness { return l.shards[1-slices.Index(l.shards, l.harness)] }

func inOrder(steps ...func() error) error {
	for _, step := range steps {
		if err := step(); err != nil {
			return err
		}
	}
	return nil
}

func (l *lane) insisting(do func() error) func() error {
	return func() error { return process.Until(startMax, do) }
}

// withBackup takes a backup, moves the keys away, and calls lose.
func (l *lane) withBackup(lose func(file string) error) error {
	l.shards[0].moving.Lock()
	defer l.shards[0].moving.Unlock()
	file, first, other := filepath.Join(l.dir, "backup"), l.rig.Nodes[0], l.otherShard()
	defer os.Remove(file)
	return inOrder(
		func() error { return l.fetch(movingTag, movingSlot) },
		l.insisting(func() error { return first.Backup(file) }),
		l.insisting(func() error {
			err := errors.Join(other.fetch(movingTag, movingSlot), first.AwaitShards(2))
			_, stays := other.rig.Nodes[0].Do("EXISTS", movingTag)
			return errors.Join(err, stays)
		}),
		func() error {
			l.shards[0].restoreSteps.Add(1)
			defer l.shards[0].restoreSteps.Add(1)
			return lose(file)
		},
		func() error { return l.rig.AwaitVoters(voters) },
	)
}

// rejoin restores a backup on a node, and returns when that serves.
func (l *lane) rejoin(n *cluster.Node, file string) error {
	return inOrder(
		func() error { return n.Restore(file) },
		func() error { return n.Start() },
		l.insisting(func() error {
			_, refusal := n.Do("RAFT", "SHARD", "REJOIN")
			if _, err := n.Do("EXISTS", l.tag); err != nil {
				return errors.Join(refusal, err)
			}
			return nil
		}),
	)
}

// restoreInPlace replaces the group by a backup, at the same addresses.
func (l *lane) restoreInPlace(file string) error {
	l.rig.Close()
	first := l.rig.Nodes[0]
	if err := l.rejoin(first, file); err != nil {
		return err
	}
	return errors.Join(l.join(l.rig.Nodes[1], first), l.join(l.rig.Nodes[2], first))
}

func (l *lane) restoreShard() error { return l.withBackup(l.restoreInPlace) }

// wipeShard starts a new, empty group at an address of the shard, and restores the shard later.
func (l *lane) wipeShard() error {
	return l.withBackup(func(file string) error {
		n := l.rig.Nodes[plainVoter*l.rng.IntN(2)]
		l.shards[0].unclaimed.Store(n)
		defer l.shards[0].unclaimed.Store(nil)
		l.rig.Close()
		err := inOrder(
			func() error { return errors.Join(os.RemoveAll(n.Dir), os.MkdirAll(n.Dir, 0o755)) },
			func() error { return n.Start() },
			l.insisting(func() error { return refusesKeys(n, "EXISTS", l.tag) }),
		)
		if err != nil {
			return err
		}
		l.shards[0].unclaimed.Store(nil)
		l.sleepUpTo(2 * l.faultMax)
		return l.restoreInPlace(file)
	})
}

// awaitClaim keeps a client away from a new group until the other shard has claimed its address.
// That takes a moment, for which the manual promises nothing.
func (tr *harness) awaitClaim(c *client) {
	for tr.unclaimed.Load() == c.node && tr.running() {
		tr.wait(20 * time.Millisecond)
	}
}

func refusesKeys(n *cluster.Node, args ...string) error {
	if r, err := n.Do(args...); !strings.HasPrefix(r.Text, "CLUSTERDOWN") {
		return fmt.Errorf("%s: %v = %s, %v; want CLUSTERDOWN", n.Name, args, r, err)
	}
	return nil
}

// replaceShard restores the shard at another address. Then the old group starts again.
func (l *lane) replaceShard() error {
	return l.withBackup(func(file string) error {
		spare, old := l.rig.Nodes[voters], l.voters()
		l.rig.Close()
		if err := inOrder(func() error { return l.rejoin(spare, file) }, func() error { return startAll(old) }); err != nil {
			return err
		}
		for _, n := range old {
			if _, err := n.Do("SET", l.tag+"replaced", n.Name); err == nil {
				return fmt.Errorf("%s of the replaced group has acknowledged a write", n.Name)
			}
		}
		l.sleepUpTo(2 * l.faultMax)
		for _, n := range old {
			n.Kill()
		}
		for _, n := range old {
			if err := l.join(n, spare); err != nil {
				return err
			}
		}
		return inOrder(func() error { return l.rig.AwaitVoters(voters + 1) }, l.removeExtra)
	})
}

// readdressShard starts all members at new addresses. Nobody tells the other shard.
func (l *lane) readdressShard() error {
	if err := l.removeExtra(); err != nil {
		return err
	}
	l.rig.Close()
	for _, n := range l.voters() {
		if err := n.ChangePort(); err != nil {
			return err
		}
	}
	for i, n := range l.voters() {
		if err := n.Launch("--join", l.rig.Nodes[(i+1)%voters].Addr()); err != nil {
			return err
		}
	}
	for _, n := range l.voters() {
		if err := n.Srv.WaitReady(startMax); err != nil {
			return fmt.Errorf("%s: %w", n.Name, err)
		}
	}
	return inOrder(func() error { return l.rig.AwaitVoters(voters) }, l.insisting(l.isLocated))
}

// isLocated returns an error unless the other shard has the addresses of this one in its log.
func (l *lane) isLocated() error {
	list, err := l.otherShard().rig.Nodes[0].Shards()
	for _, shard := range list {
		known := strings.Fields(shard["members"])
		if !slices.ContainsFunc(l.voters(), func(n *cluster.Node) bool { return !slices.Contains(known, n.Addr()) }) {
			return nil
		}
	}
	return fmt.Errorf("the other shard lists %v, %v", list, err)
}
