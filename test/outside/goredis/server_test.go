package goredis

import (
	"cmp"
	"os"
	"testing"

	"github.com/redoubt-db/redoubt/test/cluster"
	"github.com/redoubt-db/redoubt/test/lib/process"
)

// program is the path of the server, built once for all tests of this package.
var program string

func TestMain(m *testing.M) { os.Exit(process.BuildAndRun(m, &program)) }

// start starts a single node, or the command line in REDOUBT_SERVER.
func start(t *testing.T) *process.Server {
	t.Helper()
	return process.MustServe(t, cmp.Or(os.Getenv("REDOUBT_SERVER"), process.Command(program)))
}

// startVoters starts a group of three, and returns its nodes by address.
func startVoters(t *testing.T, args ...string) (nodes map[string]*cluster.Node, addrs []string) {
	t.Helper()
	nodes = map[string]*cluster.Node{}
	for _, n := range cluster.MustForm(t, program, 3, args...).Nodes {
		nodes[n.Addr()] = n
		addrs = append(addrs, n.Addr())
	}
	return nodes, addrs
}
