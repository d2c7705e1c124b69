package diskfit

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/redoubt-db/redoubt/test/lib/process"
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

// The disk has space for both states only if the values compress, which shows during the load.
func TestOldStateStaysWhileBothFit(t *testing.T) {
	if !*all {
		t.Skip("it takes half a minute: use -all")
	}
	for _, compresses := range []bool{true, false} {
		c := newCache(t, 1, 64)
		if compresses {
			c.noise = strings.Repeat("a line of a page\n", 1<<20)
			c.client.MustDo(c, "FLUSHALL")
			c.writeCount = 0
			c.write(128)
		}
		leader := c.subject
		c.do(leader, "RAFT", "SNAPSHOT")
		c.do(leader, "COMPACT", fmt.Sprint(c.do(leader, "REVISION").Int))
		c.subject = c.addNode()
		c.occupy("other", 158<<20)
		c.must(c.subject.Start("--join", leader.Addr(), "--join-as", "learner", "--ballast-size", "0"))
		c.checkPages(c.subject)
		if hasDeleted := countInLog(c.subject, "Deleting the old state") > 0; hasDeleted == compresses {
			t.Errorf("the values compress: %v; the old state was deleted first: %v", compresses, hasDeleted)
		}
	}
}

func TestJoinOfALargeDiskKeepsTheHistoryOfASlowReader(t *testing.T) {
	if !*all {
		t.Skip("it takes half a minute: use -all")
	}
	c := newCache(t, 1, 64)
	slowFeed(c)
	c.write(128)
	c.do(c.subject, "RAFT", "SNAPSHOT")
	n, err := c.rig.Add()
	c.must(err)
	c.occupy("other", (256+110)<<20)
	c.must(n.Start("--join", c.subject.Addr(), "--join-as", "learner"))
	c.checkPages(n)
	if countInLog(c.subject, "Compacting history") > 0 {
		t.Errorf("the reader has lost its position:\n%s", c.subject.Srv.Tail())
	}
}

func TestJoinOfASmallDiskCompactsTheHistoryOfASlowReader(t *testing.T) {
	if !*all {
		t.Skip("it takes half a minute: use -all")
	}
	c := newCache(t, 1, 16)
	leader := c.subject
	slowFeed(c)
	c.write(128)
	c.do(leader, "RAFT", "SNAPSHOT")
	c.subject = c.addNode()
	c.occupy("other", 150<<20)
	c.rig.Timeout = 40 * time.Second // before the reader expires
	c.must(c.subject.Start("--join", leader.Addr(), "--join-as", "learner", "--ballast-size", "0"))
	if c.checkPages(c.subject); countInLog(leader, "Compacting history") == 0 {
		t.Errorf("the member has waited for the reader:\n%s", leader.Srv.Tail())
	}
}

// The reader loses its position only where a store would refuse writes.
func TestSlowReaderKeepsItsHistoryAboveTheReserve(t *testing.T) {
	c := newCache(t, 1, 16)
	slowFeed(c)
	for c.writeCount < 1000*pagesPerMegabyte && countInLog(c.subject, "Compacting history") == 0 {
		c.write(1)
	}
	// The server also sees the files that a compaction needs for a moment.
	if c.write(64); c.freeBytesMin > (256+24)<<20 {
		t.Errorf("history was given up although %d MB were free", c.freeBytesMin>>20)
	}
}

func TestRestartWithinTheBorrowedReserveRefusesNoWrite(t *testing.T) {
	if !*all {
		t.Skip("it takes ten seconds: use -all")
	}
	c := newCache(t, 1, 16)
	slowFeed(c)
	c.write(128)
	c.must(c.subject.Stop(waitMax))
	c.occupy("other", (256-32)<<20)
	c.subject.MustStart(t)
	c.do(c.subject, "SET", "k", "v")
}

// Caches of 200 to 400 MB get there on the documented disk: their snapshot exceeds the reserve.
func TestMemberThatIsFullOfHistoryCatchesUp(t *testing.T) {
	if !*all {
		t.Skip("it takes half a minute: use -all")
	}
	c := newCache(t, 3, 64)
	leader := c.subject
	slowFeed(c)
	c.subject = c.rig.Nodes[2]
	c.awaitCurrent(c.subject)
	c.must(c.subject.Stop(waitMax))
	c.write(140)
	c.do(leader, "RAFT", "SNAPSHOT")
	c.must(os.RemoveAll(filepath.Join(c.subject.Dir, "ballast")))
	c.occupy("other", 40<<20)
	c.must(c.subject.Start("--auto-repair", "yes", "--ballast-size", "0"))
	c.checkPages(c.subject)
	if countInLog(c.subject, "no disk space for a snapshot") == 0 {
		t.Errorf("the snapshot has fitted:\n%s", c.subject.Srv.Tail())
	}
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
