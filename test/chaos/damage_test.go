package chaos

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/redoubt-db/redoubt/test/cluster"
	"github.com/redoubt-db/redoubt/test/lib/process"
)

func damageFaults() []fault {
	return []fault{
		{"damage a file of one", minutes, func(l *lane) error { return l.damage(l.any()) }},
		{"damage a file of the leader", minutes, func(l *lane) error { return l.damage(l.leader()) }},
		{"damage two", minutes, (*lane).damageTwo},
	}
}

// damage restarts a member with a damaged file, and may kill it during its repair. Damage to bytes
// that the node does not read soon would add to a later fault, so redoubt repair removes that.
func (l *lane) damage(n *cluster.Node) error {
	if n.Binary != "" { // an earlier release
		return nil
	}
	oldID, err := l.awaitVoterID(n)
	if err != nil {
		return err
	}
	n.Kill()
	what, err := l.damageFile(n.Dir)
	if err != nil {
		return err
	}
	for range l.rng.IntN(3) {
		if err := n.Launch("--auto-repair", "yes"); err != nil {
			return err
		}
		l.sleepUpTo(2 * l.faultMax)
		n.Kill()
	}
	if err := n.Start("--auto-repair", "yes"); err != nil {
		return fmt.Errorf("%s: %w", what, err)
	}
	id, err := l.awaitVoterID(n)
	l.Logf("          %s: %s; it has repaired itself: %v", n.Name, what, id != oldID)
	if err == nil && id == oldID {
		n.Kill()
		err = errors.Join(process.Until(startMax, n.Repair), n.Start(), l.rig.AwaitVoters(l.members()))
	}
	if err != nil {
		return err
	}
	return process.Until(startMax, func() error { _, err := n.Do("RAFT", "ALARM", "DISARM", "REPAIRED"); return err })
}

// awaitVoterID returns a node's ID when all members vote.
func (l *lane) awaitVoterID(n *cluster.Node) (id string, err error) {
	if err := l.rig.AwaitVoters(l.members()); err != nil {
		return "", err
	}
	err = process.Until(startMax, func() error {
		info, err := n.Info()
		id = info["node"]
		return err
	})
	return id, err
}

// damageFile removes, empties, halves or changes a random file of the log or the state.
func (l *lane) damageFile(dir string) (what string, err error) {
	var files []string
	err = filepath.Walk(dir, func(path string, info fs.FileInfo, err error) error {
		if err == nil && info.Mode().IsRegular() && info.Size() > 0 && filepath.Dir(path) != dir {
			files = append(files, path)
		}
		return err
	})
	if err != nil {
		return "", err
	}
	path := files[l.rng.IntN(len(files))]
	content, err := os.ReadFile(path)
	if err != nil {
		return "", err
	}
	used := max(1, len(strings.TrimRight(string(content), "\x00"))) // segments of the log are preallocated
	switch name := strings.TrimPrefix(path, dir); l.rng.IntN(4) {
	case 0:
		return name + " was removed", os.Remove(path)
	case 1:
		return name + " was emptied", os.Truncate(path, 0)
	case 2:
		return name + " was halved", os.Truncate(path, int64(used/2))
	default:
		content[l.rng.IntN(used)] ^= 0xff
		return name + " was changed", os.WriteFile(path, content, 0o600)
	}
}

// damageTwo takes a file from two members, which must keep all others until it is back.
func (l *lane) damageTwo() error {
	nodes := l.two()
	if nodes[0].Binary != "" || nodes[1].Binary != "" {
		return nil
	}
	identity := func(n *cluster.Node) string { return filepath.Join(n.Dir, "raft", "identity") }
	hidden := func(n *cluster.Node) string { return filepath.Join(n.Dir, "hidden") }
	err := l.rig.AwaitVoters(l.members())
	for _, n := range nodes {
		n.Kill()
	}
	for _, n := range nodes {
		err = errors.Join(err, os.Rename(identity(n), hidden(n)), n.Launch("--auto-repair", "yes"))
	}
	for _, n := range nodes {
		err = errors.Join(err, n.AwaitRepairObstacle("has committed nothing"))
	}
	l.sleepUpTo(5 * l.faultMax)
	for _, n := range nodes {
		if n.Kill(); len(n.DamagedCopies()) > 0 {
			return fmt.Errorf("%s has set its files aside without a quorum", n.Name)
		}
		err = errors.Join(err, os.Rename(hidden(n), identity(n)))
	}
	return errors.Join(err, startAll(nodes))
}
