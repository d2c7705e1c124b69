package server

import (
	"strconv"
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/test/lib/certs"
	"github.com/redoubt-db/redoubt/test/lib/process"
)

// TestPlainPort: with tls-cluster, a client without TLS is told the ports that it can use, on each
// member.
func TestPlainPort(t *testing.T) {
	t.Parallel()
	ca := certs.NewAuthority(t)
	var nodes []*groupNode
	var secure []string
	for i := range 2 {
		n := newGroupNode(t)
		port := process.MustPort(t)
		secure = append(secure, strconv.Itoa(port))
		options := append(memberOptions(t, ca), "--tls-port", secure[i], "--cluster-enabled", "yes")
		if nodes = append(nodes, n); i > 0 {
			options = append(options, "--join", "127.0.0.1:"+secure[0])
		}
		n.open(t, options...)
		if t.Failed() {
			t.FailNow()
		}
		defer func() { n.Close() }()
	}
	for _, n := range nodes {
		process.Await(t, "plain ports in CLUSTER SLOTS", func() bool {
			slots := n.do(t, "CLUSTER SLOTS").String()
			for i, other := range nodes {
				if !strings.Contains(slots, "(integer) "+strconv.Itoa(other.port)) || strings.Contains(slots, secure[i]) {
					return false
				}
			}
			return true
		})
	}
	if role := nodes[1].do(t, "ROLE").String(); !strings.Contains(role, "(integer) "+strconv.Itoa(nodes[0].port)) {
		t.Errorf("ROLE of a follower = %s, want the leader's port %d", role, nodes[0].port)
	}
}
