package robust

import (
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/test/lib/damage"
	"github.com/redoubt-db/redoubt/test/lib/process"
	"github.com/redoubt-db/redoubt/test/lib/talk"
	"github.com/redoubt-db/redoubt/test/lib/wire"
)

const keysPerRound = 30

func cacheArgs() []string {
	return []string{"--maxmemory", "200mb", "--maxmemory-policy", "allkeys-lru", "--ballast-size", "4kb"}
}

// valueOf returns short and long values in turn. They cannot be compressed.
func valueOf(key int) string {
	value := make([]byte, []int{20, 9000}[key%2])
	_, _ = rand.NewChaCha8([32]byte{byte(key)}).Read(value) // never fails
	return string(value)
}

// inThreeRounds makes a directory in which some keys are only in the store, some in the store and
// the log, and after a kill some only in the newest segment of the log.
func inThreeRounds(t *testing.T, kill bool, args []string) string {
	dir := t.TempDir()
	for round := range 3 {
		srv := start(t, dir, args...)
		c := talk.Dial(t, srv.Addr)
		if slices.Equal(args, cacheArgs()) {
			// A new policy enables blob files at once. Maintenance may come too late.
			c.Want("CONFIG SET maxmemory-policy allkeys-random", "OK")
		}
		for key := round * keysPerRound; key < (round+1)*keysPerRound; key++ {
			c.MustDo(t, "SET", fmt.Sprint(key), valueOf(key))
		}
		if round == 0 {
			c.Want("RAFT SNAPSHOT", "OK")
		}
		if kill && round == 2 {
			srv.Kill()
		} else if err := srv.Stop(startMax); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

// Whatever happens to one file, a node has every acknowledged write, or says that it is damaged.
func TestEveryFile(t *testing.T) {
	for kind, args := range map[string][]string{"store": {"--ballast-size", "4kb"}, "cache": cacheArgs()} {
		for _, ending := range []string{"stopped", "killed"} {
			if !damage.All() && (kind != "cache" || ending != "killed") { // that one has all kinds of files
				continue
			}
			t.Run(kind+" "+ending, func(t *testing.T) {
				t.Parallel()
				intact := inThreeRounds(t, ending == "killed", args)
				if kind == "cache" {
					eachFile(t, intact, "data", ".blob", func(string) {})
				}
				port := process.MustPort(t)
				damage.EachFile(t, intact, func(t *testing.T, dir, _ string) { checkWholeOrDamaged(t, dir, port, args) })
			})
		}
	}
}

// A cache that defers its syncs leaves long values in segments of the log. In a copy of its
// directory, the store's files are separate from the log's, so only a read can find their damage.
func TestEverySegmentOfACache(t *testing.T) {
	t.Parallel()
	args := append(cacheArgs(), "--durability", "replicated")
	intact, port := inThreeRounds(t, false, args), process.MustPort(t)
	eachFile(t, intact, "data", ".segment", func(string) {})
	damage.EachFile(t, intact, func(t *testing.T, dir, name string) {
		if strings.HasSuffix(name, ".segment") || damage.All() {
			checkWholeOrDamaged(t, dir, port, args)
		}
	})
}

// The member has got a snapshot and later entries. The other one is intact, and starts too.
func TestEveryFileOfAMember(t *testing.T) {
	t.Parallel()
	args := []string{"--ballast-size", "0"}
	first, second := inThreeRounds(t, false, args), t.TempDir()
	a := start(t, first, args...)
	b := start(t, second, "--join", a.Addr, "--ballast-size", "0")
	c := talk.Dial(t, b.Addr)
	c.Want("DEL 0", "(integer) 1")
	c.MustDo(t, "SET", "0", valueOf(0))
	a.Kill()
	b.Kill()
	damage.EachFile(t, second, func(t *testing.T, dir, name string) {
		if name != "MEMBERS" && !damage.All() {
			return
		}
		other, err := process.Launch(command(), a.Port, copied(t, first), args...)
		if err != nil {
			t.Fatal(err)
		}
		defer other.Kill()
		checkWholeOrDamaged(t, dir, b.Port, args)
	})
}

func checkWholeOrDamaged(t *testing.T, dir string, port int, args []string) {
	srv, err := process.Launch(command(), port, dir, args...)
	if err != nil {
		t.Fatal(err)
	}
	defer srv.Kill()
	if srv.WaitReady(startMax) == nil && readsAll(t, srv) {
		return
	}
	awaitExit(t, srv)
	if said := lastLine(srv.Tail()); !strings.Contains(said, "check the disk of "+dir) {
		t.Errorf("the node does not report damage: %s", srv.Tail())
	}
}

// readsAll returns false if a read fails. A wrong answer fails the test.
func readsAll(t *testing.T, srv *process.Server) bool {
	c, err := wire.Dial(srv.Addr, startMax)
	if err != nil {
		return false
	}
	defer c.Close()
	c.Deadline(time.Now().Add(replyMax))
	for key := range 3 * keysPerRound {
		r, err := c.Do("GET", fmt.Sprint(key))
		if err != nil {
			return false
		}
		if r.Text != valueOf(key) {
			t.Fatalf("GET %d = %.40s", key, r)
		}
	}
	return true
}

func awaitExit(t *testing.T, srv *process.Server) {
	t.Helper()
	select {
	case <-srv.Done():
	case <-time.After(startMax):
		t.Fatalf("the node keeps running: %s", srv.Tail())
	}
}

// Blob files are damaged in ways that no client's read finds.
func TestBlobFiles(t *testing.T) {
	t.Parallel()
	intact := inThreeRounds(t, false, cacheArgs())
	t.Run("counted after a restart", func(t *testing.T) {
		r, err := talk.Dial(t, start(t, copied(t, intact), cacheArgs()...).Addr).Do("INFO", "everything")
		if !regexp.MustCompile(`\ndisk_bytes:[4-9]\d{5}\r`).MatchString(r.Text) {
			t.Errorf("the values take 405,000 bytes, but INFO has %s, %v", regexp.MustCompile(`\ndisk_bytes.*`).FindString(r.Text), err)
		}
	})
	t.Run("missing at startup", func(t *testing.T) {
		dir := copied(t, intact)
		eachFile(t, dir, "data", ".blob", func(path string) { remove(t, path) })
		if said := lastLine(refused(t, dir)); !strings.Contains(said, "is damaged") {
			t.Errorf("the startup says %q", said)
		}
	})
	// With memory for values, a node would load them in the background, and find the damage first.
	noWarmUp := append(cacheArgs(), "--maxmemory-policy", "noeviction", "--maxmemory", "1")
	if err := start(t, intact, noWarmUp...).Stop(startMax); err != nil {
		t.Fatal(err)
	}
	t.Run("truncated while open", func(t *testing.T) {
		dir := copied(t, intact)
		srv := start(t, dir, noWarmUp...)
		for round := range 3 {
			talk.Dial(t, srv.Addr).Do("GET", fmt.Sprint(round*keysPerRound+1))
		}
		eachFile(t, dir, "data", ".blob", truncate)
		if readsAll(t, srv) {
			t.Fatal("the values were in memory")
		}
		awaitExit(t, srv)
		wantFoundDamaged(t, dir)
	})
	t.Run("rewritten", func(t *testing.T) {
		dir := copied(t, intact)
		eachFile(t, dir, "data", ".blob", func(path string) { flip(t, path, 100) }) // in the first long value
		srv := start(t, dir, noWarmUp...)
		c := talk.Dial(t, srv.Addr)
		for key := range 3 * keysPerRound {
			if key%keysPerRound != 1 {
				c.Do("DEL", fmt.Sprint(key)) // on a slow machine, a background read finds the damage first
			}
		}
		revision, _ := c.Do("REVISION")
		c.Do("COMPACT", strings.TrimPrefix(revision.String(), "(integer) "))
		c.Do("CONFIG", "SET", "quota-bytes", "1")
		awaitExit(t, srv)
		wantFoundDamaged(t, dir)
	})
}

func wantFoundDamaged(t *testing.T, dir string) {
	t.Helper()
	if said := lastLine(refused(t, dir)); !strings.Contains(said, "was found damaged") {
		t.Errorf("the next startup says %q", said)
	}
}
