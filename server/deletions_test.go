package server

import (
	"crypto/rand"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/internal/datadir"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/members"
	"github.com/redoubt-db/redoubt/test/lib/process"
	"github.com/redoubt-db/redoubt/test/lib/talk"
)

func requireNoError(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// dirWithFiles returns a new directory with empty files.
func dirWithFiles(t *testing.T, names ...string) string {
	dir := t.TempDir()
	for _, name := range names {
		path := filepath.Join(dir, name)
		requireNoError(t, os.MkdirAll(filepath.Dir(path), 0o700))
		requireNoError(t, os.WriteFile(path, nil, 0o600))
	}
	return dir
}

func TestOnlyACompleteDumpReplacesTheOldOne(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	c := n.dial(t)
	dump := func() string {
		content, err := os.ReadFile(filepath.Join(n.dir, "dump.rdb"))
		requireNoError(t, err)
		return string(content)
	}
	c.Want("SAVE", "OK")
	empty := dump()
	c.Want("SET k v", "OK")
	c.Want("SAVE", "OK")
	saved := dump()
	if saved == empty {
		t.Error("SAVE has not replaced the dump")
	}

	value := make([]byte, exportSyncBytes) // an export checks the free space after this much
	_, _ = rand.Read(value)                // never fails
	c.Send("SET", "k", string(value))
	c.Expect("+ OK")
	c.Want("COPY k second", "(integer) 1") // for another step of the export
	c.Want("CONFIG SET free-space-reserve 1000000gb", "OK")
	if err := n.writeDump(); err == nil || dump() != saved {
		t.Errorf("on a full disk writeDump = %v, and the old dump stays: %t", err, dump() == saved)
	}

	c.Want("CONFIG SET free-space-reserve 0", "OK")
	n.workerPool.OnHeavyWork = func(bool) { n.exports.stop() } // after the export has begun
	if err := n.writeDump(); err == nil || dump() != saved {
		t.Errorf("during a shutdown writeDump = %v, and the old dump stays: %t", err, dump() == saved)
	}
}

func TestStartupRemovesOnlyUnfinishedDumps(t *testing.T) {
	const unfinished, dumpName = "export-1.unfinished", "export-2.unfinished"
	names := []string{unfinished, dumpName, "dump.rdb", "export-1.rdb", "raft/identity"}
	dir := dirWithFiles(t, names...)
	removeLeftovers(dir, dumpName)
	for _, name := range names {
		if exists := datadir.Has(dir, name); exists != (name != unfinished) {
			t.Errorf("%s exists: %t", name, exists)
		}
	}
}

func TestDamagedCopyIsDeletedOnlyForTheSpaceOfItsRepair(t *testing.T) {
	for _, test := range []struct {
		reserve               string
		hasRejoined, wantCopy bool
	}{{"0", false, true}, {"1000000gb", true, true}, {"1000000gb", false, false}} {
		dir := dirWithFiles(t, "raft/identity", "data/CURRENT", datadir.Members)
		requireNoError(t, datadir.SetAside(dir, datadir.Repair{Time: time.Now()}))
		if test.hasRejoined {
			requireNoError(t, os.MkdirAll(filepath.Join(dir, "raft/node"), 0o700))
		}
		set, _ := talk.Configure(t, "--free-space-reserve", test.reserve)
		requireNoError(t, resumeRepair(dir, set, slog.New(slog.DiscardHandler)))
		if datadir.HasDamagedCopy(dir) != test.wantCopy {
			t.Errorf("%+v: the damaged copy exists: %t", test, !test.wantCopy)
		}
	}
}

// The directory cannot be locked, so an attempt to repair adds an error of its own.
func TestOnlyDamageStartsARepair(t *testing.T) {
	dir := filepath.Join(dirWithFiles(t, "file"), "file")
	damage := datadir.DamageError(dir, "a checksum is wrong")
	for _, test := range []struct {
		autoRepair string
		openErr    error
		wantRepair bool
	}{{"yes", damage, true}, {"no", damage, false}, {"yes", syscall.ENOSPC, false}, {"yes", syscall.EACCES, false}} {
		set, _ := talk.Configure(t, "--auto-repair", test.autoRepair)
		srv := &Server{conf: set, group: &members.Group{}}
		err := srv.repairIfDamaged(dir, test.openErr)
		if hasTried := err != test.openErr; hasTried != test.wantRepair {
			t.Errorf("with auto-repair %s, %q becomes %q", test.autoRepair, test.openErr, err)
		}
	}
}

func TestResumeDropsOnlyEvictableKeys(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	c := n.dial(t)
	c.Match("SET page v EX 100000", "OK", "SET order v", "OK")
	c.Match("SELECT 1", "OK", "SET session v EX 100000", "OK")
	which := keyspace.EvictOptions{Policy: keyspace.VolatileLRU, Databases: []uint32{0}}
	requireNoError(t, lifecycleSteps{n.Server}.dropKeys(which, func() bool { return false }))
	c.Want("EXISTS session", "(integer) 1")
	c.Want("SELECT 0", "OK")
	c.Want("EXISTS order", "(integer) 1")
	c.Want("EXISTS page", "(integer) 0")
}

// A supervisor keeps restarting a node whose log is missing, as when its disk is not mounted.
func TestOldDumpDoesNotReplaceAStateWithoutItsLog(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	n.dial(t).Match("SET k old", "OK", "SAVE", "OK", "SET k new", "OK")
	requireNoError(t, n.Close())
	log, away := filepath.Join(n.dir, datadir.Raft), filepath.Join(t.TempDir(), "log")
	requireNoError(t, os.Rename(log, away))
	for _, dump := range []string{"dump.rdb", "dump.rdb", "missing.rdb", "dump.rdb", "dump.rdb"} {
		set, addr := talk.Configure(t, "--dir", n.dir, "--dbfilename", dump)
		srv, err := Open(Options{Conf: set, Log: slog.New(slog.DiscardHandler)})
		if err == nil {
			defer srv.Close()
			t.Fatalf("the node starts without its log, and k is %s", talk.Dial(t, addr).Run("GET k"))
		}
	}
	requireNoError(t, os.RemoveAll(log))
	requireNoError(t, os.Rename(away, log))
	startNode(t, "--dir", n.dir).dial(t).Want("GET k", `"new"`)
}

func TestDumpIsImportedAfterAFailedFirstStartup(t *testing.T) {
	t.Parallel()
	source, dir := startNode(t), t.TempDir()
	source.dial(t).Match("SET k v", "OK", "SAVE", "OK")
	set, _ := talk.Configure(t, "--dir", dir, "--raft-port", fmt.Sprint(source.port), "--port", "1", "--initial-cluster", "127.0.0.1:1")
	if srv, err := Open(Options{Conf: set, Log: slog.New(slog.DiscardHandler)}); err == nil {
		srv.Close()
		t.Fatal("the node starts on a port that is in use")
	}
	requireNoError(t, os.Rename(filepath.Join(source.dir, "dump.rdb"), filepath.Join(dir, "dump.rdb")))
	startNode(t, "--dir", dir).dial(t).Want("GET k", `"v"`)
}

func TestMigrateDeletesOnlyKeysThatTheTargetHasAccepted(t *testing.T) {
	t.Parallel()
	source, target := startNode(t).dial(t), startNode(t)
	source.Want("MSET accepted 1 refused 1", "OK")
	target.dial(t).Want("SET refused 2", "OK")
	source.Contains(fmt.Sprintf("MIGRATE 127.0.0.1 %d refused 0 60000", target.port), "BUSYKEY")
	source.Want(fmt.Sprintf("MIGRATE 127.0.0.1 %d accepted 0 60000", target.port), "OK")
	source.Want("EXISTS refused", "(integer) 1")
	source.Want("EXISTS accepted", "(integer) 0")
}

func TestRetentionStopsAtTheConsumerOfAFollower(t *testing.T) {
	t.Parallel()
	nodes := openThree(t)
	leader := leaderOf(t, nodes)
	follower := nodes[(slices.Index(nodes, leader)+1)%len(nodes)]
	c, consumer := leader.dial(t), follower.dial(t)
	for range 10 {
		c.Want("SET k read", "OK")
	}
	position := leader.do(t, "REVISION").Int
	for range 50 {
		c.Want("SET k unread", "OK")
	}
	read := func() { consumer.Run(fmt.Sprint("XREAD COUNT 1 STREAMS __changes__ ", position)) }
	process.Await(t, "the leader knows of the consumer", func() bool {
		read()
		_, ok := leader.groupCompactionLimit(0)
		return ok
	})
	c.Want("CONFIG SET history-max-changes 10", "OK")
	process.Await(t, "older history is compacted", func() bool {
		read()
		return strings.Contains(consumer.Run(fmt.Sprint("AT ", position-5, " GET k")), "COMPACTED")
	})
	consumer.Want(fmt.Sprint("AT ", position+1, " GET k"), `"unread"`)
}

func TestRetentionStopsAtTheOldestConsumer(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	c, consumer := n.dial(t), n.dial(t)
	for value := range 200 {
		c.Want(fmt.Sprint("SET k ", value+1), "OK")
	}
	read := func() { consumer.Run("XREAD COUNT 1 STREAMS __changes__ 50") }
	read()
	c.Want("CONFIG SET history-max-changes 10", "OK")
	process.Await(t, "older history is compacted", func() bool {
		read()
		return strings.Contains(c.Run("AT 1 GET k"), "COMPACTED")
	})
	c.Want("AT 51 GET k", `"51"`)
}
