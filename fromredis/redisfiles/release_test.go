package redisfiles

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"
)

func TestReleaseDeletesOnlyAutomaticCopies(t *testing.T) {
	const fileBytes, base = int64(len("revision 0")), "appendonlydir/appendonly.aof.1.base.rdb"
	for _, c := range []struct {
		name             string
		hasDump, hasBase bool
		freedFiles       int64
		before           func(*testNode)
	}{
		{"after a save point", false, false, 2, func(*testNode) {}},
		{"after a crash", false, false, 2, (*testNode).start},
		{"after a stop", false, false, 2, func(n *testNode) { n.must(n.Stop(StopDefault)); n.start() }},
		{"after a failed save", false, false, 2, func(n *testNode) { n.afterStep = failAt(2); _ = n.RewriteAOF() }},
		{"after SAVE", true, false, 1, func(n *testNode) { n.must(n.Save()) }},
		{"after SAVE and another save", true, false, 1, func(n *testNode) { n.must(errors.Join(n.Save(), n.RewriteAOF())) }},
		{"after a SAVE of far less data", false, false, 2, func(n *testNode) {
			n.record.Dumps[0].RequestedBytes = 4
			n.must(n.RewriteAOF())
		}},
		{"after a SAVE whose dump was moved away", false, false, 2, func(n *testNode) {
			n.must(errors.Join(n.Save(), os.Remove(filepath.Join(n.root, "dump.rdb"))))
			n.saveIfDue(time.Now().Add(time.Hour))
		}},
		{"after SHUTDOWN SAVE", false, false, 2, func(n *testNode) { n.must(n.Stop(StopSave)); n.start() }},
		{"after a SAVE on a low disk", true, false, 1, func(n *testNode) { n.isDiskLow = true; n.must(n.Save()) }},
		{"with a restored dump", true, false, 1, func(n *testNode) { n.put("dump.rdb", "revision 9") }},
		{"with commands of Redis", false, true, 1, func(n *testNode) { n.put("appendonlydir/appendonly.aof.1.incr.aof", "SET") }},
		{"before an import", true, true, 0, func(n *testNode) { n.put(importMarker, "") }},
		{"of a lost group", true, true, 0, func(n *testNode) { n.position.GroupID++; n.start() }},
		{"while a member catches up", false, false, 2, func(n *testNode) { n.must(n.tryOpen()); n.OnGroupOpened(1) }},
		{"while it joins another group", true, true, 0, func(n *testNode) { n.must(n.tryOpen()); n.OnGroupOpened(2) }},
		{"before the data are open", true, true, 0, func(n *testNode) { n.must(n.tryOpen()) }},
	} {
		t.Run(c.name, func(t *testing.T) {
			n := newNode(t, "--appendonly yes")
			n.start()
			n.saveIfDue(time.Now())
			c.before(n)
			n.want("bytes freed in vain", n.Release(c.freedFiles*fileBytes+1), int64(0))
			n.want("freed bytes", n.Release(max(1, c.freedFiles*fileBytes)), c.freedFiles*fileBytes)
			n.want("the dump exists", n.read("dump.rdb") != "missing", c.hasDump)
			n.want("the base exists", n.read(base) != "missing", c.hasBase)
			_, err := os.Stat(filepath.Join(n.root, manifest))
			n.must(err)
		})
	}
}

func TestReleasedFilesAreReportedAndWrittenAgain(t *testing.T) {
	n := newNode(t, "--save --appendonly yes")
	n.start()
	n.saveIfDue(time.Now())
	n.Release(1)
	n.onExport = func() error { return ErrNoSpace }
	n.saveIfDue(time.Now())
	n.want("warns", n.warns("were deleted"), true)
	n.onExport = nil
	n.saveIfDue(n.retry.notBefore)
	n.want("the AOF", n.readAOF("."), "revision 0")
	n.want("warnings", len(n.Warnings()), 0)
}

func TestReleaseDuringASaveLeavesTheNewFiles(t *testing.T) {
	for _, isDuringExport := range []bool{true, false} {
		n := newNode(t, "--appendonly yes")
		n.start()
		n.saveIfDue(time.Now())
		release := func() error {
			n.Release(1)
			return nil
		}
		n.afterStep = release
		if isDuringExport {
			n.onExport = release
		}
		n.must(n.Save())
		n.want("the files", n.read("dump.rdb")+", "+n.readAOF("."), "revision 0, revision 0")
	}
}

func TestImportedDumpIsReleasedOnlyIfItIsRedundant(t *testing.T) {
	for _, obstacle := range []string{"", "skipped values", "no SAVE", "another content"} {
		n := newNode(t, "")
		n.put("dump.rdb", "by Redis", "data/unrelated", "")
		imported := Import{Path: filepath.Join(n.root, "dump.rdb"), HasSkipped: obstacle == "skipped values"}
		n.startWith(imported)
		n.want("warns of the imported dump", n.warns("does not serve"), false)
		n.want("bytes that the next save frees", n.OwnDumpBytes(), int64(0))
		n.position.Revision++
		n.saveIfDue(time.Now().Add(time.Hour))
		if obstacle != "no SAVE" {
			n.must(n.Save())
		}
		aside := n.glob("*/dump.rdb")[0]
		if obstacle == "another content" {
			n.put(aside, "by a user")
		}
		n.Release(1)
		isDeleted := n.read(aside) == "missing" && n.read("dump.rdb") != "by Redis"
		n.want(fmt.Sprintf("deleted with %q", obstacle), isDeleted, obstacle == "")
	}
}

// A dump that the node has not read may be the only copy of its data. It goes only after a command
// that would have overwritten it without keep-redis-files.
func TestUnreadDumpIsReleasedOnlyAfterAClientHasReplacedIt(t *testing.T) {
	for _, origin := range []string{"next to an imported AOF", "next to the node's data", "not imported"} {
		for _, flags := range []string{"", "--appendonly yes"} {
			t.Run(origin+" "+flags, func(t *testing.T) {
				n := newNode(t, flags)
				n.put("dump.rdb", "by Redis", "appendonly.aof", "commands", "data/unrelated", "")
				var imported Import
				switch origin {
				case "next to an imported AOF":
					imported = Import{Path: filepath.Join(n.root, "appendonly.aof"), HasSkipped: true}
				case "next to the node's data":
					n.put("raft/log", "", "data/store", "")
				}
				wantDumps := func(after string, count int) {
					t.Helper()
					n.Release(1)
					copies := len(n.glob(asidePrefix + "*/dump.rdb"))
					if n.read("dump.rdb") == "by Redis" {
						copies++
					}
					n.want("copies of Redis' dump after "+after, copies, count)
					n.want("AOFs that are set aside after "+after, len(n.glob(asidePrefix+"*/appendonly.aof")), 1)
				}
				n.startWith(imported)
				n.must(n.Stop(StopSave))
				n.start()
				wantDumps("SHUTDOWN SAVE", 1)

				n.setDumpName("other.rdb")
				n.must(n.Save())
				wantDumps("SAVE under another name", 1)

				n.setDumpName("dump.rdb")
				n.onExport = func() error {
					wantDumps("the start of SAVE", 1)
					return ErrNoSpace
				}
				n.want("the error of SAVE", n.Save(), ErrNoSpace)
				wantDumps("a failed SAVE", 1)

				n.onExport = nil
				n.must(n.Save())
				wantDumps("SAVE", 0)
			})
		}
	}
}

// One JSON key must not make later saves fail on a disk that has space for two dumps.
func TestImportedDumpIsReleasedDespiteAWarningAboutTheNewOne(t *testing.T) {
	n := newNode(t, "")
	n.caveat = "Redis' files need modules"
	n.put("dump.rdb", "by Redis", "data/unrelated", "")
	n.startWith(Import{Path: filepath.Join(n.root, "dump.rdb")})
	n.must(n.Save())
	n.wantAside("by Redis")
	n.want("freed bytes", n.Release(1), int64(len("by Redis")))
	n.want("warns", n.warns(n.caveat), true)
}

func TestOnlyAnOwnDumpWithoutOtherLinksFreesSpace(t *testing.T) {
	const fileBytes = int64(len("revision 0"))
	n := newNode(t, "--appendonly yes")
	n.start()
	n.must(n.Save())
	n.want("without other links", n.OwnDumpBytes(), fileBytes)
	n.must(os.Link(filepath.Join(n.root, "dump.rdb"), filepath.Join(n.root, "monday.rdb")))
	n.want("with the link of a backup job", n.OwnDumpBytes(), int64(0))
	n.must(n.Save())
	n.put("dump.rdb", "revision 9")
	n.want("with another content", n.OwnDumpBytes(), int64(0))
}

func TestReleasedDumpIsWrittenAgainWithoutSavePoints(t *testing.T) {
	for _, flags := range []string{"--save", "--save --appendonly yes"} {
		for _, isStopping := range []bool{false, true} {
			n := newNode(t, flags)
			n.start()
			n.must(n.Stop(StopSave))
			n.start()
			n.Release(1)
			n.want("the dump on a full disk", n.read("dump.rdb"), "missing")
			n.position.Revision++
			if isStopping {
				n.must(n.Stop(StopDefault))
			} else {
				n.saveIfDue(time.Now())
				n.position.Revision++
				n.saveIfDue(time.Now().Add(2 * time.Hour))
			}
			n.want("the dump with the flags "+flags, n.read("dump.rdb"), "revision 1")
		}
	}
}
