package upgrade

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/test/cluster"
	"github.com/redoubt-db/redoubt/test/lib/process"
)

// TestBackupsDuringUpgrade checks what docs/upgrades.md says about backups and about the way
// back while an upgrade is not complete.
func TestBackupsDuringUpgrade(t *testing.T) {
	g := newGroup(t, "--election-timeout", "5000") // the test chooses the leaders
	old, upgraded, folder := g.Nodes[0], g.Nodes[2], t.TempDir()
	g.lead(old)
	g.keepData(old)
	upgraded.Kill()
	upgraded.Args = []string{"--backup-url", folder, "--backup-interval", "100ms"}
	g.start(upgraded, g.new)

	g.stage("either program backs up either member")
	for _, from := range []*cluster.Node{old, upgraded} {
		byOld, byNew := filepath.Join(t.TempDir(), "backup"), filepath.Join(t.TempDir(), "backup")
		g.run(g.old, "backup", "--from", from.Addr(), "--out", byOld)
		g.run(g.new, "backup", "--from", from.Addr(), "--out", byNew)
		g.checkRestore(g.old, byOld)
		g.checkRestore(g.new, byOld)
		g.checkRestore(g.new, byNew)
		g.checkRestore(g.old, byNew)
	}

	g.stage("a leader without backup-url uploads nothing, which raises the alarm")
	g.awaitReply(old, "BACKUP", "RAFT", "ALARM", "LIST")

	g.stage("a new leader uploads")
	g.lead(upgraded)
	g.keepData(old)
	revision, err := old.Revision()
	g.check(err)
	g.awaitReply(upgraded, "backup_revision:"+revision["current"], "INFO", "persistence")
	g.check(process.Until(waitMax, func() error { return exec.Command(g.new, "check", folder).Run() }))
	g.checkRestore(g.new, folder)

	g.stage("the member returns to the release")
	upgraded.Kill()
	upgraded.Args = nil
	g.start(upgraded, g.old)
	g.compare("after the way back")
	g.checkData(upgraded)
	g.compareContent()
}

func (g *group) run(program string, args ...string) {
	g.t.Helper()
	if out, err := exec.Command(program, args...).CombinedOutput(); err != nil {
		g.t.Fatalf("%s %v: %v\n%s", program, args, err, out)
	}
}

func (g *group) awaitReply(n *cluster.Node, want string, args ...string) {
	g.t.Helper()
	g.check(process.Until(2*waitMax, func() error {
		if reply, err := n.Do(args...); !strings.Contains(reply.String(), want) {
			return fmt.Errorf("%v = %s, %v; want %q", args, reply, err, want)
		}
		return nil
	}))
}

// checkRestore restores a backup with a program, which must then serve the data.
func (g *group) checkRestore(program, backup string) {
	g.t.Helper()
	rig, err := cluster.NewRig(g.t.TempDir(), program, "--ballast-size", "0")
	g.check(err)
	defer rig.Close()
	n, err := rig.Add()
	g.check(err)
	g.run(program, "restore", "--from", backup, "--dir", n.Dir)
	g.check(n.Start())
	g.checkData(n)
}
