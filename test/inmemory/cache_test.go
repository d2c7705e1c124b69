package inmemory

import (
	"bytes"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/redoubt-db/redoubt/test/lib/simnode"
)

const (
	keyCount = 12
	marker   = "this-is-a-value"
)

// cache is a group whose database 0 may be evicted, and whose database 1 may not.
type cache struct {
	*simnode.World
	nodes  []*simnode.Node
	round  int   // of the last fill
	maxRev int64 // that any client has seen
}

func cacheArgs(durability string) []string {
	return strings.Fields("--maxmemory 32mb --maxmemory-policy allkeys-lru --evict-databases 0 --read-consistency lease " +
		"--resume-after-power-loss yes --resume-after-data-loss yes --durability " + durability)
}

func startCache(w *simnode.World, size int, durability string, more ...string) *cache {
	c := &cache{World: w, nodes: w.StartGroup(size, append(cacheArgs(durability), more...)...)}
	c.nodes[0].Must("ACL", "SETUSER", "app", "on", ">secret", "~*", "+@all")
	c.nodes[0].Must("CONFIG", "SET", "history-max-changes", "7777")
	c.nodes[0].Must("FUNCTION", "LOAD", "#!lua name=lib\nredis.register_function('one', function() return 1 end)")
	c.fill(c.nodes[0])
	return c
}

// addLocal adds a local member, which is not among the nodes.
func (c *cache) addLocal() *simnode.Node {
	n := c.AddNode(append(cacheArgs("memory"), "--join-as", "local", "--join", c.nodes[0].Address())...)
	n.Start()
	n.AwaitReady()
	return n
}

func (c *cache) value(i int) string { return strings.Repeat(fmt.Sprint(marker, c.round, i), 1+i*i*i) }

// fill gives all keys of both databases new values.
func (c *cache) fill(n *simnode.Node) {
	c.T.Helper()
	c.round++
	conn := n.Connect()
	defer conn.Close()
	for db := range 2 {
		conn.MustDo(c.T, "SELECT", strconv.Itoa(db))
		for i := range keyCount {
			conn.MustDo(c.T, "SET", fmt.Sprint("s", i), c.value(i))
			conn.MustDo(c.T, "HSET", "h", fmt.Sprint(i), c.value(i))
		}
	}
	c.maxRev = conn.MustDo(c.T, "REVISION").Int
}

// leaderFirst sorts the nodes.
func (c *cache) leaderFirst() {
	for i, n := range c.nodes {
		if strings.Contains(n.Must("ROLE").String(), "master") {
			c.nodes[0], c.nodes[i] = n, c.nodes[0]
			return
		}
	}
	c.T.Fatal("there is no leader")
}

// restart kills nodes together, and returns when the whole group serves again.
func (c *cache) restart(nodes ...*simnode.Node) {
	c.T.Helper()
	for _, n := range nodes {
		n.Kill()
	}
	for _, n := range nodes {
		n.Start()
	}
	c.awaitService()
}

func (c *cache) awaitService(others ...*simnode.Node) {
	c.T.Helper()
	c.Await(time.Minute, "all nodes vote and serve", func() bool {
		return !slices.ContainsFunc(slices.Concat(c.nodes, others), func(n *simnode.Node) bool {
			if !n.IsRunning() {
				c.T.Fatalf("%s has exited: %s", n.IP, n.ExitReason())
			}
			_, err := n.Do("DEL", "absent")
			members, _ := n.Do("RAFT", "MEMBERS")
			return err != nil || n.Server() == nil || strings.Count(members.String(), `"voter"`) != len(c.nodes)
		})
	})
}

// want checks on all nodes which databases have kept their keys, and that all else is there.
func (c *cache) want(hasEvictable, hasProtected bool, others ...*simnode.Node) {
	c.T.Helper()
	for _, n := range slices.Concat(c.nodes, others) {
		conn := n.Connect()
		defer conn.Close()
		conn.MustDo(c.T, "AUTH", "app", "secret")
		if got := conn.MustDo(c.T, "CONFIG", "GET", "history-max-changes").Texts(); got[1] != "7777" {
			c.T.Fatalf("%s has %q, want 7777", n.IP, got)
		}
		conn.MustDo(c.T, "FCALL", "one", "0")
		if rev := conn.MustDo(c.T, "REVISION").Int; rev < c.maxRev || !hasEvictable && rev == c.maxRev {
			c.T.Fatalf("%s has revision %d after %d", n.IP, rev, c.maxRev)
		}
		for db, hasKeys := range []bool{hasEvictable, hasProtected} {
			conn.MustDo(c.T, "SELECT", strconv.Itoa(db))
			for i := range keyCount {
				want := map[bool]string{true: c.value(i)}[hasKeys]
				text, field := conn.MustDo(c.T, "GET", fmt.Sprint("s", i)).Text, conn.MustDo(c.T, "HGET", "h", fmt.Sprint(i)).Text
				if text != want || field != want {
					c.T.Fatalf("%s, database %d, key %d: got %.30q and %.30q, want %.30q", n.IP, db, i, text, field, want)
				}
			}
		}
	}
}

// readFiles returns the content of all files in a node's directory.
func (c *cache) readFiles(n *simnode.Node) (all []byte) {
	err := filepath.WalkDir(n.Dir(), func(path string, e fs.DirEntry, err error) error {
		if err == nil && e.Type().IsRegular() {
			var content []byte
			content, err = os.ReadFile(path)
			all = append(all, content...)
		}
		return err
	})
	if err != nil {
		c.T.Fatal(err)
	}
	return all
}

func (c *cache) wantNoValuesOnDisk() {
	c.T.Helper()
	for _, n := range c.nodes {
		if all := c.readFiles(n); bytes.Contains(all, []byte(marker)) || len(all) > 16<<10 {
			c.T.Fatalf("%s has values on its disk, or too much else: %d bytes", n.IP, len(all))
		}
	}
}
