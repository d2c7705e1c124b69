package chaos

import (
	"flag"
	"slices"

	"github.com/redoubt-db/redoubt/test/cluster"
	"github.com/redoubt-db/redoubt/test/lib/release"
)

// With -mixed, members change between an earlier release and this program. At least one voter
// always runs the release. Otherwise the upgrade would be complete, and there would be no way back.
var (
	mixed      = flag.String("mixed", "", `"last", or the number of that release, lets some members run it`)
	oldProgram = flag.String("old", "", "the program of that release; by default it is built")
)

// mixPrograms gives the release to the first node, which forms the group.
func (tr *harness) mixPrograms() {
	if *mixed == "" {
		return
	}
	r, err := release.Named(*mixed)
	switch {
	case err != nil:
		tr.Fatal(err)
	case r != release.Last():
		tr.Fatalf("release %s cannot be in a group with this program", r.Version)
	case *sharded || *replicated:
		tr.Fatal("-mixed works with one group only: `make upgrade` covers shards")
	}
	if tr.old = *oldProgram; tr.old == "" {
		if tr.old, err = r.Program(); err != nil {
			tr.Fatal(err)
		}
	}
	tr.rig.Nodes[0].Binary = tr.old
}

func mixedFaults() []fault {
	if *mixed == "" {
		return nil
	}
	stop, kill := (*lane).restart, func(l *lane, n *cluster.Node) error { return l.kill(n) }
	return []fault{
		{"stop one and switch its program", nothing, func(l *lane) error { return l.switchProgram(l.any(), stop) }},
		{"stop the leader and switch its program", nothing, func(l *lane) error { return l.switchProgram(l.leader(), stop) }},
		{"kill -9 one and switch its program", nothing, func(l *lane) error { return l.switchProgram(l.any(), kill) }},
		{"kill -9 the leader and switch its program", nothing, func(l *lane) error { return l.switchProgram(l.leader(), kill) }},
	}
}

// switchProgram restarts a voter with the other program.
func (l *lane) switchProgram(n *cluster.Node, restart func(*lane, *cluster.Node) error) error {
	if n.Binary == l.old {
		if err := l.keepOldVoter(n); err != nil {
			return err
		}
		n.Binary = ""
	} else {
		n.Binary = l.old
	}
	return restart(l, n)
}

// keepOldVoter makes sure that a voter other than n runs the release.
func (l *lane) keepOldVoter(n *cluster.Node) error {
	if l.old == "" || slices.ContainsFunc(l.voters(), func(x *cluster.Node) bool { return x != n && x.Binary == l.old }) {
		return nil
	}
	other := l.other(n)
	other.Binary = l.old
	return l.restart(other)
}
