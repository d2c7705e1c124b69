package redisfiles

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/internal/datadir"
)

// resetAndRun deletes the node's data, starts it, and stops it after a write.
func (n *testNode) resetAndRun(name string, hasSkipped bool) {
	n.must(datadir.Remove(n.root, datadir.Raft, datadir.Data))
	n.position.GroupID++
	imported := Import{HasSkipped: hasSkipped}
	if name != "" {
		imported.Path = filepath.Join(n.root, name)
	}
	n.startWith(imported)
	n.position.Revision++
	n.must(n.Stop(StopDefault))
}

func (n *testNode) touch(pattern string) {
	for _, name := range n.glob(pattern) {
		n.must(os.Chtimes(filepath.Join(n.root, name), time.Time{}, time.Now())) // the kernel's clock may lag
	}
}

func TestNightlyResetsLeaveNoPileWhileThereIsSpace(t *testing.T) {
	for _, job := range []string{"copies a dump", "copies an AOF", "copies nothing", "resets a member"} {
		t.Run(job, func(t *testing.T) {
			n := newNode(t, "--appendonly yes")
			for night := range 6 {
				switch {
				case job == "copies a dump":
					n.put("dump.rdb", fmt.Sprint("of night ", night))
					n.touch("dump.rdb")
					n.resetAndRun("dump.rdb", false)
				case job == "resets a member":
					n.put(datadir.Members, "")
					n.touch("dump.rdb")
					n.resetAndRun("", false)
				case job == "copies an AOF" || night == 0:
					n.must(datadir.Remove(n.root, "appendonlydir"))
					n.putAOF(fmt.Sprint("of night ", night))
					n.touch("appendonlydir/*")
					n.resetAndRun("appendonlydir", false)
				default:
					n.resetAndRun("appendonlydir", false)
				}
				folders := append(n.glob(asidePrefix+"*"), n.glob(replacedPrefix+"*")...)
				n.want(fmt.Sprint(folders, " are at most two"), len(folders) <= 2, true)
			}
		})
	}
}

func TestFileWithSkippedValuesStaysUntilAnotherSuchImport(t *testing.T) {
	for _, name := range []string{"dump.rdb", "appendonly.aof"} {
		for _, c := range []struct {
			next                  string
			hasSkipped, isDeleted bool
		}{{"the next night", true, true}, {"the next night", false, false}, {"tiny", true, false}} {
			n := newNode(t, "")
			n.put(name, "with modules")
			n.resetAndRun(name, true)
			n.put(name, c.next)
			n.resetAndRun(name, c.hasSkipped)
			n.start()
			n.must(n.Save())
			n.want("files while there is space", len(n.glob("*/"+name)), 2)
			n.Release(1)
			has := map[string]bool{}
			for _, path := range n.glob("*/" + name) {
				has[n.read(path)] = true
			}
			n.want("the first file stays", has["with modules"], !c.isDeleted)
			n.want("the second file stays", has[c.next] || !c.hasSkipped, true)
		}
	}
}

func (n *testNode) shell(script string) {
	// File times may have the resolution of the kernel's tick.
	n.must(exec.Command("sh", "-ec", `cd "$0"; sleep 0.02; `+script, n.root).Run())
}

// The model is a node without keep-redis-files: it imports Redis' AOF if there is one, or the seed.
// The cases run one at a time, since a forked shell would briefly count as a writer of other AOFs.
func TestResetImportsTheSeedOnlyIfTheVolumeHadNoAOF(t *testing.T) {
	commands := []string{"cp seed dump.rdb", "cp -p seed dump.rdb", "rm -f dump.rdb; cp seed dump.rdb", "ln -sf seed dump.rdb"}
	for _, flags := range []string{"--appendonly yes", "--save --appendonly yes"} {
		for _, command := range commands {
			for _, when := range []string{"before the stop", "before the first save", "after the stop"} {
				for _, hasAOF := range []bool{false, true} {
					t.Run(fmt.Sprint(flags, ", ", command, ", ", when, ", ", hasAOF), func(t *testing.T) {
						checkResetToSeed(newNode(t, flags), command, when, hasAOF)
					})
				}
			}
		}
	}
}

func checkResetToSeed(n *testNode, command, when string, hasAOF bool) {
	n.put("seed", seedText)
	n.shell(command)
	imported := Import{Path: filepath.Join(n.root, "dump.rdb")}
	if hasAOF {
		n.putAOF("Redis' AOF")
		imported.Path = filepath.Join(n.root, "appendonlydir")
	}
	n.must(n.tryOpen())
	for range 3 {
		n.position.GroupID++
		n.beginWith(imported)
		n.position.Revision++
		if when != "before the first save" {
			n.saveIfDue(time.Now().Add(2 * time.Hour))
		}
		if when != "after the stop" {
			n.shell(command)
		}
		n.must(n.Stop(StopDefault))
		if when == "after the stop" {
			n.shell(command)
		}
		n.must(errors.Join(datadir.Remove(n.root, datadir.Raft, datadir.Data), n.tryOpen()))
		n.want("the dump", n.read("dump.rdb"), seedText)
		n.want("has an AOF to import", n.readAOF(".") != "", hasAOF)
	}
}

func TestResetImportsTheSeedOnceTheAOFIsOutOfTheWay(t *testing.T) {
	for name, c := range map[string]struct{ flags, aof, job string }{
		"a removed folder":      {"--appendonly yes", "appendonlydir", "rm -r appendonlydir; cp seed dump.rdb"},
		"a removed single file": {"--appendonly yes", "appendonly.aof", "rm appendonly.aof; cp seed dump.rdb"},
		"an older AOF":          {"", "appendonlydir", "cp seed dump.rdb"},
		"the founder's AOF":     {"--appendonly yes", "", "touch " + datadir.Members + "; cp seed dump.rdb"},
	} {
		t.Run(name, func(t *testing.T) {
			n := newNode(t, c.flags)
			n.put("seed", seedText, "dump.rdb", seedText, "raft/log", "")
			if c.aof == "appendonlydir" {
				n.putAOF("Redis' AOF")
				n.shell("touch -t 202001010000 appendonlydir/*")
			} else if c.aof != "" {
				n.put(c.aof, "Redis' AOF")
			}
			n.start()
			n.saveIfDue(time.Now())
			n.shell(c.job)
			n.position.Revision++
			n.saveIfDue(time.Now())
			n.must(n.Stop(StopDefault))
			n.must(errors.Join(datadir.Remove(n.root, datadir.Raft, datadir.Data), n.tryOpen()))
			n.want("the files to import", n.read("dump.rdb")+", "+n.read(manifest), seedText+", missing")
		})
	}
}

func TestResetAfterAFullDiskImportsWhatIsLeft(t *testing.T) {
	for _, c := range []struct {
		hasAOF, isSaved bool
		want            string
	}{{false, false, "missing, "}, {true, false, "missing, Redis' AOF"}, {true, true, "revision 1, "}} {
		n := newNode(t, "--appendonly yes")
		var imported Import
		if c.hasAOF {
			n.putAOF("Redis' AOF")
			imported.Path = filepath.Join(n.root, "appendonlydir")
		}
		n.startWith(imported)
		n.position.Revision++
		n.must(n.RewriteAOF())
		if c.isSaved {
			n.must(n.Save())
		}
		n.Release(1)
		n.must(errors.Join(datadir.Remove(n.root, datadir.Raft, datadir.Data), n.tryOpen()))
		n.want("the files to import", n.read("dump.rdb")+", "+n.readAOF("."), c.want)
	}
}

func TestSaveOfOnlyTheDumpLeavesNoOlderAOFToImport(t *testing.T) {
	for _, hasRecord := range []bool{false, true} {
		for _, changes := range []uint64{0, 1} {
			n := newNode(t, "--appendonly yes")
			n.dumpEnd = "\xfa\x0bredoubt-ver"
			n.start()
			n.saveIfDue(time.Now())
			n.position.Revision += changes
			n.isDiskLow = true
			n.must(errors.Join(n.Save(), n.Save()))
			n.must(datadir.Remove(n.root, datadir.Raft, datadir.Data))
			if !hasRecord {
				n.must(datadir.Remove(n.root, runningRecord))
			}
			n.must(n.tryOpen())
			n.want("the dump", n.read("dump.rdb"), fmt.Sprint("revision ", changes, n.dumpEnd))
			n.want("has an AOF to import", n.read(manifest) != "missing", changes == 0)
		}
	}
}

func TestImportKeepsEveryOtherManifest(t *testing.T) {
	const base = "appendonlydir/appendonly.aof.1.base.rdb"
	for name, script := range map[string]string{
		"written by hand":            "echo 'file backup.rdb seq 1 type b' >" + manifest + "; echo data >appendonlydir/backup.rdb",
		"with a dangling link":       "ln -s /nowhere " + base,
		"with commands":              "echo SET >appendonlydir/appendonly.aof.1.incr.aof",
		"of a backup without a dump": "rm REDIS-FILES.* dump.rdb",
		"of a partial copy":          "rm REDIS-FILES.* appendonlydir/BASE-*",
	} {
		n := newNode(t, "--appendonly yes")
		n.dumpEnd = "\xfa\x0bredoubt-ver"
		n.start()
		n.must(n.Save())
		n.Release(1)
		n.shell("rm -r raft data; " + script)
		before := n.read(manifest)
		n.must(n.tryOpen())
		n.want("a manifest "+name, n.read(manifest), before)
	}
}

func TestStopWritesABaseThatWasDeletedDuringASaveOfTheDump(t *testing.T) {
	for _, by := range []Trigger{ByClient, BySavePoint} {
		n := newNode(t, "--appendonly yes")
		n.start()
		n.saveIfDue(time.Now())
		n.isDiskLow = true
		n.onExport = func() error { n.Release(1); return nil }
		if by == ByClient {
			n.must(n.Save())
		} else {
			n.position.Revision++
			n.saveIfDue(time.Now().Add(2 * time.Hour))
		}
		n.isDiskLow, n.onExport = false, nil
		n.must(n.Stop(StopDefault))
		n.want("the AOF", n.readAOF("."), fmt.Sprint("revision ", n.position.Revision))
	}
}

func TestSaveRemovesTheMarkerOfADeletedBase(t *testing.T) {
	n := newNode(t, "--appendonly yes")
	n.start()
	n.must(n.Save())
	n.Release(1)
	n.want("markers after a full disk", len(n.glob("appendonlydir/BASE-*")), 1)
	n.must(n.Save())
	n.want("markers after a save", len(n.glob("appendonlydir/BASE-*")), 0)
}

func TestDumpThatIsLaterThanTheImportedAOFIsSetAside(t *testing.T) {
	n := newNode(t, "--appendonly yes")
	n.putAOF("Redis' AOF")
	n.startWith(Import{Path: filepath.Join(n.root, "appendonlydir")})
	n.position.Revision++
	n.isDiskLow = true
	n.must(n.Save())
	n.isDiskLow = false
	n.resetAndRun("appendonlydir", false)
	n.wantAside("revision 1")
}

func TestReleaseOfASingleFileAOFIsNoRemovalByAJob(t *testing.T) {
	n := newNode(t, "--appendonly yes")
	n.put("appendonly.aof", "of Redis 6", "raft/log", "")
	n.start()
	n.saveIfDue(time.Now())
	n.onExport = func() error { return ErrNoSpace }
	for range 2 {
		n.Release(1)
		n.saveIfDue(time.Now())
	}
	n.want("the files", n.read("appendonly.aof")+", "+n.read(n.glob("*/appendonly.aof")...), "missing, of Redis 6")
}

func TestResetImportsASingleFileInsteadOfTheNodesAOF(t *testing.T) {
	n := newNode(t, "--appendonly yes")
	n.resetAndRun("", false)
	n.put("appendonly.aof", "of Redis 6")
	n.must(errors.Join(datadir.Remove(n.root, datadir.Raft, datadir.Data), n.tryOpen()))
	n.want("the files", n.read("appendonly.aof")+", "+n.read(manifest), "of Redis 6, missing")
}

func TestTouchedDumpIsNoReplacementOfTheSeed(t *testing.T) {
	n := newNode(t, "--save --appendonly yes")
	n.put("dump.rdb", seedText)
	n.startWith(Import{Path: filepath.Join(n.root, "dump.rdb")})
	n.must(n.Stop(StopSave))
	n.start()
	n.position.Revision++
	n.must(n.Stop(StopDefault))
	n.must(os.Chtimes(filepath.Join(n.root, "dump.rdb"), time.Time{}, time.Now().Add(time.Hour)))
	n.resetAndRun("dump.rdb", false)
	n.start()
	n.Release(1)
	n.want("the dump on a full disk", n.read("dump.rdb"), seedText)
}

func TestImportUnderTheNameOfABackupPreservesIt(t *testing.T) {
	n := newNode(t, "")
	n.start()
	n.setDumpName("backup.rdb")
	n.must(n.Save())
	n.flags = []string{"--dbfilename", "backup.rdb"}
	n.resetAndRun("backup.rdb", false)
	n.want("the backup", n.read(n.glob(asidePrefix+"*/backup.rdb")...), "revision 0")
}

// A job resets a staging node each night: it deletes the node's data, and copies a new dump in.
func TestRepeatedImportsLeaveOneDumpOnAFullDisk(t *testing.T) {
	for _, flags := range []string{"", "--appendonly yes"} {
		c := &comparison{testNode: newNode(t, flags)}
		for night := range uint64(4) {
			c.must(os.RemoveAll(filepath.Join(c.root, "raft")))
			c.must(os.RemoveAll(filepath.Join(c.root, "data")))
			c.put("dump.rdb", fmt.Sprint("of night ", night))
			c.position = Position{GroupID: 1 + night}
			c.startWith(Import{Path: filepath.Join(c.root, "dump.rdb")})
			c.must(c.Stop(StopSave))
		}
		c.start()
		c.Release(1)
		c.want("the dumps with "+flags, fmt.Sprint(c.dumps()), "[of night 3]")
	}
}

func TestUnreadSeedOutlastsALaterImport(t *testing.T) {
	n := newNode(t, "")
	n.put("dump.rdb", seedText, "raft/log", "", "data/store", "")
	n.start()
	n.must(n.Stop(StopSave))
	n.put(importMarker, "")
	n.position.GroupID++
	n.startWith(Import{Path: filepath.Join(n.root, "dump.rdb")})
	n.Release(1)
	n.want("the dump on a full disk", n.read("dump.rdb"), seedText)
}

// Neither import is a replacement of the seed.
func TestSeedOutlastsAnImportOfItselfOrOfTheNodesDump(t *testing.T) {
	for _, isOfItself := range []bool{false, true} {
		n := newNode(t, "")
		imported := Import{Path: filepath.Join(n.root, "dump.rdb")}
		n.put("dump.rdb", seedText)
		n.startWith(imported)
		n.must(n.Stop(StopSave))
		if isOfItself {
			n.put("dump.rdb", seedText)
			imported.HasSkipped = true
		}
		n.put(importMarker, "")
		n.position.GroupID++
		n.startWith(imported)
		n.position.Revision++
		n.saveIfDue(time.Now().Add(2 * time.Hour))
		n.Release(1)
		n.want("the seed exists", n.read("dump.rdb") == seedText || len(n.glob(asidePrefix+"*/dump.rdb")) == 1, true)
	}
}
