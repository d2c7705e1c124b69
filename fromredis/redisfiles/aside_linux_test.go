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

// The same backup is restored twice, while the file to which the first link leads has changed.
func TestSymbolicLinkIsSetAsideAsALink(t *testing.T) {
	n := newNode(t, "")
	n.start()
	n.put("volume/dump", "a backup")
	n.must(os.Symlink("volume/dump", filepath.Join(n.root, "dump.rdb")))
	n.must(n.Save())
	n.wantAside("a backup")
	n.put("volume/next", "a later backup")
	n.must(os.Rename(filepath.Join(n.root, "volume/next"), filepath.Join(n.root, "volume/dump")))
	n.wantAside("a later backup")
	n.put("dump.rdb", "a backup")
	n.must(n.Save())
	n.wantAside("a backup")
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
