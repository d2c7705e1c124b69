package diskfit

import (
	"io/fs"
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/redoubt-db/redoubt/test/process"
)

// occupy creates a file that leaves the subject so many bytes.
func (c *cache) occupy(name string, leftBytes int64) {
	path := filepath.Join(c.subject.Dir, name)
	c.must(os.MkdirAll(filepath.Dir(path), 0o700))
	f, err := os.Create(path)
	c.must(err)
	defer f.Close()
	c.must(unix.Fallocate(int(f.Fd()), 0, 0, c.freeBytes()-leftBytes))
}

// The disk takes the snapshot's file, but no second store. The member is killed while it loads
// that.
func TestSnapshotReplacesTheStateInPlace(t *testing.T) {
	c := newCache(t, 1, 64)
	leader := c.subject
	c.subject = c.addNode()
	c.subject.Args = []string{"--join", leader.Addr(), "--join-as", "learner", "--ballast-size", "0"}
	c.subject.MustStart(t)
	c.must(c.subject.Stop(waitMax))
	c.write(64)
	c.do(leader, "RAFT", "SNAPSHOT")
	c.occupy("other", 112<<20)
	stores, _ := filepath.Glob(filepath.Join(c.subject.Dir, "data", "store-*"))
	c.must(c.subject.Launch())
	process.Await(t, "the old store is deleted", func() bool {
		_, err := os.Stat(stores[0])
		return err != nil
	})
	c.subject.Kill()
	c.subject.MustStart(t)
	c.checkPages(c.subject)
	c.must(c.rig.SameState())
}

func TestStartupRemovesWhatHasFilledTheDisk(t *testing.T) {
	c := newCache(t, 1, 8)
	snapshots, _ := fs.Glob(os.DirFS(c.subject.Dir), "raft/*/*/snapshot-*/*")
	c.subject.Kill()
	c.subject.Args = []string{"--ballast-size", "0"}
	c.must(os.RemoveAll(filepath.Join(c.subject.Dir, "ballast")))
	for _, name := range []string{"data/store-2/000005.sst", "export-1.unfinished", snapshots[0] + "/1.receiving/file"} {
		c.occupy(name, 0)
		c.subject.MustStart(t)
		c.do(c.subject, "SET", "k", "v")
		c.subject.Kill()
	}
}
