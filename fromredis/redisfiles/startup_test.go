package redisfiles

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/internal/datadir"
)

func TestChangedDump(t *testing.T) {
	stop := func(n *testNode) { n.must(n.Stop(StopDefault)) }
	for _, c := range []struct {
		name, want string
		before     func(*testNode)
	}{
		{"after a stop", "refusal", stop},
		{"after a crash", "refusal", func(*testNode) {}},
		{"before a stop without a save", "refusal", func(n *testNode) { n.put("dump.rdb", "revision 9"); n.must(n.Stop(StopNoSave)) }},
		{"by an archive of the running node", "refusal", func(n *testNode) {
			n.position.Revision = 9
			n.must(n.Save())
			archived := n.read(runningRecord)
			n.position.Revision++
			stop(n)
			n.put(runningRecord, archived)
		}},
		{"in a group", "warning", func(n *testNode) { n.put(datadir.Members, "") }},
		{"at a replica", "warning", func(n *testNode) { n.flags = strings.Fields("--replicaof 127.0.0.1 1") }},
		{"next to an AOF", "warning", func(n *testNode) { n.flags = strings.Fields("--appendonly yes"); n.start(); stop(n) }},
		{"without a record", "set aside", func(n *testNode) { n.must(datadir.Remove(n.root, runningRecord)) }},
		{"without the directive", "set aside", func(n *testNode) {
			n.flags = strings.Fields("--keep-redis-files no")
			n.must(n.tryOpen())
			n.flags = nil
		}},
		{"to the same content", "nothing", func(n *testNode) { n.position.Revision = 9; stop(n) }},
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
				n.runAdvice(err, "this node's data")
			}
			n.start()
			n.start() // the decision outlasts a crash
			n.want("imports", n.isNewNode, false)
			n.want("warns", n.warns("does not serve"), c.want == "warning")
			stop(n)
			n.want("warns after a save", n.warns("does not serve"), c.want == "warning")
			if c.want != "nothing" {
				n.wantAside("revision 9")
			}
			n.want("the marker", n.read(ignoreMarker), "missing")
		})
	}
}

func TestAOFThatIsPutInPlaceOutlastsTheStop(t *testing.T) {
	n := newNode(t, "--appendonly yes")
	n.start()
	n.must(n.Save())
	n.position.Revision++
	n.putAOF("restored")
	n.must(n.Stop(StopNoSave))
	n.want("the AOF", n.readAOF("."), "restored")
	n.want("refused", n.tryOpen() != nil, true)
}

func TestFetchedDumpCountsAsWritten(t *testing.T) {
	for name, c := range map[string]struct {
		job       func(*testNode)
		isRefused bool
	}{
		"before a crash":         {func(n *testNode) { n.put("dump.rdb", n.fetch()) }, false},
		"over a longer file":     {func(n *testNode) { n.put("dump.rdb", n.fetch()+"rest") }, false},
		"before another fetch":   {func(n *testNode) { n.put("dump.rdb", n.fetch()); n.fetch() }, false},
		"before a stop":          {func(n *testNode) { n.put("dump.rdb", n.fetch()); n.must(n.Stop(StopDefault)) }, false},
		"before SHUTDOWN NOSAVE": {func(n *testNode) { n.put("dump.rdb", n.fetch()); n.must(n.Stop(StopNoSave)) }, true},
		"after another fetch":    {func(n *testNode) { text := n.fetch(); n.fetch(); n.put("dump.rdb", text) }, true},
		"after a stop":           {func(n *testNode) { text := n.fetch(); n.must(n.Stop(StopDefault)); n.put("dump.rdb", text) }, true},
		"after a save":           {func(n *testNode) { text := n.fetch(); n.must(n.Save()); n.put("dump.rdb", text) }, true},
	} {
		n := newNode(t, "--save")
		n.start()
		c.job(n)
		n.want(name+": refused", n.tryOpen() != nil, c.isRefused)
		if !c.isRefused {
			n.start()
			n.must(n.Save())
			n.want(name+": folders", len(n.glob(asidePrefix+"*")), 0)
		}
	}
}

func TestStartupUnderAnotherDumpName(t *testing.T) {
	for _, isBackup := range []bool{false, true} {
		n := newNode(t, "--enable-protected-configs yes")
		n.start()
		n.must(errors.Join(n.conf.Change([][2]string{{"dbfilename", "other.rdb"}}), n.Save()))
		if isBackup {
			n.must(errors.Join(n.conf.Change([][2]string{{"dbfilename", "dump.rdb"}}), n.Stop(StopDefault)))
		}
		n.flags = strings.Fields("--dbfilename other.rdb")
		n.want("refused", n.tryOpen() != nil, isBackup)
	}
}

func TestCrashAtEachStepBeforeAnImport(t *testing.T) {
	for step, err := 1, errInjected; err != nil; step++ {
		n := newNode(t, "")
		n.start()
		n.must(n.Stop(StopDefault))
		n.put("dump.rdb", "restored")
		n.runAdvice(n.tryOpen(), "Redis' files")
		n.afterStep = failAt(step)
		err = errors.Unwrap(n.open())
		n.want("the error", err, nil, errInjected)
		n.must(n.tryOpen())
		n.want("imports", n.isNewNode, true)
		n.want("what is left", n.read("dump.rdb")+", "+n.read(importMarker), "restored, missing")
		folder := n.glob(replacedPrefix + "*")[0]
		n.want("set aside", n.read(folder, "raft/log")+", "+n.read(folder, "data/store"), "the log, the store")
		n.put("raft/log", "imported", "data/store", "imported")
		n.must(n.tryOpen()) // after a crash between the import and Start
	}
}

func TestImportAfterAFullDiskReadsTheDump(t *testing.T) {
	n := newNode(t, "--appendonly yes")
	n.start()
	n.must(n.Save())
	n.isDiskLow, n.position.Revision = true, 1
	n.must(n.Save())
	n.want("the files", n.read("dump.rdb")+", "+n.readAOF("."), "revision 1, missing")
	n.must(datadir.Remove(n.root, datadir.Raft, datadir.Data))
	n.must(n.tryOpen())
	n.want("the files to import", n.read("dump.rdb")+", "+n.read(manifest), "revision 1, missing")
}

func TestIsImportedNode(t *testing.T) {
	for _, c := range []struct {
		flags, files string
		want         bool
	}{
		{"", "", false}, {"", "dump.rdb", true}, {"", manifest, true}, {"--appendonly no", manifest, false},
		{"--join a:1", "dump.rdb", false}, {"--replicaof a 1", "dump.rdb", false}, {"", "dump.rdb raft/log", true},
		{"", "raft/log REDIS-FILES.imported", true}, {"", "REDIS-FILES.imported", false}, {"", "dump.rdb raft/log " + importMarker, true},
		{"--join a:1", "dump.rdb raft/log", false}, {"", "dump.rdb raft/log " + stoppedRecord, false},
		{"", "REDIS-FILES.imported " + datadir.Members, true}, // a member during its repair
	} {
		n := newNode(t, c.flags)
		for name := range strings.FieldsSeq(c.files) {
			n.put(name, "x")
		}
		n.want(c.flags+" with "+c.files, IsImportedNode(n.load()), c.want)
	}
}

func TestFileThatCannotBeLinkedIsMoved(t *testing.T) {
	for step, err := 1, errInjected; err != nil; step++ {
		n := newNode(t, "--appendonly yes")
		n.putRedisFiles()
		n.start()
		n.link, n.afterStep = func(string, string) error { return os.ErrPermission }, failAt(step)
		err = n.RewriteAOF()
		n.start()
		n.must(n.Stop(StopDefault))
		n.wantAside("old dump")
		n.want("the AOF that is set aside", n.readAOF(filepath.Dir(n.glob("*/dump.rdb")[0])), "old base+commands")
	}
}
