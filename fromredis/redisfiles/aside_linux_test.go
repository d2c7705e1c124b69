package redisfiles

import (
	"errors"
	"os"
	"path/filepath"
	"runtime"
	"syscall"
	"testing"
	"time"
)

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
	const nobody = 65534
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
	n.want("the save point is refused", errors.Is(n.saveErr, os.ErrPermission), true)
	n.must(n.Save())
	n.want("the dump", n.read("dump.rdb"), "revision 0")
}

func TestUnreadableDumpReplacesTheSeed(t *testing.T) {
	n := newNode(t, "")
	heedPermissions(t, n)
	n.put("dump.rdb", seedText)
	n.startWith(Import{Path: filepath.Join(n.root, "dump.rdb")})
	n.must(n.Stop(StopSave))
	n.start()
	n.put("dump.rdb", "by root")
	n.must(os.Chmod(filepath.Join(n.root, "dump.rdb"), 0))
	n.saveIfDue(time.Now())
	n.want("freed bytes", n.Release(1), int64(len(seedText)))
}

func TestDumpOnAnotherVolumeIsSetAsideWithoutACopy(t *testing.T) {
	n := newNode(t, "")
	n.start()
	n.put("volume/dump", "elsewhere")
	n.must(os.Symlink("volume/dump", filepath.Join(n.root, "dump.rdb")))
	n.link = refuseLinks
	n.node.SpareBytes = func() int64 { return 0 }
	n.must(n.Save())
	n.wantAside("elsewhere")
	n.want("the target of the link", n.read("volume/dump"), "elsewhere")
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
