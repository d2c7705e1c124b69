package diskfit

import (
	"flag"
	"fmt"
	"math"
	"math/rand/v2"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/redoubt-db/redoubt/test/cluster"
	"github.com/redoubt-db/redoubt/test/lib/need"
	"github.com/redoubt-db/redoubt/test/lib/process"
	"github.com/redoubt-db/redoubt/test/lib/talk"
	"github.com/redoubt-db/redoubt/test/lib/wire"
)

var (
	all       = flag.Bool("all", false, "run each activity and each pair, instead of one pair, and the slow tests")
	megabytes = flag.Int("megabytes", 128, "maxmemory")
	program   = flag.String("program", "", "the server, instead of a new build")
)

const (
	namespaceVariable = "REDOUBT_TEST_OWN_MOUNTS"
	formula           = "Allow **four times the size of the cache plus 600 MB**"

	pageBytes        = 20 << 10
	pagesPerMegabyte = 1 << 20 / pageBytes
	waitMax          = 3 * time.Minute
)

// TestMain runs the tests in a mount namespace, which takes their file systems along when it ends.
func TestMain(m *testing.M) {
	if flag.Parse(); os.Getenv(namespaceVariable) == "" {
		child := exec.Command(os.Args[0], os.Args[1:]...)
		child.Env, child.Stdout, child.Stderr = append(os.Environ(), namespaceVariable+"=1"), os.Stdout, os.Stderr
		child.SysProcAttr = &syscall.SysProcAttr{Unshareflags: unix.CLONE_NEWNS}
		if _ = child.Run(); child.ProcessState != nil {
			os.Exit(child.ProcessState.ExitCode())
		}
	} else if *program == "" {
		os.Exit(process.BuildAndRun(m, program))
	}
	os.Exit(m.Run())
}

func TestManualHasTheFormula(t *testing.T) {
	if text, err := os.ReadFile("../../docs/cache.md"); !strings.Contains(string(text), formula) {
		t.Errorf("docs/cache.md lacks %q: %v", formula, err)
	}
}

// cache is a full cache with its one client. Two fifths of its pages have no TTL and are rarely
// rewritten, so they move to the store's files and leave garbage there. The others are evicted from
// the log.
type cache struct {
	*testing.T
	rig       *cluster.Rig
	megabytes int
	subject   *cluster.Node // the member on which the activities run
	client    *wire.Conn

	rng          *rand.Rand
	noise        string
	writeCount   int
	versions     []int    // of the pages without a TTL
	freeBytesMin int64    // of the subject
	onWrite      []func() // the slow readers

	isSubjectPaused bool
}

func newCache(t *testing.T, voters, megabytes int) *cache {
	if os.Getenv(namespaceVariable) == "" {
		need.Missing(t, "only root can make a small disk")
	}
	noise, source := make([]byte, 64<<20), rand.NewChaCha8([32]byte{})
	_, _ = source.Read(noise) // never fails
	c := &cache{T: t, megabytes: megabytes, rng: rand.New(source), noise: string(noise), freeBytesMin: math.MaxInt64}
	c.versions = make([]int, megabytes*pagesPerMegabyte*2/5)
	c.rig = cluster.MustRig(t, *program, "--maxmemory", fmt.Sprint(megabytes, "mb"), "--maxmemory-policy", "volatile-lru",
		"--durability", "replicated", "--heartbeat-interval", "300", "--election-timeout", "3000", "--write-timeout", "60000")
	c.rig.Timeout = waitMax
	c.subject = c.addNode()
	c.subject.MustStart(t)
	for range voters - 1 {
		c.must(c.addNode().Start("--join", c.subject.Addr()))
	}
	c.must(c.rig.AwaitVoters(voters))
	c.connect(c.subject)
	c.write(2 * megabytes)
	return c
}

func (c *cache) must(err error) {
	if c.Helper(); err != nil {
		c.Fatal(err)
	}
}

func (c *cache) do(n *cluster.Node, args ...string) wire.Reply {
	c.Helper()
	return wire.MustDial(c, n.Addr()).MustDo(c, args...)
}

func (c *cache) connect(n *cluster.Node) { c.client = wire.MustDial(c, n.Addr()) }

// addNode prepares a node on a disk of the documented size.
func (c *cache) addNode() *cluster.Node {
	n, err := c.rig.Add()
	c.must(err)
	c.must(unix.Mount("tmpfs", n.Dir, "tmpfs", 0, fmt.Sprintf("size=%dm", 4*c.megabytes+600)))
	c.Cleanup(func() { _ = unix.Unmount(n.Dir, unix.MNT_DETACH) }) // or the namespace does
	n.Log = &talk.Log{}
	return n
}

func countInLog(n *cluster.Node, text string) int {
	return strings.Count(n.Log.(*talk.Log).String(), text)
}

func (c *cache) freeBytes() int64 {
	var stat unix.Statfs_t
	c.must(unix.Statfs(c.subject.Dir, &stat))
	return int64(stat.Bavail) * int64(stat.Bsize)
}

func (c *cache) page(version int) string {
	return c.noise[int64(version)*(pageBytes+1)%int64(len(c.noise)-pageBytes):][:pageBytes]
}

// write fails the test if a write is refused.
func (c *cache) write(megabytes int) {
	c.Helper()
	for range megabytes {
		c.client.Deadline(time.Now().Add(waitMax))
		for range pagesPerMegabyte {
			if key := c.writeCount; key < len(c.versions) || key%8 == 0 {
				if key >= len(c.versions) {
					key = c.rng.IntN(len(c.versions))
				}
				c.versions[key] = c.writeCount
				c.client.Append("SET", fmt.Sprint(key), c.page(c.writeCount))
			} else {
				c.client.Append("SET", fmt.Sprint(key), c.page(key), "EX", "10000")
			}
			c.writeCount++
		}
		c.must(c.client.Flush())
		for range pagesPerMegabyte {
			if r, err := c.client.Read(); r.Text != "OK" {
				usage, _ := exec.Command("sh", "-c", `cd "$0"; du -sm *; for x in segment blob sst; do du -cm data/*/*.$x | tail -1; done`,
					c.subject.Dir).Output()
				c.Fatalf("after %d MB, SET = %s, %v; %d MB are free\n%s", c.writeCount/pagesPerMegabyte, r, err, c.freeBytes()>>20, usage)
			}
		}
		c.freeBytesMin = min(c.freeBytesMin, c.freeBytes())
		for _, f := range c.onWrite {
			f()
		}
	}
}

// writeUntil writes a megabyte between two polls of a condition. After half of the cache it writes
// less, so that a busy machine does not multiply the writes during one activity.
func (c *cache) writeUntil(what string, holds func() bool) {
	c.Helper()
	polls := 0
	c.must(process.Until(waitMax, func() error {
		if holds() {
			return nil
		}
		if polls++; polls <= c.megabytes/2 || polls%25 == 0 {
			c.write(1)
		}
		return fmt.Errorf("expected: %s", what)
	}))
}

// writeDuring writes until work has returned.
func (c *cache) writeDuring(work func() error) {
	c.Helper()
	done := make(chan error, 1)
	go func() { done <- work() }()
	c.writeUntil("the work ends", func() bool { return len(done) > 0 })
	c.must(<-done)
}

// checkPages reads the pages that are never evicted.
func (c *cache) checkPages(n *cluster.Node) {
	c.Helper()
	conn := wire.MustDial(c, n.Addr())
	for key, version := range c.versions {
		if got := conn.MustDo(c, "GET", fmt.Sprint(key)); got.Text != c.page(version) {
			c.Fatalf("%s: GET %d = %.40s", n.Name, key, got)
		}
	}
}
