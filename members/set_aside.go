package members

import (
	"cmp"
	"path/filepath"
	"strings"

	"github.com/redoubt-db/redoubt/internal/datadir"
	"github.com/redoubt-db/redoubt/members/internal/lifecycle"
	"github.com/redoubt-db/redoubt/sm"
)

// This file has what a node does with intact files when it becomes a new member.

// beginClearing makes the next startup delete the log and the state or set them aside, as decided,
// and join the group of d.Via.
func (l *Lifecycle) beginClearing(d lifecycle.Decision, node uint64, wantsToVote bool) (err error) {
	g, h := l.g, l.hellos[d.Via]
	if d.Action == lifecycle.SetAside {
		err = datadir.CheckMovable(g.DataDir)
	}
	if h != nil {
		err = cmp.Or(err, g.checkSemantics(h), l.takeTicket(d.Via, h))
		if err == nil {
			err = l.newMembersFile(h, wantsToVote, timingOf(g.Conf.View())).write(g.DataDir)
		}
	}
	if err == nil { // the plan is about these files
		err = datadir.Remove(g.DataDir, datadir.Resuming)
	}
	switch {
	case err != nil:
		return err
	case d.Action == lifecycle.SetAside:
		g.Log.Warn("This node sets its files aside, and starts again as a new member", "reason", d.Reason)
		return datadir.BeginMoveIntact(g.DataDir, node)
	}
	g.Log.Warn("This node discards its files, and starts again as a new member", "reason", d.Reason)
	return datadir.BeginDiscard(g.DataDir)
}

// SetAsideReason returns the reason of this node's alarm SETASIDE, or "".
func (l *Lifecycle) SetAsideReason() string { return *l.setAsideReason.Load() }

func (l *Lifecycle) findIntactCopies() {
	var withKeys, keyless, sentences []string
	for _, path := range datadir.IntactCopies(l.g.DataDir) {
		if datadir.Has(filepath.Join(path, datadir.Data), sm.KeylessName) {
			keyless = append(keyless, path)
		} else {
			withKeys = append(withKeys, path)
		}
	}
	const intro = "this member has joined a group that may lack some of its writes, and has kept its files in "
	if len(withKeys) > 0 {
		sentences = append(sentences, intro+strings.Join(withKeys, " and ")+": to read them, move the folder elsewhere, run redoubt "+
			"recover --dir on it, and start a node there on another port; otherwise delete it")
	}
	if len(keyless) > 0 {
		sentences = append(sentences, intro+strings.Join(keyless, " and ")+": with durability memory, they have users and settings, "+
			"but no keys; delete the folder unless you need those")
	}
	l.setAsideReason.Store(new(oneLine(strings.Join(sentences, "; "))))
}
