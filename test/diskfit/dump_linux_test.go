package diskfit

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/test/lib/need"
	"github.com/redoubt-db/redoubt/test/lib/process"
	"github.com/redoubt-db/redoubt/test/lib/wire"
)

// writtenBytes counts what the subject's process has written.
func (c *cache) writtenBytes() (written int64) {
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/io", c.subject.Srv.Pid))
	c.must(err)
	_, err = fmt.Sscanf(string(text), "rchar: %d\nwchar: %d", new(int64), &written)
	c.must(err)
	return written
}

// awaitBallast precedes occupy. A young node could otherwise create its ballast just after occupy
// has measured the free space.
func (c *cache) awaitBallast() {
	process.Await(c, "the ballast exists", func() bool {
		info, err := os.Stat(filepath.Join(c.subject.Dir, "ballast"))
		return err == nil && info.Size() > 0
	})
}

// In each case, the request fits on the disk only without the dump that the last stop has written.
func TestAutomaticDumpRefusesNoRequest(t *testing.T) {
	const reserveBytes = 256 << 20
	for request, freeBytes := range map[string]int64{"SET k v": reserveBytes - 4<<20, "SAVE": reserveBytes + 24<<20} {
		t.Run(request, func(t *testing.T) {
			c := newCache(t, 1, 1)
			c.subject = c.addNode()
			c.subject.Args = []string{"--keep-redis-files", "yes", "--maxmemory", "0", "--maxmemory-policy", "noeviction"}
			c.subject.MustStart(t)
			c.connect(c.subject)
			c.write(40)
			c.do(c.subject, "SETRANGE", "zeros", "60000000", "x") // the dump is much smaller than the data
			c.must(c.subject.Stop(waitMax))
			c.subject.MustStart(t)
			c.awaitBallast()
			c.occupy("other", freeBytes)
			if request != "SAVE" {
				process.Await(t, "the dump is deleted", func() bool { return countInLog(c.subject, "were deleted") > 0 })
			}
			before := c.writtenBytes()
			c.do(c.subject, strings.Fields(request)...)
			if written := c.writtenBytes() - before; written > 44<<20 { // a second pass would have to fit later writes too
				t.Errorf("the node has written %d MB for a dump of 40 MB", written>>20)
			}
			if countInLog(c.subject, "Deleted a copy") != 1 {
				t.Errorf("the log does not name one deletion:\n%s", c.subject.Srv.Tail())
			}
			c.checkPages(c.subject)
			if request == "SAVE" { // the last save has no space for a second dump either
				c.do(c.subject, "SET", "k", "v")
				c.must(c.subject.Stop(waitMax))
				if countInLog(c.subject, "were not saved") > 0 {
					t.Errorf("the last save has failed:\n%s", c.subject.Srv.Tail())
				}
			}
		})
	}
}

// One value is longer than all free space, including the reserve.
func TestAutomaticDumpRefusesNoExportOfALongValue(t *testing.T) {
	for _, request := range []string{"SAVE", "SYNC"} {
		t.Run(request, func(t *testing.T) {
			c := newCache(t, 1, 1)
			c.subject = c.addNode()
			c.subject.Args = strings.Fields("--keep-redis-files yes --free-space-reserve 32mb --ballast-size 0 --maxmemory 0")
			c.subject.MustStart(t)
			c.do(c.subject, "SET", "long", c.noise[:60<<20])
			c.must(c.subject.Stop(waitMax))
			c.subject.MustStart(t)
			c.occupy("other", 52<<20)
			if request == "SAVE" {
				c.do(c.subject, request)
				return
			}
			host, port, _ := strings.Cut(c.subject.Addr(), ":")
			copyPath := filepath.Join(t.TempDir(), "copy.rdb")
			output, err := exec.Command(need.Program(t, "redis-cli"), "-h", host, "-p", port, "--rdb", copyPath).CombinedOutput()
			if err != nil {
				t.Errorf("redis-cli --rdb: %v: %s", err, output)
			}
		})
	}
}

// Each copy fits only without a dump that keep-redis-files has added, and takes less time than
// passes between two checks of the disk.
func TestAutomaticDumpLeavesSpaceForAJobsCopy(t *testing.T) {
	// A dump has 35 MB. SYNC first writes one itself.
	for job, leftBytes := range map[string]int64{"redis-cli --rdb": 66 << 20, "redoubt backup": 26 << 20} {
		t.Run(job, func(t *testing.T) {
			c := newCache(t, 1, 1)
			c.subject = c.addNode()
			c.subject.Args = strings.Fields("--free-space-reserve 16mb --ballast-size 0 --maxmemory 0")
			c.subject.MustStart(t)
			c.connect(c.subject)
			c.write(40)
			c.must(c.subject.Stop(waitMax))
			c.subject.Args = append(c.subject.Args, "--keep-redis-files", "yes")
			c.subject.MustStart(t)
			c.must(c.subject.Stop(waitMax))
			c.subject.MustStart(t)
			c.do(c.subject, "RAFT", "SNAPSHOT") // or the job would free the space of the log
			c.occupy("other", leftBytes)

			copyPath := filepath.Join(c.subject.Dir, "copy")
			var command *exec.Cmd
			switch job {
			case "redis-cli --rdb":
				host, port, _ := strings.Cut(c.subject.Addr(), ":")
				command = exec.Command(need.Program(t, "redis-cli"), "-h", host, "-p", port, "--rdb", copyPath)
			default:
				command = exec.Command(process.MustBuild(t), "backup", "--from", c.subject.Addr(), "--out", copyPath)
			}
			if output, err := command.CombinedOutput(); err != nil {
				t.Errorf("%v: %s", err, output)
			}
		})
	}
}

func TestSmallDiskGetsASmallReserveUnlessOneIsSet(t *testing.T) {
	c := newCache(t, 1, 1)
	c.megabytes = 106 // a disk of 1 GB
	for args, want := range map[string]string{"": "134217728", "--free-space-reserve 200mb": "209715200"} {
		n := c.addNode()
		n.Args = strings.Fields("--fit-small-disk yes " + args)
		n.MustStart(t)
		if got := fmt.Sprint(c.do(n, "CONFIG", "GET", "free-space-reserve")); !strings.Contains(got, want) {
			t.Errorf("with %q the reserve is %s, want %s", args, got, want)
		}
	}
}

func TestAutomaticDumpCostsNoHistoryOnASmallDisk(t *testing.T) {
	const usualReserveBytes = 256 << 20
	c := newCache(t, 1, 1)
	c.megabytes = 100 // a disk of 1,000 MB, which may keep 62 MB of history
	c.subject = c.addNode()
	c.subject.Args = strings.Fields("--keep-redis-files yes --fit-small-disk yes --maxmemory 0 --maxmemory-policy noeviction")
	c.subject.MustStart(t)
	for i := range 96 + 80 { // the last 80 writes replace one key
		c.do(c.subject, "SET", fmt.Sprint(min(i, 95)), c.noise[i<<18:][:1<<20])
	}
	lastRevision := c.do(c.subject, "REVISION").Int
	c.must(c.subject.Stop(waitMax))
	c.subject.MustStart(t)
	c.connect(c.subject)
	hasVersion := func(age int64) bool {
		return !strings.Contains(c.client.Ask(t, "AT", fmt.Sprint(lastRevision-age), "STRLEN", "95").Text, "COMPACTED")
	}
	c.awaitBallast()
	c.occupy("other", usualReserveBytes-32<<20)
	c.do(c.subject, "CONFIG", "SET", "history-max-changes", "75") // the step that applies this limit applies all
	process.Await(t, "history is compacted", func() bool { return !hasVersion(79) })
	if !hasVersion(70) {
		t.Error("history was given up for the dump")
	}
	c.occupy("more", 100<<20)
	process.Await(t, "history is given up for writes", func() bool { return !hasVersion(70) })
}

func TestSaveThatCannotFitLeavesNoOldDump(t *testing.T) {
	c := newCache(t, 1, 1)
	c.subject = c.addNode()
	c.subject.Args = []string{"--keep-redis-files", "yes", "--maxmemory", "0", "--maxmemory-policy", "noeviction"}
	c.subject.MustStart(t)
	c.connect(c.subject)
	c.write(24)
	c.must(c.subject.Stop(waitMax))
	c.subject.MustStart(t)
	c.connect(c.subject)
	c.write(64)
	c.awaitBallast()
	c.occupy("other", 256<<20+24<<20)
	_, err := wire.MustDial(t, c.subject.Addr()).Do("SAVE")
	if _, statErr := os.Stat(filepath.Join(c.subject.Dir, "dump.rdb")); err == nil || statErr == nil {
		t.Errorf("SAVE reports %v, and the old dump %v", err, statErr)
	}
}

func TestAutomaticDumpKeepsNoMemberFromCatchingUp(t *testing.T) {
	c := newCache(t, 1, 48)
	leader := c.subject
	c.subject = c.addNode()
	c.subject.Args = []string{"--join", leader.Addr(), "--join-as", "learner", "--ballast-size", "0", "--keep-redis-files", "yes",
		"--free-space-reserve", "1mb"}
	c.subject.MustStart(t)
	c.must(c.subject.Stop(waitMax))
	c.write(64)
	c.do(leader, "RAFT", "SNAPSHOT")
	c.occupy("other", 44<<20)
	c.subject.MustStart(t)
	c.checkPages(c.subject)
	if countInLog(c.subject, "Deleted a copy") == 0 {
		t.Errorf("the snapshot has fitted next to the dump:\n%s", c.subject.Srv.Tail())
	}
}
