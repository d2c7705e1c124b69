package redisfiles

import (
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/conf"
	"github.com/redoubt-db/redoubt/internal/datadir"
)

// A new Keeper takes over after the failed step, as after a crash.
func TestCrashAtEachStepOfASave(t *testing.T) {
	for _, replacesOwn := range []bool{false, true} {
		for step, err := 1, errInjected; err != nil; step++ {
			n := newNode(t, "--appendonly yes")
			n.putRedisFiles()
			n.put("appendonlydir/notes", "a user's")
			n.start()
			if replacesOwn {
				n.must(n.Save())
			}
			oldDump, oldAOF := n.read("dump.rdb"), n.readAOF(".")
			n.position.Revision, n.afterStep = 1, failAt(step)
			err = n.RewriteAOF()
			n.want("the error", err, nil, errInjected)
			n.want("the dump", n.read("dump.rdb"), oldDump, "revision 1")
			n.want("the AOF", n.readAOF("."), oldAOF, "revision 1")

			n.start()
			n.want("warnings", len(n.Warnings()), 0)
			n.must(n.Stop(StopDefault))
			n.want("the files", n.read("dump.rdb")+", "+n.readAOF("."), "revision 1, revision 1")
			n.want("files of the AOF and the user", len(n.glob("appendonlydir/*")), 4)
			n.wantAside("old dump")
			hasAOF := func(folder string) bool { return n.readAOF(folder) == "old base+commands" }
			n.want("the AOF is set aside", slices.ContainsFunc(n.glob(asidePrefix+"*"), hasAOF), true)
			n.want("dumps that are set aside", len(n.glob("*/dump.rdb")), 1)
		}
	}
}

func TestFailedSaveChangesNothing(t *testing.T) {
	for name, interfere := range map[string]func(*testNode) error{
		"the export fails":       func(*testNode) error { return errInjected },
		"a full copy begins":     func(n *testNode) error { n.isLoading = true; return nil },
		"an import is asked for": func(n *testNode) error { n.put(importMarker, ""); return nil },
		"nothing can be set aside": func(n *testNode) error {
			_, err := n.setAside(settingsOf(n.conf), settingsOf(n.conf).scan())
			n.must(err)
			dump := n.glob("*/dump.rdb")[0]
			n.must(os.Remove(filepath.Join(n.root, dump)))
			n.put(dump, "another")
			return nil
		},
	} {
		n := newNode(t, "--appendonly yes")
		n.putRedisFiles()
		n.start()
		n.onExport = func() error { return interfere(n) }
		n.want(name+": failed", n.RewriteAOF() != nil && n.warns("has failed"), true)
		n.want(name, n.read("dump.rdb")+", "+n.readAOF("."), "old dump, old base+commands")
		n.want(name+": temporary files", len(n.glob(tempPattern))+len(n.glob("*/"+tempPattern)), 0)
	}
}

func TestChangedDump(t *testing.T) {
	for _, c := range []struct {
		name, want string
		before     func(*testNode)
	}{
		{"after a stop", "refusal", func(n *testNode) { n.must(n.Stop(StopDefault)) }},
		{"after a crash", "warning", func(*testNode) {}},
		{"after a stop and a crash", "warning", func(n *testNode) { n.must(n.Stop(StopDefault)); n.start() }},
		{"before the stop", "warning", func(n *testNode) { n.put("dump.rdb", "revision 9"); n.must(n.Stop(StopNoSave)) }},
		{"in a group", "warning", func(n *testNode) { n.must(n.Stop(StopDefault)); n.put(datadir.Members, "") }},
		{"without a record", "warning", func(n *testNode) { n.must(datadir.Remove(n.root, runningRecord)) }},
		{"by an archive of the running node", "refusal", func(n *testNode) {
			n.position.Revision = 9
			n.must(n.Save())
			archived := n.read(runningRecord)
			n.position.Revision++
			n.must(n.Stop(StopDefault))
			n.put(runningRecord, archived)
		}},
		{"to the same content", "nothing", func(n *testNode) { n.position.Revision = 9; n.must(n.Stop(StopDefault)) }},
	} {
		t.Run(c.name, func(t *testing.T) {
			n := newNode(t, "")
			n.start()
			n.must(n.Save())
			c.before(n)
			n.put("dump.rdb", "revision 9")
			err := n.tryOpen()
			n.want("refused", err != nil, c.want == "refusal")
			if err != nil {
				n.want("refused again", n.tryOpen() != nil, true)
				n.must(exec.Command("sh", "-ec", regexp.MustCompile(`rm -f .*`).FindString(err.Error())).Run())
			}
			n.start()
			n.want("imports", n.isNewNode, false)
			n.want("warns", n.warns("does not serve"), c.want != "nothing")
			n.must(n.Save())
			n.want("warns after a save", n.warns("does not serve"), c.want != "nothing")
			if c.want != "nothing" {
				n.wantAside("revision 9")
			}
		})
	}
}

func TestCrashAtEachStepBeforeAnImport(t *testing.T) {
	for step, err := 1, errInjected; err != nil; step++ {
		n := newNode(t, "--appendonly yes")
		n.start()
		n.must(n.Stop(StopDefault))
		n.put("dump.rdb", "restored")
		n.must(exec.Command("sh", "-ec", importCommand(settingsOf(n.conf))).Run())
		n.afterStep = failAt(step)
		err = errors.Unwrap(n.open())
		n.want("the error", err, nil, errInjected)
		n.must(n.tryOpen())
		n.want("imports", n.isNewNode, true)
		n.want("what is left", n.read("dump.rdb")+", "+n.read(manifest)+", "+n.read(importMarker), "restored, missing, missing")
		folder := n.glob(replacedPrefix + "*")[0]
		n.want("set aside", n.read(folder, "raft/log")+", "+n.read(folder, "data/store")+", "+n.readAOF(folder),
			"the log, the store, revision 0")
	}
}

func TestImportThatCannotWorkMovesNothing(t *testing.T) {
	for flags, dump := range map[string]string{"": "", "--join 127.0.0.1:1": "x", "--replicaof 127.0.0.1 1": "x"} {
		n := newNode(t, flags)
		n.start()
		n.put("dump.rdb", dump, importMarker, "")
		n.want(flags+": refused", n.tryOpen() != nil, true)
		n.want("the log", n.read("raft/log"), "the log")
	}
}

func TestImportLeavesALinkToAnotherDisk(t *testing.T) {
	n := newNode(t, "")
	n.must(os.Symlink(t.TempDir(), filepath.Join(n.root, datadir.Data)))
	n.start()
	n.put("dump.rdb", "restored", importMarker, "")
	n.want("refused", n.tryOpen() != nil, true)
	n.want("the files", n.read("raft/log")+", "+n.read("data/store"), "the log, the store")
	n.must(errors.Join(datadir.Remove(n.root, "raft/log", "data/store"), n.tryOpen()))
	n.want("imports through the link", n.isNewNode && datadir.Has(n.root, datadir.Data), true)
}

func TestImportedFilesStayUntilAWrite(t *testing.T) {
	n := newNode(t, "")
	n.put("dump.rdb", "with modules")
	n.must(os.Chmod(filepath.Join(n.root, "dump.rdb"), 0o640))
	n.startWith(Import{Path: filepath.Join(n.root, "dump.rdb"), HasSkipped: true})
	n.must(n.Stop(StopDefault))
	n.want("the dump", n.read("dump.rdb"), "with modules")
	n.start()
	n.position.Revision++
	n.must(n.Stop(StopDefault))
	n.wantAside("with modules")
	n.want("warns", n.warns("has skipped"), true)
	info, err := os.Stat(filepath.Join(n.root, "dump.rdb"))
	n.must(err)
	n.want("the mode", info.Mode(), fs.FileMode(0o640))
}

func TestDumpOfALostGroupIsPreserved(t *testing.T) {
	n := newNode(t, "")
	n.start()
	n.position.Revision = 7
	n.must(n.Save())
	n.position = Position{GroupID: 2}
	n.start()
	n.must(n.Save())
	n.wantAside("revision 7")
}

func TestFetchedCopyIsNotSetAside(t *testing.T) {
	const fetched = "REDIS0010\xff12345678"
	n := newNode(t, "")
	n.start()
	n.NoteExport(strings.NewReader(fetched), int64(len(fetched)))
	n.put("dump.rdb", fetched)
	n.must(n.Save())
	n.want("folders", len(n.glob(asidePrefix+"*")), 0)
}

func TestSingleFileAOFStaysOne(t *testing.T) {
	n := newNode(t, "")
	n.put("appendonly.aof", "of Redis 6")
	n.start()
	n.must(n.Save())
	n.want("the AOF", n.read("appendonly.aof")+", "+n.read(manifest), "revision 0, missing")
	n.want("the old AOF", n.read(n.glob("*/appendonly.aof")...), "of Redis 6")
}

func TestLeftoversAreOnlyTemporaryFiles(t *testing.T) {
	n := newNode(t, "")
	n.put("redis-files-1.unfinished", "", "aof/redis-files-2.unfinished", "", "redis-files-3/dump.rdb", "", "upload.unfinished", "")
	RemoveLeftovers(n.root, "aof")
	n.want("files", fmt.Sprint(n.glob("*.*"), n.glob("*/*")), "[upload.unfinished] [redis-files-3/dump.rdb]")
}

func TestSavePoints(t *testing.T) {
	for _, c := range []struct {
		flags              string
		seconds, revisions uint64
		changes            int64
		restarts, isDue    bool
	}{
		{"", 3599, 99, 0, false, false}, {"", 3600, 1, 0, false, true}, {"", 9999, 0, 0, false, false}, {"", 3600, 1, 0, true, true},
		{"", 60, 1, 9999, false, false}, {"", 60, 1, 10000, false, true}, {"--save", 9999, 99999, 0, false, false},
		{"--save 5 2", 5, 2, 0, false, true}, {"--save --appendonly yes", 300, 100, 0, false, true},
	} {
		n := newNode(t, c.flags)
		n.start()
		n.must(n.Save())
		savedAt, isDue := n.record.SavedAt, false
		n.position.Revision, n.position.ChangeCount = c.revisions, c.changes
		if c.restarts {
			n.start()
		}
		n.onExport = func() error { isDue = true; return nil }
		n.saveIfDue(savedAt.Add(time.Duration(c.seconds) * time.Second))
		n.want(fmt.Sprint(c), isDue, c.isDue)
	}
}

func TestMissingFilesAreWritten(t *testing.T) {
	n := newNode(t, "")
	n.start()
	n.must(errors.Join(n.Save(), n.conf.Change([][2]string{{"appendonly", "yes"}})))
	n.saveIfDue(time.Now())
	n.want("the AOF", n.readAOF("."), "revision 0")
	n.must(datadir.Remove(n.root, "dump.rdb"))
	n.saveIfDue(time.Now().Add(time.Minute))
	n.want("the dump", n.read("dump.rdb"), "revision 0")
}

func TestFailedSaveIsRetriedAfterAPause(t *testing.T) {
	n, attempts := newNode(t, "--appendonly yes"), 0
	n.start()
	n.onExport = func() error { attempts++; return errInjected }
	for range 10 {
		n.saveIfDue(n.retry.notBefore)
		n.saveIfDue(n.retry.notBefore.Add(-1))
	}
	n.want("attempts", attempts, 10)
	n.want("the pause", n.retry.pause, retryPauseMax)
}

func TestIsPersistenceOff(t *testing.T) {
	for flags, want := range map[string]bool{
		"--save": true, "--save --appendonly no": true, "--appendonly no": false, "--save --appendonly yes": false,
		"--save --keep-redis-files no": false, "--save --join a:1": false, "--save --initial-cluster a:1": false,
		"--save --raft-bind *": false, "--save --etcd-port 1": false, "--save --shutdown-on-sigterm save": false,
	} {
		n := newNode(t, flags)
		n.want(flags, IsPersistenceOff(n.load()), want)
	}
}

// FuzzRecord checks that no record, and no content of a dump, makes a save destroy that dump.
func FuzzRecord(f *testing.F) {
	f.Add(`{"own":[{"name":"dump.rdb","fingerprint":"1/0"}],"saved":{"group":1},"unserved_in":".."}`, "REDIS0010\xff12345678")
	f.Add(`{"own":`, "x")
	f.Fuzz(func(t *testing.T, record, dump string) {
		n := newNode(t, "")
		n.put(runningRecord, record, "dump.rdb", dump, "raft/log", "")
		if dump == "" || strings.Contains(record, fingerprint(filepath.Join(n.root, "dump.rdb"))) {
			return
		}
		n.start()
		n.must(n.Save())
		n.wantAside(dump)
	})
}

func TestWritesBeforeACrashAreSavedAfterRedisHasRun(t *testing.T) {
	n := newNode(t, "")
	n.start()
	n.must(n.Save())
	n.position.Revision++
	n.put("dump.rdb", "by Redis")
	n.start()
	n.must(n.Stop(StopDefault))
	n.want("the dump", n.read("dump.rdb"), "revision 1")
	n.wantAside("by Redis")
}

func TestRestoreOfTheLatestDump(t *testing.T) {
	for _, how := range []string{"alone", "with the marker", "with the node's files deleted"} {
		n := newNode(t, "--appendonly yes")
		n.start()
		n.must(n.Save())
		n.position.Revision++
		n.must(n.Stop(StopNoSave))
		n.put("backup", "revision 0")
		n.must(os.Rename(filepath.Join(n.root, "backup"), filepath.Join(n.root, "dump.rdb")))
		switch how {
		case "alone":
			n.start()
			n.want("warns", n.warns("does not serve"), true)
			n.must(n.Stop(StopDefault))
			n.wantAside("revision 0")
			continue
		case "with the marker":
			n.put(importMarker, "")
		default:
			n.must(datadir.Remove(n.root, datadir.Raft, datadir.Data))
		}
		n.must(n.tryOpen())
		n.want(how, n.read("dump.rdb")+", "+n.read(manifest), "revision 0, missing")
		n.want("the AOF that is set aside", n.readAOF(n.glob(replacedPrefix + "*")[0]), "revision 1")
	}
}

func TestRestoreOfTheLatestDumpAfterAKill(t *testing.T) {
	for copied, want := range map[string]string{"dump.rdb": "", "dump.rdb " + manifest: "revision 1", "": "revision 1"} {
		for restarts := range 2 {
			n := newNode(t, "--save --appendonly yes")
			n.start()
			n.must(n.Save())
			n.position.Revision++
			n.must(n.RewriteAOF())
			for range restarts {
				n.start()
			}
			for name := range strings.FieldsSeq(copied) {
				n.put("copy", n.read(name))
				n.must(os.Chtimes(filepath.Join(n.root, "copy"), time.Time{}, time.Now().Add(time.Hour)))
				n.must(os.Rename(filepath.Join(n.root, "copy"), filepath.Join(n.root, name)))
			}
			n.put(importMarker, "")
			n.must(n.tryOpen())
			n.want(fmt.Sprintf("the AOF to import after a copy of %q", copied), n.readAOF("."), want)
		}
	}
}

func TestRestoreThatKeepsTheInodeAndTheTime(t *testing.T) {
	for command, want := range map[string]string{"cp -p backup dump.rdb": "", "true": "revision 1", "chmod -R g+r .": "revision 1",
		"ln dump.rdb link": "revision 1"} {
		n := newNode(t, "--save --appendonly yes")
		run := func(script string) { n.must(exec.Command("sh", "-ec", `cd "$0"; `+script, n.root).Run()) }
		n.start()
		n.must(n.Save())
		run("cp -p dump.rdb backup")
		n.position.Revision++
		n.must(n.Stop(StopDefault))
		run("sleep 0.02; " + command) // file times may have the resolution of the kernel's tick
		n.must(datadir.Remove(n.root, datadir.Raft, datadir.Data))
		var log strings.Builder
		_, err := Open(n.load(), slog.New(slog.NewTextHandler(&log, nil)))
		n.must(err)
		n.want("the AOF to import after "+command, n.readAOF("."), want)
		n.want("the log says that the dump is ignored", strings.Contains(log.String(), "it is ignored"), want != "")
	}
}

func TestRestoreIntoACopyOfTheVolume(t *testing.T) {
	for _, isRestored := range []bool{false, true} {
		n := newNode(t, "--save --appendonly yes")
		n.start()
		n.must(errors.Join(n.Save(), n.RewriteAOF()))
		n.must(exec.Command("cp", "-pR", n.root, n.root+"2").Run())
		n.root += "2"
		if isRestored {
			n.must(os.Chtimes(filepath.Join(n.root, "dump.rdb"), time.Time{}, time.Now().Add(time.Hour)))
		}
		n.put(importMarker, "")
		n.must(n.tryOpen())
		n.want("the AOF is set aside", n.readAOF(".") == "", isRestored)
	}
}

func TestEmptyDumpNameFailsNoStop(t *testing.T) {
	n := newNode(t, "")
	n.flags = []string{"--dbfilename", ""}
	n.start()
	n.position.Revision++
	n.must(n.Stop(StopDefault))
}

func TestSeedNextToAnAOFRefusesNoStartup(t *testing.T) {
	n := newNode(t, "--appendonly yes")
	for range 3 {
		n.put("dump.rdb", "seed")
		n.start()
		n.must(n.Stop(StopDefault))
		n.want("the dump", n.read("dump.rdb"), "revision 0")
	}
	n.want("copies", len(n.glob("*/dump.rdb")), 1)
}

func TestMountedDumpFailsNoStop(t *testing.T) {
	n := newNode(t, "")
	n.start()
	n.afterStep = func() error { return syscall.EBUSY }
	n.must(n.Stop(StopDefault))
	n.want("warns", n.warns("not current"), true)
}

func TestLowDiskGetsOneFileAtATime(t *testing.T) {
	n := newNode(t, "--appendonly yes")
	n.start()
	n.isDiskLow = true
	n.saveIfDue(time.Now())
	n.want("the files", n.read("dump.rdb")+", "+n.readAOF("."), "revision 0, revision 0")
	n.want("another save is due", n.record.isDue(n.position, settingsOf(n.conf), time.Now().Add(2*time.Hour)), false)
	n.position.Revision++
	n.must(n.Stop(StopDefault))
	n.put("dump.rdb", "a seed")
	n.want("the AOF after a write to the dump", n.readAOF("."), "revision 1")
}

func TestRewriteOnALowDiskKeepsItsAOF(t *testing.T) {
	n := newNode(t, "--appendonly yes")
	n.start()
	n.isDiskLow = true
	n.onExport = func() error { n.Release(1); return nil }
	n.must(n.RewriteAOF())
	n.want("the AOF", n.readAOF("."), "revision 0")
}

func TestImportWithoutARecordPrefersALaterDump(t *testing.T) {
	for lead, want := range map[time.Duration]string{time.Hour: "", -time.Hour: "old base+commands"} {
		n := newNode(t, "--appendonly yes")
		n.putRedisFiles()
		n.put("raft/log", "x", "data/store", "x", importMarker, "")
		n.must(os.Chtimes(filepath.Join(n.root, "dump.rdb"), time.Time{}, time.Now().Add(lead)))
		n.must(n.tryOpen())
		n.want("the AOF", n.readAOF("."), want)
	}
}

func TestRewrittenFileKeepsTheFsync(t *testing.T) {
	for lines, want := range map[string]bool{"": false, "appendonly no": true} {
		n := newNode(t, "")
		n.put("redis.conf", "# Generated by CONFIG REWRITE\n"+lines)
		set, _, err := conf.Load([]string{filepath.Join(n.root, "redis.conf"), "--save", "--keep-redis-files", "yes"}, nil)
		n.must(err)
		n.want(lines, IsPersistenceOff(set), want)
	}
}
