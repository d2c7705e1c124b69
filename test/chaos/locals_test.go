package chaos

import (
	"errors"
	"flag"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"github.com/redoubt-db/redoubt/test/cluster"
	"github.com/redoubt-db/redoubt/test/lib/process"
)

var withLocals = flag.Bool("locals", false, "add two local members, which have most clients of every second round")

const localCount = voters - 1

// addLocals starts the local members. They have a rig and a lane of their own, so their faults
// coincide with those of the voters.
func (tr *harness) addLocals() {
	if *sharded || *replicated || *mixed != "" {
		tr.Fatal("-locals works with none of -shards, -replica and -mixed")
	}
	l := &harness{T: tr.T, dir: filepath.Join(tr.dir, "locals"), net: tr.net, base: voters + 1, faultMax: tr.faultMax, trap: tr.trap,
		clocks: slices.Clone(tr.clocks), disks: slices.Clone(tr.disks)}
	var join []string
	for _, n := range tr.voters() {
		join = append(join, n.Addr())
	}
	l.rig = &cluster.Rig{Binary: tr.rig.Binary, Dir: l.dir, Timeout: startMax,
		Args: slices.Concat(tr.rig.Args, []string{"--join-as", "local", "--join", strings.Join(join, ",")})}
	for i := range localCount {
		if err := l.addNodeSite(l.base + i); err != nil {
			tr.Fatal(err)
		}
	}
	if tr.disks != nil {
		l.makeDisks()
	}
	tr.Cleanup(l.rig.Close)
	if err := startAll(l.rig.Nodes); err != nil {
		tr.Fatal(err)
	}
	tr.locals = l
}

// clientNodes returns the nodes at which the clients of this round begin.
func (tr *harness) clientNodes() []*cluster.Node {
	if tr.locals == nil || tr.round%2 == 1 {
		return tr.voters()
	}
	return slices.Concat(tr.voters()[:1], tr.locals.rig.Nodes)
}

func localFaults() []fault {
	if !*withLocals {
		return nil
	}
	// do gets the lane of the voters, that of the local members, and both local members.
	ofLocal := func(do func(group, l *lane, n, other *cluster.Node) error) func(*lane) error {
		return func(group *lane) error {
			l, i := &lane{harness: group.locals, rng: group.rng}, group.rng.IntN(localCount)
			defer l.checkAlive("a fault of a local member")
			return do(group, l, l.rig.Nodes[i], l.rig.Nodes[1-i])
		}
	}
	return []fault{
		{"a local member is killed", nothing, ofLocal(func(_, l *lane, n, _ *cluster.Node) error { return l.kill(n) })},
		{"a local member loses power", disks, ofLocal(func(_, l *lane, n, _ *cluster.Node) error { return l.powerLoss(n) })},
		{"a local member stalls", nothing, ofLocal(func(_, l *lane, n, _ *cluster.Node) error { return l.pause(n) })},
		{"a local member is cut off", cuts, ofLocal(func(_, l *lane, n, _ *cluster.Node) error { return l.isolateLocal(n) })},
		{"a local member vanishes, and a new one joins", nothing, ofLocal(func(_, _ *lane, n, _ *cluster.Node) error {
			n.Kill()
			return errors.Join(os.RemoveAll(n.Dir), os.Mkdir(n.Dir, 0o700), n.Start())
		})},
		{"a local member is cloned", nothing, ofLocal(func(_, _ *lane, n, other *cluster.Node) error {
			n.Kill()
			other.Pause()
			err := errors.Join(os.RemoveAll(n.Dir), os.CopyFS(n.Dir, os.DirFS(other.Dir)))
			other.Resume()
			return errors.Join(err, exec.Command("sync", "-f", n.Dir).Run(), n.Start()) // a power loss may follow
		})},
		{"a local member is removed, and returns with an empty directory", nothing, ofLocal(func(group, l *lane, n, _ *cluster.Node) error {
			if l.rng.IntN(2) == 0 {
				n.Pause()
			}
			_, _ = group.any().Do("RAFT", "REMOVE", n.Addr()) // another lane may have taken the quorum
			l.sleepUpTo(l.faultMax)
			n.Kill()
			return errors.Join(os.RemoveAll(n.Dir), os.Mkdir(n.Dir, 0o700), n.Start(), awaitWrite(n))
		})},
	}
}

// isolateLocal restores only its own links, since the first lane may have cut others.
func (l *lane) isolateLocal(n *cluster.Node) error {
	err := l.cutOff(true, true, n)
	l.sleepUpTo(2 * l.faultMax)
	restore := func(w *way) { w.cut = false }
	for other := range l.net.size {
		err = errors.Join(err, l.net.change(l.index(n), other, restore), l.net.change(other, l.index(n), restore))
	}
	return err
}

func awaitWrite(n *cluster.Node) error {
	return process.Until(startMax, func() error { _, err := n.Do("SET", "settled", n.Name); return err })
}

// compareLocals checks that the local members have the state of the voters.
func (tr *harness) compareLocals() error {
	if tr.locals == nil {
		return nil
	}
	return (&cluster.Rig{Nodes: slices.Concat(tr.voters(), tr.locals.rig.Nodes), Timeout: startMax}).SameState()
}

// startLocal starts a local member that runs through all faults. Its join is soon out of date.
func (c *ephemeralCache) startLocal() {
	if n := c.rig.Nodes[hostCount-1]; *withLocals {
		c.must(n.Launch("--join-as", "local", "--join", memberAddress(c.members[0])))
		c.awaitWrite(n)
	}
}

// checkLocal checks that the local member has followed the voters, and only them.
func (c *ephemeralCache) checkLocal() {
	if n := c.rig.Nodes[hostCount-1]; *withLocals {
		want := c.now().String()
		c.mustAsk(c.members[0], "SET", cacheTag+"local", want)
		if got := c.mustAsk(n, "GET", cacheTag+"local"); got.Text != want && !got.Nil { // it may be evicted
			c.Errorf("the local member reads %s, want %s", got, want)
		}
		if own, voter := c.awaitWrite(n), c.awaitWrite(c.members[0]); own.group != voter.group {
			c.Errorf("the local member is in the group %s, and the voters are in %s", own.group, voter.group)
		}
	}
}
