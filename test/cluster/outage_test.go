package cluster

import (
	"net"
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/test/lib/talk"
)

// A client that has given up during an outage does its work elsewhere. Each part of its pipeline
// would wait out a timeout, and the last ones would run long afterward.
func TestOutageEndsThePipelinesOfClientsThatHaveLeft(t *testing.T) {
	t.Parallel()
	t.Run("no quorum", func(t *testing.T) {
		t.Parallel()
		r := newRig(t, "--write-timeout", "1000")
		one, two := r.add(), r.add()
		r.must(one.Start())
		two.Args = []string{"--join", one.Addr()}
		r.must(two.Start())
		r.must(r.AwaitVoters(2))
		c := r.dial(one)
		two.Kill()
		leaveDuringOutage(t, one, c, strings.Repeat("INCR b\n", 9000))
	})
	t.Run("a dead shard", func(t *testing.T) {
		t.Parallel()
		r, one, two := twoShards(t, "--write-timeout", "1000")
		two.Kill()
		leaveDuringOutage(t, one, r.dial(one), strings.Repeat("INCR a\nINCR b\n", 100))
	})
}

// leaveDuringOutage sends a pipeline twice, with a close and with a reset. It measures how long the
// sessions last by the timeouts of another client.
func leaveDuringOutage(t *testing.T, n *Node, other *talk.Client, pipeline string) {
	const name, timeoutsMax = "leaver", 4
	for _, linger := range []int{-1, 0} {
		conn, err := net.Dial("tcp", n.Addr())
		if err != nil {
			t.Fatal(err)
		}
		talk.New(t, conn).Want("CLIENT SETNAME "+name, "OK")
		if _, err := conn.Write([]byte(pipeline)); err != nil {
			t.Fatal(err)
		}
		_ = conn.(*net.TCPConn).SetLinger(linger)
		conn.Close()
	}
	for timeouts := 0; strings.Contains(other.Run("CLIENT LIST"), name); timeouts++ {
		if timeouts == timeoutsMax {
			t.Fatalf("a session has outlasted %d timeouts", timeouts)
		}
		other.Match("INCR b", "(NOQUORUM|TIMEOUT|CLUSTERDOWN) .*")
	}
}
