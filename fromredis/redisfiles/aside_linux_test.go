package redisfiles

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"syscall"
	"testing"
	"time"
)

const nobody = 65534

func refuseLinks(string, string) error { return syscall.EPERM }

func TestDumpThatCannotBeLinkedIsSetAsideWithoutACopy(t *testing.T) {
	for step, err := 1, errInjected; err != nil; step++ {
		n := newNode(t, "")
		n.start()
		n.put("dump.rdb", "by root")
		n.link, n.afterStep = refuseLinks, failAt(step)
		n.node.SpareBytes = func() int64 { return 0 }
		err = n.Save()
		n.want("the error", err, nil, errInjected)
		n.want("the dump", n.read("dump.rdb"), "by root", "revision 0")
		n.start()
		n.link = refuseLinks
		n.must(n.Save())
		n.wantAside("by root")
	}
}

func TestAOFThatCannotBeLinkedIsCopiedOnlyIfItFits(t *testing.T) {
	n := newNode(t, "--save --appendonly yes")
	n.putRedisFiles()
	n.start()
	n.link = refuseLinks
	n.node.SpareBytes = func() int64 { return 1 }
	n.want("lacks space", errors.Is(n.RewriteAOF(), ErrNoSpace), true)
	n.want("the AOF", n.readAOF("."), "old base+commands")
	n.node.SpareBytes = func() int64 { return 1000 }
	n.must(n.RewriteAOF())
	n.want("the AOF that is set aside", n.readAOF(n.glob(asidePrefix + "*")[0]), "old base+commands")
}

// heedPermissions makes file modes apply to the rest of a test, also if it runs as root.
func heedPermissions(t *testing.T, n *testNode) {
	if os.Geteuid() != 0 {
		return
	}
	parent := filepath.Dir(n.root)
	n.must(errors.Join(os.Chown(n.root, nobody, nobody), os.Chmod(parent, 0o755), os.Chmod(filepath.Dir(parent), 0o755)))
	runtime.LockOSThread() // the user belongs to this thread
	n.must(syscall.Setfsuid(nobody))
	t.Cleanup(func() {
		n.must(syscall.Setfsuid(0))
		runtime.UnlockOSThread()
	})
}

func TestOnlyAClientOverwritesAnUnreadableDump(t *testing.T) {
	n := newNode(t, "")
	heedPermissions(t, n)
	n.start()
	n.put("dump.rdb", "by root")
	n.must(os.Chmod(filepath.Join(n.root, "dump.rdb"), 0))
	n.saveIfDue(time.Now().Add(2 * time.Hour))
	n.want("the error of the save point", n.saveErr, nil)
	n.want("warns", n.warns("may not read"), true)
	n.must(n.Save())
	n.want("the dump", n.read("dump.rdb"), "revision 0")
}

func TestDumpThatAnotherUserHasFetchedStaysThatUsers(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("only root can create the files of two users")
	}
	for _, c := range []struct {
		how    string
		user   int
		isLeft bool
	}{
		{"fetched", 1000, true}, {"fetched before an upgrade", 1000, true},
		{"fetched", 0, false}, {"by Redis", 1000, false}, {"imported", 1000, false},
		{"by the node as another user", 1000, false},
	} {
		t.Run(fmt.Sprint(c), func(t *testing.T) {
			n := newNode(t, "--appendonly yes")
			heedPermissions(t, n)
			n.dumpEnd = "\xfa\x0bredoubt-ver"
			n.put("raft/log", "")
			switch c.how {
			case "fetched":
				n.start()
				n.put("dump.rdb", n.fetch(1))
				n.noteMissing(settingsOf(n.conf))
			case "fetched before an upgrade":
				n.put("dump.rdb", n.dumpEnd)
			case "imported":
				n.must(os.RemoveAll(filepath.Join(n.root, "raft")))
				n.put("dump.rdb", n.dumpEnd)
				n.startWith(Import{Path: filepath.Join(n.root, "dump.rdb")})
			case "by Redis":
				n.put("dump.rdb", seedText)
			default:
				n.start()
				n.must(n.Save())
			}
			path, before := filepath.Join(n.root, "dump.rdb"), n.read("dump.rdb")
			n.must(errors.Join(syscall.Setfsuid(0), os.Chown(path, c.user, 0), os.Chmod(path, 0o644), syscall.Setfsuid(nobody)))
			for range 2 {
				n.start()
				n.position.Revision++
				n.must(n.Stop(StopDefault))
				n.want("the dump is unchanged", n.read("dump.rdb") == before, c.isLeft)
				n.want("warns", n.warns("another user"), c.isLeft)
				n.want("the AOF", n.readAOF("."), fmt.Sprint("revision ", n.position.Revision, n.dumpEnd))
			}
		})
	}
}

func TestUnreadableDumpReplacesTheSeedOnlyIfItIsAnotherFile(t *testing.T) {
	for isAnother, want := range map[bool]string{true: "by root", false: seedText} {
		t.Run(want, func(t *testing.T) {
			n := newNode(t, "")
			heedPermissions(t, n)
			dump := filepath.Join(n.root, "dump.rdb")
			n.put("dump.rdb", seedText)
			n.startWith(Import{Path: dump})
			n.must(n.Stop(StopSave))
			n.start()
			if isAnother {
				n.put("new.rdb", "by root")
				n.must(os.Rename(filepath.Join(n.root, "new.rdb"), dump))
			}
			n.must(os.Chmod(dump, 0))
			n.saveIfDue(time.Now())
			n.must(os.Chmod(dump, 0o600))
			n.Release(1)
			n.want("the dump on a full disk", n.read("dump.rdb"), want)
			n.want("folders", len(n.glob(asidePrefix+"*")), 0)
		})
	}
}

func TestObsoleteDumpMakesNoSavePointFail(t *testing.T) {
	n := newNode(t, "")
	n.put("dump.rdb", seedText)
	n.startWith(Import{Path: filepath.Join(n.root, "dump.rdb")})
	n.must(n.Save())
	n.wantAside(seedText)
	n.onExport = func() error {
		if len(n.glob(asidePrefix+"*/dump.rdb")) > 0 {
			return ErrNoSpace
		}
		return nil
	}
	n.position.Revision++
	n.saveIfDue(time.Now().Add(2 * time.Hour))
	n.want("the dump", n.read("dump.rdb"), "revision 1")
}
