package redisfiles

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/internal/datadir"
)

func TestOnlyAClientReplacesASymbolicLink(t *testing.T) {
	for _, target := range []string{"volume/dump", "volume/future"} {
		for _, mode := range []StopMode{StopDefault, StopSave} {
			n := newNode(t, "")
			path := filepath.Join(n.root, "dump.rdb")
			n.put("volume/dump", "a backup")
			n.must(os.Symlink(target, path))
			n.start()
			n.position.Revision++
			n.saveIfDue(time.Now().Add(2 * time.Hour))
			n.want("the error of the save point", n.saveErr, nil)
			n.want("warns", n.warns("symbolic link"), true)
			n.want("the stop reports a stale dump", n.Stop(mode) != nil, true)
			n.want("is a link", isSymlink(path), true)

			n.start()
			n.must(n.Save())
			n.want("the files", n.read("dump.rdb")+", "+n.read("volume/dump"), "revision 1, a backup")
			n.want("still warns", n.warns("symbolic link"), false)
			n.want("folders", len(n.glob(asidePrefix+"*")), 0)
		}
	}
}

func TestAOFThatAJobPutsInPlaceOutlastsTheStop(t *testing.T) {
	for _, wasWrittenAgain := range []bool{false, true} {
		n := newNode(t, "--appendonly yes")
		n.start()
		n.must(n.Save())
		n.must(datadir.Remove(n.root, "appendonlydir"))
		if wasWrittenAgain {
			n.saveIfDue(time.Now())
		}
		n.putAOF("restored")
		n.position.Revision++
		n.saveIfDue(time.Now().Add(2 * time.Hour))
		n.want("warns", n.warns("has replaced the append-only file"), true)
		n.want("the error of the stop", n.Stop(StopDefault), errAOFReplaced)
		n.want("the AOF", n.readAOF("."), "restored")

		n.start()
		n.must(n.Stop(StopDefault))
		n.want("the AOF after a restart", n.readAOF("."), "revision 1")
		n.want("the AOF that is set aside", n.readAOF(n.glob(asidePrefix + "*")[0]), "restored")
	}
}

func TestAOFThatAJobRefreshesBeforeTheFirstSaveOutlastsTheStop(t *testing.T) {
	for script, want := range map[string]string{
		"cp -pR golden/. appendonlydir":                            "golden",
		"rm -r appendonlydir; cp -R golden appendonlydir":          "golden",
		"printf +more >>appendonlydir/appendonly.aof.1.incr.aof":   "golden+more",
		"printf a-backup >appendonlydir/appendonly.aof.1.base.rdb": "a-backup",
		"chmod -R g+r appendonlydir":                               "revision 1",
		"chmod -R u+r .":                                           "revision 1",
	} {
		n := newNode(t, "--appendonly yes")
		n.putAOF("golden")
		n.put(datadir.LockFile, "")
		n.shell("cp -pR appendonlydir golden")
		n.startWith(Import{Path: filepath.Join(n.root, "appendonlydir")})
		n.position.Revision++
		n.shell(script)
		n.want("the stop reports stale files after "+script, n.Stop(StopDefault) != nil, want != "revision 1")
		n.want("the AOF after "+script, n.readAOF("."), want)
	}
}

func TestShutdownSaveReportsALinkNextToAnAOF(t *testing.T) {
	n := newNode(t, "--save --appendonly yes")
	n.must(os.Symlink("elsewhere", filepath.Join(n.root, "dump.rdb")))
	n.start()
	n.want("the stop reports a stale dump", n.Stop(StopSave) != nil, true)
	n.want("the AOF", n.readAOF("."), "revision 0")
}

func TestDumpThatAJobPutsInPlaceOutlastsTheStop(t *testing.T) {
	for _, wasSaved := range []bool{false, true} {
		n := newNode(t, "")
		n.put("dump.rdb", seedText)
		n.startWith(Import{Path: filepath.Join(n.root, "dump.rdb")})
		if wasSaved {
			n.must(n.Save())
		}
		n.position.Revision++
		n.put("copy", seedText)
		n.must(os.Rename(filepath.Join(n.root, "copy"), filepath.Join(n.root, "dump.rdb")))
		n.want("the stop reports a stale dump", n.Stop(StopDefault) != nil, true)
		n.want("the dump", n.read("dump.rdb"), seedText)
		n.start()
		n.must(n.Stop(StopDefault))
		n.want("the dump after a restart", n.read("dump.rdb"), "revision 1")
	}
}

func TestCopyOfTheLastDumpThatAJobPutsBackOutlastsTheStop(t *testing.T) {
	for _, flags := range []string{"", "--appendonly yes"} {
		n := newNode(t, flags)
		n.start()
		n.must(n.Save())
		n.position.Revision++
		n.shell("cp dump.rdb checkpoint; cp checkpoint dump.rdb")
		_ = n.Stop(StopDefault) // it fails without an AOF
		n.must(errors.Join(datadir.Remove(n.root, datadir.Raft, datadir.Data), n.tryOpen()))
		n.want("the files to import", n.read("dump.rdb")+", "+n.read(manifest), "revision 0, missing")
	}
}

func TestFetchOfUnchangedDataIsNoRestore(t *testing.T) {
	n := newNode(t, "")
	n.dumpEnd = "\xffchecksum"
	n.start()
	n.must(n.Save())
	text := n.read("dump.rdb")
	n.NoteExport(strings.NewReader(text), int64(len(text)))()
	n.shell("cp dump.rdb fetched; cp fetched dump.rdb")
	n.position.Revision++
	n.must(n.Stop(StopDefault))
	n.want("the dump", n.read("dump.rdb"), "revision 1"+n.dumpEnd)
}

func TestLinkOutlastsARewriteAndAChangeOfItsTarget(t *testing.T) {
	n := newNode(t, "--appendonly yes")
	n.put("volume/dump", "a backup")
	n.must(os.Symlink("volume/dump", filepath.Join(n.root, "dump.rdb")))
	n.start()
	n.must(n.RewriteAOF())
	n.must(n.Stop(StopDefault))
	n.put("volume/dump", "a later backup")
	n.start()
	n.want("the files", n.read("dump.rdb")+", "+n.readAOF("."), "a later backup, revision 0")
}
