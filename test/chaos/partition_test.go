package chaos

import (
	"slices"
	"time"

	"github.com/redoubt-db/redoubt/test/cluster"
)

func networkFaults() []fault {
	return []fault{
		{"cut off the leader", cuts, func(l *lane) error { return l.isolate(true, true, l.leader()) }},
		{"cut off one", cuts, func(l *lane) error { return l.isolate(true, true, l.any()) }},
		{"cut off all from each other", cuts, func(l *lane) error { return l.isolate(true, true, l.rig.Nodes...) }},
		{"the leader hears nothing", cuts, func(l *lane) error { return l.isolate(false, true, l.leader()) }},
		{"the leader is not heard", cuts, func(l *lane) error { return l.isolate(true, false, l.leader()) }},
		{"one is not heard", cuts, func(l *lane) error { return l.isolate(true, false, l.any()) }},
		{"cut off one for longer than caches may be stale", minutesAndCuts, (*lane).isolateLong},
		{"a ring with one gap", cuts, (*lane).gap},
		{"the network comes and goes", cuts, (*lane).flap},
	}
}

// isolate drops all messages from nodes, or to them, or both, for some time.
func (l *lane) isolate(sends, receives bool, nodes ...*cluster.Node) error {
	defer l.net.heal()
	for _, n := range nodes {
		if err := l.cutOff(sends, receives, n); err != nil {
			return err
		}
	}
	l.sleepUpTo(2 * l.faultMax)
	return nil
}

func (l *lane) isolateLong() error {
	defer l.net.heal()
	err := l.cutOff(true, true, l.any())
	l.wait(staleMax + 2*l.faultMax)
	return err
}

func (l *lane) cutOff(sends, receives bool, n *cluster.Node) error {
	i := l.index(n)
	for other := range l.net.size {
		if other == i {
			continue
		}
		if sends {
			if err := l.net.cut(i, other); err != nil {
				return err
			}
		}
		if receives {
			if err := l.net.cut(other, i); err != nil {
				return err
			}
		}
	}
	return nil
}

// gap cuts two nodes off from each other, while both reach the third.
func (l *lane) gap() error {
	defer l.net.heal()
	a := l.rng.IntN(voters)
	b := (a + 1) % voters
	if err := l.net.cut(l.base+a, l.base+b); err != nil {
		return err
	}
	if err := l.net.cut(l.base+b, l.base+a); err != nil {
		return err
	}
	l.sleepUpTo(2 * l.faultMax)
	return nil
}

// flap cuts off one node after the other, each for a moment, so that quorums change all the time.
func (l *lane) flap() error {
	for range 3 + l.rng.IntN(8) {
		if err := l.cutOff(true, true, l.any()); err != nil {
			return err
		}
		l.sleepUpTo(700 * time.Millisecond)
		l.net.heal()
		l.sleepUpTo(300 * time.Millisecond)
	}
	return nil
}

// secondaryFaults happen concurrently with faults of nodes.
func secondaryFaults() []fault {
	return slices.Concat([]fault{
		{"slow links everywhere", slow, func(l *lane) error { return l.slow(func(from, to int) bool { return true }) }},
		{"slow links of one", slow, func(l *lane) error {
			i := l.index(l.any())
			return l.slow(func(from, to int) bool { return from == i || to == i })
		}},
		{"a slow link one way", slow, func(l *lane) error {
			i, k := l.index(l.any()), l.index(l.any())
			return l.slow(func(from, to int) bool { return from == i && to == k })
		}},
		{"slow links with little bandwidth", slow, func(l *lane) error {
			return l.impairAll(quality{bytesPerSecond: 250_000 << l.rng.IntN(6)})
		}},
		{"a firewall drops established connections", slow, func(l *lane) error { return l.impairAll(quality{dropsOldFlows: true}) }},
		{"clients are cut off", nothing, (*lane).hangUp},
		{"compact the past", nothing, (*lane).compactHistory},
		{"hand over the leadership", nothing, (*lane).handOver},
		{"snapshot everywhere", nothing, (*lane).snapshots},
	}, clockFaults())
}

// slow delays, loses, doubles and reorders packets for some time.
func (l *lane) slow(which func(from, to int) bool) error {
	q := quality{delay: time.Duration(1+l.rng.IntN(60)) * time.Millisecond, lost: l.rng.Float64() * 0.05, doubled: l.rng.Float64() * 0.02,
		overtaking: l.rng.Float64() * 0.05}
	q.jitter = time.Duration(l.rng.Int64N(int64(q.delay)))
	if l.rng.IntN(3) == 0 {
		q = quality{delay: q.delay, jitter: q.jitter} // slow, and nothing else
	}
	l.Logf("          %s", q)
	return l.impair(q, which)
}

func (l *lane) impairAll(q quality) error {
	return l.impair(q, func(from, to int) bool { return true })
}

func (l *lane) impair(q quality, which func(from, to int) bool) error {
	defer l.net.restore()
	if err := l.net.impair(q, which); err != nil {
		return err
	}
	l.sleepUpTo(4 * l.faultMax)
	return nil
}

// hangUp ends all connections of clients with one node.
func (l *lane) hangUp() error {
	_, _ = l.any().Do("CLIENT", "KILL", "TYPE", "normal")
	return nil
}

func (l *lane) compactHistory() error {
	n := l.any()
	if r, err := n.Do("REVISION"); err == nil {
		_, _ = n.Do("COMPACT", r.String()[len("(integer) "):])
	}
	return nil
}

func (l *lane) handOver() error {
	_, _ = l.any().Do("RAFT", "TRANSFER") // the request may be refused, for example if the others have not answered recently
	return nil
}

func (l *lane) snapshots() error {
	for _, n := range l.voters() {
		_, _ = n.Do("RAFT", "SNAPSHOT")
	}
	return nil
}
