package server

import (
	"testing"

	"github.com/redoubt-db/redoubt/internal/datadir"
	"github.com/redoubt-db/redoubt/test/lib/process"
)

func TestFullDiskIsRepairedOnlyIfTheGroupHasTheData(t *testing.T) {
	t.Parallel()
	repairs := func(n *groupNode, autoRepair string) (restarts bool) {
		n.dial(t).Want("CONFIG SET auto-repair "+autoRepair, "OK")
		n.onRestart = func(string) { restarts = true }
		n.onFatal = func(string) {}
		repairFullDisk(n.Server)
		return restarts || datadir.CheckDamage(n.conf.String("dir")) != nil
	}
	if repairs(startNode(t), "yes") {
		t.Error("a single node gives up its files")
	}
	nodes, _ := formGroup(t, 0, 0, 0)
	process.Await(t, "the others are a quorum", nodes[2].group.Lifecycle.MayRepairNow)
	if repairs(nodes[2], "no") {
		t.Error("a member gives up its files without auto-repair")
	}
	process.Await(t, "the member restarts for a repair", func() bool { return repairs(nodes[2], "yes") })
}
