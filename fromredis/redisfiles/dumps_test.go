package redisfiles

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

func TestMoveOfAFarSmallerDumpReleasesOnlyASupersededSeed(t *testing.T) {
	const seedText, commands = "Redis' dump of much more data", "a lot of commands"
	const byRedoubt = "REDIS0009\xfa\x0bredoubt-ver"
	for _, c := range []struct {
		name, seed, aof, imported string
		hasSkipped, isUpgrade     bool
		isSuperseded              bool
	}{
		{name: "imported", seed: seedText, imported: "dump.rdb", isSuperseded: true},
		{name: "imported in part", seed: seedText, imported: "dump.rdb", hasSkipped: true},
		{name: "next to an imported AOF", seed: seedText, aof: commands, imported: "appendonly.aof", isSuperseded: true},
		{name: "next to an AOF imported in part", seed: seedText, aof: commands, imported: "appendonly.aof", hasSkipped: true},
		{name: "next to a far smaller AOF", seed: seedText, aof: "SET", imported: "appendonly.aof"},
		{name: "after an import of other files", seed: seedText, aof: commands, imported: "other.rdb"},
		{name: "of an earlier release", seed: byRedoubt, isUpgrade: true, isSuperseded: true},
		{name: "of Redis at an upgrade", seed: seedText, isUpgrade: true},
		{name: "of a lost group", seed: byRedoubt},
	} {
		t.Run(c.name, func(t *testing.T) {
			n := newNode(t, "--appendonly yes")
			n.put("dump.rdb", c.seed, "appendonly.aof", c.aof)
			if c.isUpgrade {
				n.put("raft/log", "", "data/store", "")
			}
			imported := Import{HasSkipped: c.hasSkipped}
			if c.imported != "" {
				imported.Path = filepath.Join(n.root, c.imported)
			}
			n.startWith(imported)
			n.must(n.Stop(StopSave))
			n.start()
			n.must(os.Remove(filepath.Join(n.root, "dump.rdb")))
			n.must(n.Save())
			n.Release(1)
			n.want("the seed exists", len(n.glob(asidePrefix+"*/dump.rdb")) == 1, !c.isSuperseded)
		})
	}
}

func TestFullDiskMovesADumpBack(t *testing.T) {
	for _, event := range []string{"a check", "a crash", "a stop"} {
		for _, flags := range []string{"", "--save"} {
			for _, text := range []string{seedText, "a backup\xfa\x0bredoubt-ver"} {
				t.Run(fmt.Sprintf("%q, %s %s", text, event, flags), func(t *testing.T) {
					checkMoveBack(newNode(t, flags), text, event)
				})
			}
		}
	}
}

func checkMoveBack(n *testNode, text, event string) {
	if text == seedText {
		n.put("dump.rdb", text)
		n.startWith(Import{Path: filepath.Join(n.root, "dump.rdb")})
	} else {
		n.start()
		n.put("dump.rdb", text)
	}
	n.must(n.Stop(StopSave))
	n.start()
	n.want("freed bytes", n.Release(1), int64(len("revision 0")))
	n.want("bytes that are still to free", n.ReleasableBytes(), int64(0))
	n.onExport = func() error { return ErrNoSpace }
	if event == "a stop" {
		n.want("the error of the last save", n.Stop(StopDefault), ErrNoSpace)
	}
	if event != "a check" {
		n.start()
	}
	n.saveIfDue(time.Now())
	n.want("the dump", n.read("dump.rdb"), text)
	n.want("warns", n.warns("were deleted"), true)
	n.want("takes the seed for a restore", text == seedText && n.warns("does not serve"), false)

	n.onExport = nil
	n.saveIfDue(n.retry.notBefore)
	n.want("the dump once there is space", n.read("dump.rdb"), "revision 0")
	n.want("still warns", n.warns("were deleted"), false)
	n.wantAside(text)
}

func TestSeedThatTheOperatorMovesBackCountsAsChanged(t *testing.T) {
	n := newNode(t, "")
	n.put("dump.rdb", seedText)
	n.startWith(Import{Path: filepath.Join(n.root, "dump.rdb")})
	n.must(n.Stop(StopSave))
	n.must(os.Rename(filepath.Join(n.root, n.glob("*/dump.rdb")[0]), filepath.Join(n.root, "dump.rdb")))
	n.want("refuses", n.tryOpen() != nil, true)
}

func TestRestoredDumpProtectsNoSuccessor(t *testing.T) {
	n := newNode(t, "")
	n.start()
	n.must(n.Save())
	n.position.Revision++
	n.must(n.Stop(StopNoSave))
	n.must(os.Chtimes(filepath.Join(n.root, "dump.rdb"), time.Time{}, time.Now().Add(time.Hour)))
	n.start()
	n.must(n.Stop(StopSave))
	n.start()
	n.wantAside("revision 0")
	n.want("freed bytes", n.Release(1), int64(len("revision 1")))
}

func TestDumpOfAMembersEarlierGroupIsNeverDeleted(t *testing.T) {
	n := newNode(t, "")
	n.dumpEnd = "\xfa\x0bredoubt-ver"
	n.start()
	n.must(n.Save())
	n.position = Position{GroupID: 2, Revision: 1}
	n.start()
	n.must(n.Save())
	n.Release(1)
	n.wantAside("revision 0" + n.dumpEnd)
}

func TestSupersededSeedIsReplacedAfterEightDays(t *testing.T) {
	for _, c := range []struct {
		days          int
		isImported    bool
		dumpEnd, want string
	}{{7, true, "", seedText}, {9, true, "", "revision 1"}, {9, true, " more", "missing"}, {900, false, "", seedText}} {
		n := newNode(t, "")
		n.dumpEnd = c.dumpEnd
		n.put("dump.rdb", seedText)
		if c.isImported {
			n.startWith(Import{Path: filepath.Join(n.root, "dump.rdb")})
		} else {
			n.put("raft/log", "")
			n.start()
		}
		n.must(n.Stop(StopSave))
		n.start()
		n.record.AsideFiles[0].Since = time.Now().AddDate(0, 0, -c.days)
		n.position.Revision++
		n.saveIfDue(time.Now().Add(2 * time.Hour))
		n.wantAside(seedText)
		n.Release(1)
		n.want(fmt.Sprint("the dumps on a full disk after ", c), fmt.Sprint(n.glob("*/dump.rdb"), n.read("dump.rdb")), "[]"+c.want)
	}
}

func TestSaveWithoutSpaceNamesTheFolderOfTheSeed(t *testing.T) {
	n := newNode(t, "")
	n.put("dump.rdb", seedText)
	n.startWith(Import{Path: filepath.Join(n.root, "dump.rdb")})
	n.must(n.Stop(StopSave))
	n.start()
	folder := n.glob(asidePrefix + "*")[0]
	n.want("warns while there is space", n.warns(folder), false)
	n.onExport = func() error { return ErrNoSpace }
	n.want("the error of SAVE", n.Save(), ErrNoSpace)
	n.want("warns", n.warns(folder), true)
}

func TestCrashDuringASavePointProtectsNoDump(t *testing.T) {
	for step, err := 1, errInjected; err != nil; step++ {
		n := newNode(t, "")
		n.start()
		n.saveIfDue(time.Now().Add(2 * time.Hour))
		n.position.Revision, n.afterStep = 1, failAt(step)
		n.saveIfDue(time.Now().Add(2 * time.Hour))
		err = n.saveErr
		n.start()
		n.must(n.Stop(StopSave))
		n.start()
		n.Release(1)
		n.want("the dump on a full disk", n.read("dump.rdb"), "missing")
	}
}

func TestReleasedDumpIsNotWrittenWhileAClientFetchesACopy(t *testing.T) {
	n := newNode(t, "")
	n.start()
	n.must(n.Stop(StopSave))
	n.start()
	n.Release(1)
	for _, want := range []string{"missing", "revision 0"} {
		n.isSending = want == "missing"
		n.saveIfDue(time.Now().Add(time.Hour))
		n.want("the dump", n.read("dump.rdb"), want)
	}
}

// Redis started with an empty AOF next to its dump, so only that dump has the data.
func TestFarLargerSeedOutlastsAMoveOfTheDump(t *testing.T) {
	large := strings.Repeat("only here ", 3)
	n := newNode(t, "--appendonly yes")
	n.put("dump.rdb", large, "appendonly.aof", "", "data/unrelated", "")
	n.startWith(Import{Path: filepath.Join(n.root, "appendonly.aof")})
	n.saveIfDue(time.Now().Add(time.Hour))
	for range 2 {
		n.must(os.Rename(filepath.Join(n.root, "dump.rdb"), filepath.Join(n.root, "previous.rdb")))
		n.must(n.Save())
		n.must(n.Save())
		n.Release(1)
		n.wantAside(large)
	}

	n.position.Revision = 1e9 // the data have grown
	n.must(n.Save())
	n.must(os.Remove(filepath.Join(n.root, "dump.rdb")))
	n.must(n.Save())
	n.Release(1)
	n.want("dumps that are set aside", len(n.glob(asidePrefix+"*/dump.rdb")), 0)
}

func TestSeedIsReleasedAfterAnotherProgramHasOverwrittenTheDump(t *testing.T) {
	n := newNode(t, "")
	n.put("dump.rdb", seedText, "data/unrelated", "")
	n.start()
	n.must(n.Stop(StopSave))
	n.start()
	n.put("dump.rdb", "by redis-cli --rdb")
	n.saveIfDue(time.Now())
	n.want("freed bytes", n.Release(1), int64(len(seedText)))
	n.want("the dump", n.read("dump.rdb"), "by redis-cli --rdb")
}

func TestSeedThatIsCopiedInAtEachStartupTakesNoSpaceAfterSave(t *testing.T) {
	n := newNode(t, "--appendonly yes")
	n.put("data/unrelated", "")
	for range 3 {
		n.put("dump.rdb", seedText)
		n.start()
		n.must(n.RewriteAOF())
		n.Release(1)
		n.want("the dump on a full disk", n.read("dump.rdb"), seedText)
		n.must(n.Save())
		n.Release(1)
		n.want("dumps that are set aside", len(n.glob(asidePrefix+"*/dump.rdb")), 0)
		n.must(n.Stop(StopDefault))
	}
}
