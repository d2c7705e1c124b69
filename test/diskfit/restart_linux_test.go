package diskfit

import (
	"errors"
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

// keepHistory writes until a slow reader keeps 128 MB. Compaction may pass it in its first second.
func (c *cache) keepHistory() {
	slowFeed(c)
	for bytes := 0; bytes < 128<<20; c.write(4) {
		_, text, _ := strings.Cut(c.client.MustDo(c, "INFO", "all").Text, "\nhistory_bytes:")
		_, err := fmt.Sscanf(text, "%d", &bytes)
		if c.must(err); c.writeCount > 1000*pagesPerMegabyte {
			c.Fatalf("the history has only %d bytes", bytes)
		}
	}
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

// The snapshot has 64 MB, and so has its store unless the values compress.
func TestOldStateStaysWhileBothFit(t *testing.T) {
	if !*all {
		t.Skip("it takes a minute: use -all")
	}
	for _, x := range []struct {
		freeMegabytes, ballastBytes int64
		compresses, stays           bool
	}{{72, 0, true, true}, {136, 0, false, true}, {112, 64 << 20, false, false}, {132, 64 << 20, false, true}} {
		t.Run(fmt.Sprint(x), func(t *testing.T) {
			c := newCache(t, 1, 64)
			if x.compresses {
				c.noise = strings.Repeat("a line of a page\n", 1<<20)
				c.client.MustDo(c, "FLUSHALL")
				c.writeCount = 0
				c.write(128)
			}
			leader := c.subject
			c.do(leader, "RAFT", "SNAPSHOT")
			c.do(leader, "COMPACT", fmt.Sprint(c.do(leader, "REVISION").Int))
			if c.subject = c.addNode(); x.ballastBytes > 0 {
				c.occupy("ballast", c.freeBytes()-x.ballastBytes)
			}
			c.occupy("other", x.freeMegabytes<<20)
			c.must(c.subject.Start("--join", leader.Addr(), "--join-as", "learner", "--ballast-size", fmt.Sprint(x.ballastBytes)))
			if c.checkPages(c.subject); (countInLog(c.subject, "Deleting the old state") == 0) != x.stays {
				t.Errorf("the old state should stay: %v\n%s", x.stays, c.subject.Log)
			}
			c.must(os.Remove(filepath.Join(c.subject.Dir, "other")))
			process.Await(t, "the ballast is back", func() bool {
				info, err := os.Stat(filepath.Join(c.subject.Dir, "ballast"))
				return err == nil && info.Size() == x.ballastBytes || x.ballastBytes == 0
			})
		})
	}
}

func TestJoinOfALargeDiskKeepsTheHistoryOfASlowReader(t *testing.T) {
	if !*all {
		t.Skip("it takes half a minute: use -all")
	}
	c := newCache(t, 1, 64)
	c.keepHistory()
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
		t.Skip("it takes a minute: use -all")
	}
	c := newCache(t, 1, 16)
	leader := c.subject
	c.keepHistory()
	c.do(leader, "RAFT", "SNAPSHOT")
	c.subject = c.addNode()
	c.occupy("other", 150<<20)
	began := time.Now()
	c.must(c.subject.Launch("--join", leader.Addr(), "--join-as", "learner", "--ballast-size", "0"))
	position := c.client.MustDo(c, "REVISION", "INFO").Fields()["oldest"]
	c.must(process.Until(waitMax, func() error {
		if c.client.Ask(c, "XREAD", "COUNT", "1", "STREAMS", "__changes__", position).Err() == nil {
			return errors.New("the member waits for the reader")
		}
		return nil
	}))
	if time.Since(began) < 20*time.Second {
		t.Error("a brief shortage would have cost the reader its position")
	}
	c.awaitCurrent(c.subject)
	c.checkPages(c.subject)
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
	for _, hasCompacted := range []bool{false, true} {
		c := newCache(t, 1, 16)
		c.keepHistory()
		if c.occupy("other", (256-32)<<20); hasCompacted {
			c.do(c.subject, "COMPACT", fmt.Sprint(c.do(c.subject, "REVISION").Int))
			c.do(c.subject, "RAFT", "SNAPSHOT")
		}
		c.subject.Kill()
		c.subject.MustStart(t)
		c.do(c.subject, "SET", "k", "v")
	}
}

// Caches of 200 to 400 MB get there on the documented disk: their snapshot exceeds the reserve.
func TestMemberThatIsFullOfHistoryCatchesUp(t *testing.T) {
	if !*all {
		t.Skip("it takes two minutes: use -all")
	}
	for _, isBrief := range []bool{true, false} {
		t.Run(fmt.Sprint("brief=", isBrief), func(t *testing.T) {
			c := newCache(t, 3, 64)
			leader := c.subject
			c.keepHistory()
			c.subject = c.rig.Nodes[2]
			c.awaitCurrent(c.subject)
			c.must(c.subject.Stop(waitMax))
			c.write(140)
			c.do(leader, "RAFT", "SNAPSHOT")
			c.must(os.RemoveAll(filepath.Join(c.subject.Dir, "ballast")))
			if c.occupy("other", 16<<20); isBrief {
				time.AfterFunc(10*time.Second, func() { os.Remove(filepath.Join(c.subject.Dir, "other")) })
			}
			c.must(c.subject.Start("--auto-repair", "yes", "--ballast-size", "0"))
			c.checkPages(c.subject)
			// A lasting shortage needs a repair, unless the member has enough garbage.
			if isBrief && countInLog(c.subject, "no disk space for a snapshot") > 0 {
				t.Errorf("the member was repaired:\n%s", c.subject.Srv.Tail())
			}
		})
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
