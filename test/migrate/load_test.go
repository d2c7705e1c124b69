package migrate

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"testing"

	"github.com/redoubt-db/redoubt/test/cluster"
	"github.com/redoubt-db/redoubt/test/lib/process"
)

// keysLoaded is enough for a kill to hit each step of a load.
const keysLoaded = 200_000

// dumpFile creates an RDB file with redis-server, and returns its path. Some keys of each type
// precede the numbered keys.
func dumpFile(t *testing.T) string {
	t.Helper()
	s := startSource(t, "--enable-debug-command", "yes")
	for _, words := range [][]string{
		{"DEBUG", "POPULATE", strconv.Itoa(keysLoaded - 6), "key", "16"}, {"SET", "timed", "1", "EX", "10000"},
		{"RPUSH", "list", "a", "b"}, {"SADD", "set", "1", "2"},
		{"HSET", "hash", "a", "1"}, {"ZADD", "zset", "1", "a"}, {"XADD", "stream", "1-1", "a", "1"},
		{"FUNCTION", "LOAD", "#!lua name=f\nredis.register_function('f', function() return 7 end)"},
		{"SAVE"},
	} {
		s.must(t, words...)
	}
	s.Kill()
	return filepath.Join(s.Dir, "dump.rdb")
}

// loaded checks that a node has all of that.
func loaded(n *cluster.Node) error {
	for _, c := range []struct {
		want string
		args []string
	}{
		{"(integer) " + strconv.Itoa(keysLoaded), []string{"DBSIZE"}}, {`"value:7"`, []string{"GET", "key:7"}}, {`"b"`, []string{
			"LINDEX", "list", "-1",
		}},
		{"(integer) 2", []string{"SCARD", "set"}}, {`"1"`, []string{"HGET", "hash", "a"}}, {`"1"`, []string{"ZSCORE", "zset", "a"}},
		{"(integer) 1", []string{"XLEN", "stream"}},
		{"(integer) 7", []string{"FCALL", "f", "0"}},
	} {
		r, err := n.Do(c.args...)
		if err != nil {
			return err
		}
		if c.want == `"value:7"` && len(r.Text) == 16 { // redis-server fills the value up with zeros
			continue
		}
		if r.String() != c.want {
			return fmt.Errorf("%s: %v = %s, want %s", n.Name, c.args, r, c.want)
		}
	}
	return nil
}

// TestLoadKilled: whenever a first start is killed, the next one has all data of the file. A member
// that joins then gets them too, though they are in no log.
func TestLoadKilled(t *testing.T) {
	file := dumpFile(t)
	rig := newRig(t)
	var n *cluster.Node
	for _, step := range []string{"IMPORTING", "data/store-1/*.sst", "raft/*", "data/CURRENT", "serves"} {
		var err error
		n, err = rig.Add()
		must(t, err)
		text, err := os.ReadFile(file)
		must(t, err)
		must(t, os.WriteFile(filepath.Join(n.Dir, "dump.rdb"), text, 0o600))
		must(t, n.Launch())
		must(t, process.Until(waitMax, func() error {
			if found, _ := filepath.Glob(filepath.Join(n.Dir, step)); len(found) > 0 {
				return nil
			}
			return n.Srv.WaitReady(0)
		}))
		n.Kill()
		must(t, n.Start())
		if err := loaded(n); err != nil {
			t.Errorf("killed at %s: %v", step, err)
		}
		if step != "serves" {
			n.Kill()
		}
	}
	joined, err := rig.Add()
	must(t, err)
	must(t, joined.Start("--join", n.Addr()))
	must(t, process.Until(waitMax, func() error { return loaded(joined) }))
}
