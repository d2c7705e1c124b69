package server

import (
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/mvcc"
	"github.com/redoubt-db/redoubt/test/lib/process"
	"github.com/redoubt-db/redoubt/test/lib/wire"
)

func isReady(n *groupNode) bool {
	w := httptest.NewRecorder()
	n.readiness.serveReadyz(w, httptest.NewRequest(http.MethodGet, "/readyz", nil))
	return w.Code == http.StatusOK
}

// corruptValue changes one byte of the key k in a member's memory.
func corruptValue(t *testing.T, n *groupNode, offset int) {
	n.do(t, "GET k") // the member has applied the write
	inMemory(func(s *mvcc.Store, ks mvcc.KeyspaceID) []byte {
		it, _ := s.View().Lookup(ks, []byte("k"))
		return it.Value[offset:]
	})(t, n)
}

func TestOutvotedMemberServesNothing(t *testing.T) {
	t.Parallel()
	nodes := openThree(t, "--content-check-period", "500")
	bad := leaderOf(t, nodes)
	others := slices.DeleteFunc(slices.Clone(nodes), func(n *groupNode) bool { return n == bad })
	bad.do(t, "SET k right")
	subscriber := wire.MustDial(t, bad.addr())
	subscriber.MustDo(t, "SUBSCRIBE", "news")
	corruptValue(t, bad, 0)
	process.Await(t, "the member is not ready, and another leads", func() bool {
		return bad.state.OutOfServiceReason() != "" && (others[0].isLeader() || others[1].isLeader())
	})
	if _, err := subscriber.Read(); err == nil {
		t.Error("a subscriber is still connected")
	}
	expectRefusals := func() {
		t.Helper()
		for _, line := range []string{"GET k", "SET k v", "DBSIZE", "PING", "PUBLISH news 1", "SUBSCRIBE news", "BACKUP START", "SYNC"} {
			process.Await(t, line+" is refused", func() bool {
				text := bad.do(t, line).Text // "" if the connection was closed first
				if text != "" && !strings.HasPrefix(text, "LOADING this member's data differs") {
					t.Fatalf("%s = %s", line, text)
				}
				return text != ""
			})
		}
		if isReady(bad) {
			t.Error("the member is ready")
		}
	}
	expectRefusals()
	process.Await(t, "the others serve", func() bool { return others[0].do(t, "GET k").Text == "right" && isReady(others[0]) })

	others[1].Close() // no quorum can confirm the difference from now on
	process.Await(t, "the intact member leads", others[0].isLeader)
	bad.Close()
	bad.open(t)
	expectRefusals()
	process.Await(t, "a write", func() bool { return others[0].do(t, "SET other v").Text == "OK" })

	others[0].do(t, "RAFT ALARM DISARM CORRUPT") // the restart has read the right value from the disk
	process.Await(t, "the member serves again", func() bool { return bad.do(t, "GET k").Text == "right" && isReady(bad) })
}

func TestMembersWithoutAMajorityKeepServing(t *testing.T) {
	t.Parallel()
	nodes := openThree(t, "--content-check-period", "0")
	nodes[0].do(t, "SET k right")
	corruptValue(t, nodes[1], 0)
	corruptValue(t, nodes[2], 1)
	nodes[0].do(t, "CONFIG SET content-check-period 500")
	process.Await(t, "an alarm for each member", func() bool { return len(nodes[0].group.Corrupted()) == len(nodes) })
	awaitPass(t, nodes, func() {})
	for _, n := range nodes {
		if reply := n.do(t, "GET k"); reply.Err() != nil || !isReady(n) {
			t.Errorf("GET k = %s, and the member is ready: %t", reply, isReady(n))
		}
	}
}
