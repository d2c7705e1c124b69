package cluster

import (
	"errors"
	"os"
	"path/filepath"
	"strconv"
	"testing"
)

// Dumps of Redis, without a checksum.
const (
	dumpWithKey = "REDIS0003\xfe\x00\x00\x01k\x05redis\xff"
	emptyDump   = "REDIS0003\xff"
)

func (r *rig) addWithDump(dump string) *Node {
	n := r.add()
	r.must(os.WriteFile(filepath.Join(n.Dir, "dump.rdb"), []byte(dump), 0o600))
	return n
}

func TestNoEmptyGroupBeginsOnTheDataOfRedis(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	primary, replica, unused := r.addWithDump(dumpWithKey), r.addWithDump(dumpWithKey), r.addWithDump(emptyDump)
	expectRefusal := func(n *Node, args ...string) {
		t.Helper()
		r.must(n.Launch(args...))
		r.awaitWaitReason(n, "dump.rdb has data")
		n.Kill()
	}
	for _, list := range []string{primary.Addr(), primary.Addr() + "," + unused.Addr()} {
		r.must(unused.Launch("--initial-cluster", primary.Addr()+","+unused.Addr()))
		expectRefusal(primary, "--initial-cluster", list)
		r.loseDisks(unused)
	}
	empty := r.add()
	r.must(empty.Start())
	expectRefusal(primary, "--join", empty.Addr())
	r.must(r.addWithDump(emptyDump).Start("--join", empty.Addr()))
	r.must(primary.Launch("--initial-cluster", primary.Addr(), "--replicaof", empty.Host, strconv.Itoa(empty.Port)))
	r.awaitWaitReason(primary, "Move that away on all nodes")
	primary.Kill()

	r.must(errors.Join(primary.Start(), replica.Start("--initial-cluster", primary.Addr()+","+replica.Addr())))
	r.expect(replica, `"redis"`, "GET", "k")
}

func TestReplicaHasTheDataOfRedisUntilItsPrimaryAnswers(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	primary, promoted, follower := r.add(), r.addWithDump(dumpWithKey), r.addWithDump(dumpWithKey)
	for _, n := range []*Node{promoted, follower} {
		n.Args = []string{"--replicaof", primary.Host, strconv.Itoa(primary.Port)}
		n.MustStart(t)
		r.dial(n).Match("GET k", "redis", "SET own v", "READONLY .*")
	}
	r.dial(promoted).Match("REPLICAOF NO ONE", "OK", "SET own v", "OK", "GET k", "redis")
	follower.Kill()
	follower.MustStart(t)
	r.dial(follower).Match("GET k", "redis", "SET own v", "READONLY .*")

	primary.MustStart(t)
	r.expect(primary, "OK", "SET", "other", "copied")
	r.untilContains(follower, "copied", "GET", "other")
	r.dial(follower).Match("GET k", "nil")
}
