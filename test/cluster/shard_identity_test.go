package cluster

import (
	"errors"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/test/lib/process"
	"github.com/redoubt-db/redoubt/test/lib/talk"
)

// untilContains repeats a command until its reply contains a text.
func (r *rig) untilContains(n *Node, want string, args ...string) {
	r.t.Helper()
	process.Await(r.t, n.Name+" answers "+strings.Join(args, " ")+" with "+want, func() bool {
		reply, _ := n.Do(args...)
		return strings.Contains(talk.Flat(reply), want)
	})
}

func TestNewGroupAtShardsAddress(t *testing.T) {
	t.Parallel()
	r, one, two := twoShards(t, "--cluster-enabled", "yes")
	two.Kill()
	r.must(errors.Join(os.RemoveAll(two.Dir), os.Mkdir(two.Dir, 0o755), two.Start()))
	r.untilContains(two, "CLUSTERDOWN a cluster expects", "GET", "b")
	r.dial(two).Match("SET a 9", "CLUSTERDOWN.*", "CLUSTER SLOTS", "<>", "CLUSTER INFO", ".*cluster_state:fail.*")
	c := r.dial(one)
	c.Match("SET b 9", "CLUSTERDOWN.*", "GET a", "1")
	for _, view := range []string{"SLOTS", "SHARDS", "NODES"} {
		if reply, err := one.Do("CLUSTER", view); err != nil || strings.Contains(talk.Flat(reply), strconv.Itoa(two.Port)) {
			t.Errorf("CLUSTER %s names the new group: %s, %v", view, talk.Flat(reply), err)
		}
	}
	c.Match("RAFT SHARD REMOVE "+two.Addr()+" FORCE", "OK", "RAFT SHARD ADD "+two.Addr(), "OK")
	r.moveTo(two, "3300")
	r.dial(two).Match("INCR b", "1")
}

func TestClaimCanBeRejected(t *testing.T) {
	t.Parallel()
	r, _, two := twoShards(t)
	two.Kill()
	r.must(errors.Join(os.RemoveAll(two.Dir), os.Mkdir(two.Dir, 0o755), two.Start()))
	r.untilContains(two, "CLUSTERDOWN a cluster expects", "GET", "b")
	r.dial(two).Match("RAFT SHARD ALONE", "OK", "MSET a 1 b 2", "OK")
}

func TestReplacedShardComesBack(t *testing.T) {
	t.Parallel()
	r, one, two := twoShards(t, "--cluster-enabled", "yes")
	file, three := filepath.Join(r.Dir, "backup"), r.add()
	r.must(two.Backup(file))
	two.Kill()
	r.must(errors.Join(three.Restore(file), three.Start()))
	r.dial(three).Match("RAFT SHARD REJOIN", "OK", "INCR b", "3")
	one.Kill() // so that only its log knows of the replacement
	r.must(errors.Join(one.Start(), two.Start()))
	r.dial(two).Match("INCR b", "CLUSTERDOWN.*", "RAFT SHARD REJOIN", "ERR .*still runs.*")
	r.dial(one).Match("RAFT SHARD ADD "+two.Addr(), "ERR .*replaced.*", "GET b", "MOVED 3300 "+three.Addr())

	// The operator goes back to the old group. The restored one starts while no other shard
	// answers.
	three.Kill()
	r.dial(two).Match("RAFT SHARD REJOIN", "OK", "GET b", "2")
	one.Pause()
	r.must(three.Start())
	one.Resume()
	r.untilContains(three, "CLUSTERDOWN", "GET", "b")
	r.untilContains(one, "MOVED 3300 "+two.Addr(), "GET", "b") // a poll that the pause interrupted may have failed
}

func TestRemovedShardComesBack(t *testing.T) {
	t.Parallel()
	r, one, two := twoShards(t, "--cluster-enabled", "yes")
	two.Kill()
	r.dial(one).Match("RAFT SHARD REMOVE "+two.Addr()+" FORCE", "OK", "INCR b", "1")
	r.must(two.Start())
	r.dial(two).Match("INCR b", "CLUSTERDOWN.*")
}

func TestShardsAtNewAddresses(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T) {
		r, one, two := twoShards(t, "--cluster-enabled", "yes")
		for _, n := range []*Node{two, one} {
			n.Kill()
			r.must(errors.Join(n.ChangePort(), n.Start()))
			r.untilContains(one, "members "+two.Addr(), "RAFT", "SHARD", "LIST")
			r.untilContains(two, "members "+one.Addr(), "RAFT", "SHARD", "LIST")
		}
		r.Close() // when all move at once, one hint is needed, at any shard
		r.must(errors.Join(one.ChangePort(), two.ChangePort(), one.Launch(), two.Start(), one.Srv.WaitReady(startMax)))
		r.dial(two).Match("INCR b", "3", "RAFT SHARD ADD "+one.Addr(), "OK", "GET a", "MOVED 15495 "+one.Addr())
		r.untilContains(one, "MOVED 3300 "+two.Addr(), "GET", "b")
	})
}

func TestShardIsDown(t *testing.T) {
	t.Parallel()
	r, one, two := twoShards(t, "--cluster-enabled", "yes")
	two.Kill()
	r.untilContains(one, "cluster_state:fail", "CLUSTER", "INFO")
	r.dial(one).Match("GET b", "CLUSTERDOWN.*", "GET a", "1", "CLUSTER INFO", ".*slots_ok:16383\r.*slots_fail:1\r.*",
		"CONFIG SET cluster-require-full-coverage no", "OK", "CLUSTER INFO", ".*cluster_state:ok.*",
		"CONFIG SET cluster-require-full-coverage yes", "OK")
	r.must(two.Start())
	r.untilContains(one, "MOVED 3300 "+two.Addr(), "GET", "b")
	r.untilContains(one, "cluster_state:ok", "CLUSTER", "INFO")
}

func TestOwnLinesAreNoUsers(t *testing.T) {
	t.Parallel()
	r, one, _ := twoShards(t)
	r.dial(one).Match(`ACL DELUSER " shards" " members" " seen"`, "0", "GET b", "2")
}
