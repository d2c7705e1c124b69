package redisfiles

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/conf"
	"github.com/redoubt-db/redoubt/fromredis/redisdir"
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
		"the export fails":         func(*testNode) error { return errInjected },
		"a full copy begins":       func(n *testNode) error { n.isLoading = true; return nil },
		"an import is asked for":   func(n *testNode) error { n.put(importMarker, ""); return nil },
		"likewise, on a full disk": func(n *testNode) error { n.put(importMarker, ""); return ErrNoSpace },
		"nothing can be set aside": func(n *testNode) error {
			s := settingsOf(n.conf)
			n.put(s.asideFolder(s.scan()), "a file in place of the folder")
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

func TestFailedLastSaveIsAnError(t *testing.T) {
	for name, interfere := range map[string]func(*testNode){
		"the export fails":   func(n *testNode) { n.onExport = func() error { return errInjected } },
		"a rename fails":     func(n *testNode) { n.afterStep = failAt(3) },
		"only the dump fits": func(n *testNode) { n.isDiskLow = true },
	} {
		n := newNode(t, "--appendonly yes")
		n.start()
		interfere(n)
		n.want(name+": the stop has failed", n.Stop(StopDefault) != nil, true)
	}
}

func TestChangedFolderIsNotTouchedAgain(t *testing.T) {
	n := newNode(t, "")
	n.start()
	n.put("dump.rdb", "seed")
	n.must(n.Save())
	n.put(n.glob("*/dump.rdb")[0], "edited", "dump.rdb", "seed")
	n.must(n.Save())
	n.wantAside("edited")
	n.wantAside("seed")
}

func TestSymbolicLinkIsSetAside(t *testing.T) {
	n := newNode(t, "")
	n.put("target", "a job's")
	n.must(os.Symlink(filepath.Join(n.root, "target"), filepath.Join(n.root, "dump.rdb")))
	n.start()
	n.must(n.Stop(StopDefault))
	n.want("the files", n.read("dump.rdb")+", "+n.read("target"), "revision 0, a job's")
	n.wantAside("a job's")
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
	f.Add(`[{"fingerprint":"","bytes":-1}]`, "x")
	f.Fuzz(func(t *testing.T, record, dump string) {
		n := newNode(t, "")
		n.put(runningRecord, record, sentRecord, record, "dump.rdb", dump, "raft/log", "")
		if dump == "" || strings.Contains(record, redisdir.Fingerprint(filepath.Join(n.root, "dump.rdb"))) {
			return
		}
		n.put(ignoreMarker, "")
		n.start()
		n.must(n.Save())
		n.wantAside(dump)
	})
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

func TestRewrittenFileKeepsTheFsync(t *testing.T) {
	for lines, want := range map[string]bool{"": false, "appendonly no": true} {
		n := newNode(t, "")
		n.put("redis.conf", "# Generated by CONFIG REWRITE\n"+lines)
		set, _, err := conf.Load([]string{filepath.Join(n.root, "redis.conf"), "--save", "--keep-redis-files", "yes"}, nil)
		n.must(err)
		n.want(lines, IsPersistenceOff(set), want)
	}
}
