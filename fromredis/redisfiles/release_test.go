package redisfiles

import (
	"os"
	"path/filepath"
	"testing"
	"time"
)

func TestReleaseDeletesOnlyOwnCopies(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*testNode)
		want   string
	}{
		"own files":             {func(*testNode) {}, "missing, missing"},
		"another dump":          {func(n *testNode) { n.put("dump.rdb", "revision 7") }, "revision 7, missing"},
		"commands of Redis":     {func(n *testNode) { n.put("appendonlydir/appendonly.aof.1.incr.aof", "+") }, "missing, revision 0+"},
		"a pending import":      {func(n *testNode) { n.put(importMarker, "") }, "revision 0, revision 0"},
		"files of a lost group": {func(n *testNode) { n.position.GroupID++; n.start() }, "revision 0, revision 0"},
	} {
		n := newNode(t, "--appendonly yes")
		n.start()
		n.must(n.Save())
		c.change(n)
		n.want(name+": bytes that are not enough", n.Release(100), int64(0))
		n.Release(1)
		n.want(name, n.read("dump.rdb")+", "+n.readAOF("."), c.want)
	}
}

func TestDumpWithAnotherLinkFreesNothing(t *testing.T) {
	n := newNode(t, "")
	n.start()
	n.must(n.Save())
	n.must(os.Link(filepath.Join(n.root, "dump.rdb"), filepath.Join(n.root, "backup")))
	n.want("freed bytes", n.Release(1), int64(0))
	n.want("the dump", n.read("dump.rdb"), "revision 0")
}

func TestReleasedFilesAreWrittenAgainWhenTheyFit(t *testing.T) {
	for flags, aof := range map[string]string{
		"": "", "--save": "", "--appendonly yes": "revision 0", "--save --appendonly yes": "revision 0",
	} {
		n := newNode(t, flags)
		n.start()
		n.must(n.Save())
		n.isDiskFull = true
		n.Release(1)
		n.saveIfDue(time.Now())
		n.want(flags+": warns", n.warns("were deleted"), true)
		n.isDiskFull = false
		n.saveIfDue(n.retry.notBefore)
		n.want(flags+": the files", n.read("dump.rdb")+", "+n.readAOF("."), "revision 0, "+aof)
		n.want(flags+": warnings", len(n.Warnings()), 0)
	}
}

func TestSaveThatCannotFitLeavesNoDump(t *testing.T) {
	n := newNode(t, "")
	n.put("dump.rdb", "of Redis")
	n.start()
	n.isDiskFull = true
	n.want("the error", n.Save(), ErrNoSpace)
	n.want("the dump", n.read("dump.rdb"), "missing")
	n.want("names the folder", n.warns(n.glob(asidePrefix + "*")[0]), true)
	n.wantAside("of Redis")
}

func TestReleaseDuringASaveLeavesTheNewFiles(t *testing.T) {
	n := newNode(t, "--appendonly yes")
	n.start()
	n.must(n.Save())
	n.position.Revision++
	n.onExport = func() error { n.want("has freed space", n.Release(1) > 0, true); return nil }
	n.must(n.Save())
	n.want("the files", n.read("dump.rdb")+", "+n.readAOF("."), "revision 1, revision 1")
	n.want("warnings", len(n.Warnings()), 0)
}
