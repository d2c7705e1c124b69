package chaos

import (
	"fmt"
	"strings"
	"time"

	"github.com/redoubt-db/redoubt/test/cluster"
)

func processFaults() []fault {
	leader := func(do func(*lane, ...*cluster.Node) error) func(*lane) error {
		return func(l *lane) error { return do(l, l.leader()) }
	}
	one := func(do func(*lane, ...*cluster.Node) error) func(*lane) error {
		return func(l *lane) error { return do(l, l.any()) }
	}
	two := func(do func(*lane, ...*cluster.Node) error) func(*lane) error {
		return func(l *lane) error { return do(l, l.two()...) }
	}
	all := func(do func(*lane, ...*cluster.Node) error) func(*lane) error {
		return func(l *lane) error { return do(l, l.rig.Running()...) }
	}
	return []fault{
		{"kill -9 the leader", nothing, leader((*lane).kill)},
		{"kill -9 one", nothing, one((*lane).kill)},
		{"kill -9 two", nothing, two((*lane).kill)},
		{"kill -9 all", nothing, all((*lane).kill)},
		{"kill -9 one again and again", nothing, (*lane).crashLoop},
		{"SIGSTOP the leader", nothing, leader((*lane).pause)},
		{"SIGSTOP one", nothing, one((*lane).pause)},
		{"SIGSTOP two", nothing, two((*lane).pause)},
		{"SIGSTOP all", nothing, all((*lane).pause)},
		{"stop the leader in order", nothing, func(l *lane) error { return l.restart(l.leader()) }},
		{"stop one after the other in order", nothing, (*lane).roll},
	}
}

func (l *lane) kill(nodes ...*cluster.Node) error {
	for _, n := range nodes {
		n.Kill()
	}
	l.sleepUpTo(l.faultMax)
	return startAll(nodes)
}

// crashLoop kills a node at all moments of its start.
func (l *lane) crashLoop() error {
	n := l.any()
	for range 2 + l.rng.IntN(4) {
		n.Kill()
		if err := n.Launch(); err != nil {
			return err
		}
		l.sleepUpTo(time.Second)
	}
	n.Kill()
	return n.Start()
}

func (l *lane) pause(nodes ...*cluster.Node) error {
	for _, n := range nodes {
		n.Pause()
	}
	l.sleepUpTo(2 * l.faultMax)
	for _, n := range nodes {
		n.Resume()
	}
	return nil
}

func (l *lane) restart(n *cluster.Node) error {
	srv := n.Srv
	if err := n.Stop(startMax); err != nil && !endedByDisk(srv.Tail()) {
		return fmt.Errorf("%s: SIGTERM: %w", n.Name, err)
	}
	l.sleepUpTo(l.faultMax)
	return n.Start()
}

// endedByDisk tells from the end of a node's log whether it says that its disk is slow, full or
// broken. Another lane may have seen to that.
func endedByDisk(log string) bool {
	return strings.Contains(log, "ended without flushing the store, as its disk") || strings.Contains(log, "Redoubt cannot go on: the disk")
}

func (l *lane) roll() error {
	for _, n := range l.voters() {
		if err := l.restart(n); err != nil {
			return err
		}
	}
	return nil
}
