package cluster

import (
	"errors"
	"io"
	"net/http"
	"os"
	"strconv"
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/test/lib/process"
)

func awaitReadyz(t *testing.T, port, query, want string) {
	t.Helper()
	process.Await(t, "/readyz says "+want, func() bool {
		response, err := http.Get("http://127.0.0.1:" + port + "/readyz" + query)
		if err != nil {
			return false
		}
		defer response.Body.Close()
		text, _ := io.ReadAll(response.Body)
		return strings.TrimSpace(string(text)) == want
	})
}

func (r *rig) startEmpty(n *Node, args ...string) {
	r.t.Helper()
	n.Kill()
	r.must(errors.Join(os.RemoveAll(n.Dir), os.Mkdir(n.Dir, 0o755), n.Start(args...)))
}

func TestEmptiedShardOfCacheReturns(t *testing.T) {
	t.Parallel()
	r, one, two := shardsWithQueue(t, "--resume-after-data-loss", "yes", "--cross-shard", "split")
	r.dial(one).Match("ACL SETUSER app", "OK")
	one.Pause()
	r.startEmpty(two)
	r.dial(two).Match("MSET a unclaimed b unclaimed", "OK")
	one.Resume()
	r.untilContains(one, "OK", "SET", "{b}new", "1")
	r.must(two.AwaitShards(2))
	r.dial(two).Match("GET a", "1", "GET b", "nil", "DBSIZE", "2")

	r.startEmpty(one) // the first shard gets the users and the list of databases from the second
	r.untilContains(two, "OK", "SET", "{a}new", "1")
	r.must(one.AwaitShards(2))
	r.dial(one).Match("GET a", "nil", "GET {b}new", "1", "ACL USERS", "<app default>")
	r.dial(two).Match("ACL DELUSER app", "1", "SELECT 1", "OK", "MSETNX a 1 b 2", "1")
}

func TestShardOfCacheGetsItsDiskBack(t *testing.T) {
	t.Parallel()
	r, one, two := twoShards(t, "--resume-after-data-loss", "yes", "--cross-shard", "split")
	two.Kill()
	r.must(os.Rename(two.Dir, two.Dir+".unmounted"))
	r.startEmpty(two)
	r.untilContains(one, "OK", "SET", "{b}new", "1")
	two.Kill()
	r.must(errors.Join(os.RemoveAll(two.Dir), os.Rename(two.Dir+".unmounted", two.Dir), two.Start()))
	r.untilContains(two, "CLUSTERDOWN", "GET", "b") // its keys and users may be out of date
	r.untilContains(two, "OK", "RAFT", "SHARD", "REJOIN")
	r.untilContains(one, "OK", "SET", "{b}new", "1")
	r.dial(one).Match("GET b", "2")
}

func TestEmptiedShardWaits(t *testing.T) {
	t.Parallel()
	waits := func(r *rig, entry, n *Node, resumes string) {
		port := strconv.Itoa(process.MustPort(t))
		r.startEmpty(n, "--metrics-port", port, "--resume-after-data-loss", resumes, "--cross-shard", "split")
		awaitReadyz(t, port, "", "claimed by a cluster")
		r.dial(entry).Match("BLPOP {a}pause 1.5", "nil") // the claim is repeated meanwhile
		r.dial(n).Match("GET b", "CLUSTERDOWN a cluster expects.*")
	}
	r, one, two := twoShards(t, "--resume-after-data-loss", "yes", "--cross-shard", "split")
	waits(r, one, two, "no")

	r, one, two = twoShards(t, "--resume-after-data-loss", "yes")
	waits(r, one, two, "yes")

	entry, r := shardOfThree(t, "--resume-after-data-loss", "yes", "--cross-shard", "split")
	r.Close() // the other two may only be cut off
	waits(r, entry, r.Nodes[0], "yes")
}

func TestProbeMayRequireAShard(t *testing.T) {
	t.Parallel()
	r, port := form(t, 1), strconv.Itoa(process.MustPort(t))
	one, two := r.Nodes[0], r.add()
	r.must(two.Start("--metrics-port", port))
	awaitReadyz(t, port, "?require=shard", "not in a cluster")
	awaitReadyz(t, port, "", "ok")
	r.dial(one).Match("SET a 2", "OK", "RAFT SHARD ADD "+two.Addr(), "OK")
	awaitReadyz(t, port, "?require=shard", "ok")
	r.dial(two).Match("GET a", "2", "RAFT SHARD REMOVE "+two.Addr(), "OK")
	awaitReadyz(t, port, "?require=shard", "not in a cluster")
}
