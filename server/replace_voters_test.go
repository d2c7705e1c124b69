package server

import (
	"net/http"
	"net/http/httptest"
	"slices"
	"sync"
	"testing"

	"github.com/redoubt-db/redoubt/backup"
	"github.com/redoubt-db/redoubt/test/process"
)

// joinAndAwaitReadiness calls check until the new node passes /readyz.
func joinAndAwaitReadiness(t *testing.T, member *groupNode, check func(newcomer *groupNode), options ...string) *groupNode {
	t.Helper()
	n := newGroupNode(t)
	if n.open(t, append(options, "--join", member.addr())...); t.Failed() {
		t.FailNow()
	}
	t.Cleanup(func() { n.Close() })
	process.Await(t, "the newcomer is ready", func() bool {
		probe := httptest.NewRecorder()
		n.readiness.serveReadyz(probe, httptest.NewRequest("GET", "/readyz?exclude=quorum", nil))
		check(n)
		return probe.Code == http.StatusOK
	})
	return n
}

func TestNewcomerReplacesLostVoter(t *testing.T) {
	t.Parallel()
	nodes := openThree(t, "--replace-lost-voters", "3600")
	lost := nodes[2].replica.ID()
	nodes[2].Close()
	newcomer := joinAndAwaitReadiness(t, nodes[0], func(n *groupNode) {
		if voters := n.replica.Membership().Voters; slices.Contains(voters, lost) && slices.Contains(voters, n.replica.ID()) {
			t.Fatal("the newcomer votes next to a dead member, so the group depends on it")
		}
	}, "--replace-lost-voters", "3600")
	nodes[0].Close()
	process.Await(t, "the group survives the next replacement", func() bool { return newcomer.do(t, "SET k v").Text == "OK" })
}

func TestOldMachinesStopTogether(t *testing.T) {
	t.Parallel()
	options := []string{"--replace-lost-voters", "3600", "--expected-voters", "3"}
	old := openThree(t, options...)
	var newcomer *groupNode
	for range 3 {
		newcomer = joinAndAwaitReadiness(t, old[0], func(*groupNode) {}, options...)
	}
	var stopping sync.WaitGroup
	for _, n := range old {
		stopping.Go(func() { n.Close() })
	}
	stopping.Wait()
	process.Await(t, "the new machines serve by themselves", func() bool {
		return len(newcomer.replica.Membership().Voters) == 3 && newcomer.do(t, "SET k v").Text == "OK"
	})
}

func TestRecoveredCopyRecognizesNoFormerMember(t *testing.T) {
	t.Parallel()
	nodes := openThree(t)
	n := nodes[0]
	configs := func() string {
		defer n.machine.RUnlock()
		n.machine.AwaitRLock()
		for _, pair := range n.machine.Space().Config() {
			if pair[0] == "members/configs" {
				return pair[1]
			}
		}
		return ""
	}
	process.Await(t, "the group knows its members' configurations", func() bool { return configs() != "" })
	for _, member := range nodes {
		member.Close()
	}
	if _, err := (backup.Tool{}).Recover(n.dir, 0, 0); err != nil {
		t.Fatal(err)
	}
	if n.open(t); !t.Failed() && configs() != "" {
		t.Error("a member of the original that has lost its disk would take the copy for its group")
	}
}
