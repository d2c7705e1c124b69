package chaos

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/redoubt-db/redoubt/test/cluster"
	"github.com/redoubt-db/redoubt/test/lib/process"
)

func diskFaults() []fault {
	return []fault{
		{"power loss of one", disks, func(l *lane) error { return l.powerLoss(l.any()) }},
		{"power loss of the leader", disks, func(l *lane) error { return l.powerLoss(l.leader()) }},
		{"power loss of all", disks, (*lane).powerLossOfAll},
		{"power loss of one while another is cut off", disksAndCuts, (*lane).powerLossInPartition},
		{"the disk of one fails", disks, func(l *lane) error { return l.failDisk(l.any()) }},
		{"the leader's disk is stuck", disks, func(l *lane) error { return l.stick(l.leader()) }},
		{"the disk of one is stuck", disks, func(l *lane) error { return l.stick(l.any()) }},
		{"the leader's disk is slow", disks, func(l *lane) error { return l.slowDisks(l.leader()) }},
		{"all disks are slow", disks, func(l *lane) error { return l.slowDisks(l.voters()...) }},
		{"the leader is killed while all disks are slow", disks, func(l *lane) error {
			leader := l.leader()
			leader.Kill()
			return errors.Join(l.slowDisks(l.voters()...), leader.Start())
		}},
		{"the disk of one is full", disks, func(l *lane) error { return l.fillDisk(l.any()) }},
		{"the leader's disk is full", disks, func(l *lane) error { return l.fillDisk(l.leader()) }},
	}
}

func (l *lane) disk(n *cluster.Node) *disk { return l.disks[l.index(n)] }

// powerLoss kills processes and drops everything from their disks that was not synced.
func (l *lane) powerLoss(nodes ...*cluster.Node) error {
	for _, n := range nodes {
		n.Kill()
		if err := l.disk(n).losePower(); err != nil {
			return err
		}
	}
	for _, n := range nodes {
		if err := l.disk(n).again(); err != nil {
			return err
		}
	}
	l.sleepUpTo(l.faultMax)
	return startAll(nodes)
}

// powerLossOfAll cuts the power of all machines. Members that defer their syncs promise nothing if
// that happens at once. So one goes first, and the others follow as soon as they have noticed.
func (l *lane) powerLossOfAll() error {
	nodes := l.rig.Running()
	if !strings.Contains(*extraOptions, "replicated") {
		return l.powerLoss(nodes...)
	}
	first := l.any()
	first.Kill()
	for _, n := range l.rig.Running() {
		err := process.Until(startMax, func() error {
			if reply, err := n.Do("INFO", "persistence"); err != nil || !strings.Contains(reply.String(), "syncs_deferred:0") {
				return fmt.Errorf("%s defers its syncs although %s is down: %v", n.Name, first.Name, err)
			}
			return nil
		})
		if err != nil {
			return err
		}
	}
	return l.powerLoss(nodes...)
}

// powerLossInPartition lets the leader commit with one follower only, and cuts the power of one of
// these two. The other one is then cut off, so the two members that lack entries meet alone.
func (l *lane) powerLossInPartition() error {
	nodes := slices.Clone(l.voters())
	l.rng.Shuffle(len(nodes), func(i, j int) { nodes[i], nodes[j] = nodes[j], nodes[i] })
	isolate := func(n *cluster.Node) (err error) {
		for _, other := range nodes {
			if other != n {
				err = errors.Join(err, l.net.cut(l.index(n), l.index(other)), l.net.cut(l.index(other), l.index(n)))
			}
		}
		return err
	}
	defer l.net.heal()
	lagging, crashing, complete := nodes[0], nodes[1], nodes[2]
	if err := isolate(lagging); err != nil {
		return err
	}
	l.sleepUpTo(100 * time.Millisecond)
	crashing.Kill()
	if err := errors.Join(l.disk(crashing).losePower(), l.disk(crashing).again()); err != nil {
		return err
	}
	l.net.heal()
	if err := errors.Join(isolate(complete), crashing.Launch()); err != nil {
		return err
	}
	l.sleepUpTo(3 * l.faultMax)
	l.net.heal()
	return crashing.Srv.WaitReady(startMax)
}

// failDisk makes every request to the disk fail. The process has to notice and end.
func (l *lane) failDisk(n *cluster.Node) error {
	if err := l.disk(n).fail(); err != nil {
		return err
	}
	select {
	case <-n.Srv.Done():
	case <-time.After(startMax / 2):
		return fmt.Errorf("%s goes on though its disk failed:\n%s", n.Name, n.Srv.Tail())
	}
	n.Kill()
	if err := l.disk(n).again(); err != nil {
		return err
	}
	return n.Start()
}

// stick makes writes to the disk wait.
func (l *lane) stick(n *cluster.Node) error {
	d := l.disk(n)
	if err := d.freeze(); err != nil {
		return err
	}
	l.sleepUpTo(3 * l.faultMax)
	return d.thaw()
}

// slowDisks lets disks write only for a moment, every 100 to 700 ms.
func (l *lane) slowDisks(nodes ...*cluster.Node) (err error) {
	delay := time.Duration(100+l.rng.IntN(600)) * time.Millisecond
	for end := time.Now().Add(3 * l.faultMax); time.Now().Before(end) && err == nil; l.wait(time.Millisecond) {
		for _, n := range nodes {
			err = errors.Join(err, l.disk(n).freeze())
		}
		l.wait(delay)
		for _, n := range nodes {
			err = errors.Join(err, l.disk(n).thaw())
		}
	}
	return err
}

// fillDisk fills the disk. The process may refuse writes, or end.
func (l *lane) fillDisk(n *cluster.Node) error {
	d := l.disk(n)
	err := d.fill()
	if err != nil {
		return err
	}
	l.sleepUpTo(3 * l.faultMax)
	if err := d.empty(); err != nil {
		return err
	}
	select {
	case <-n.Srv.Done():
		l.Logf("          %s ended: %s", n.Name, lastLine(n.Srv.Tail()))
		n.Kill()
		return n.Start()
	case <-time.After(l.faultMax): // a node whose write has just failed takes a moment to exit
		return nil
	}
}

func lastLine(text string) string { return text[strings.LastIndexByte(text, '\n')+1:] }
