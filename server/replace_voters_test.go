package server

import (
	"net/http"
	"net/http/httptest"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/redoubt-db/redoubt/backup"
	"github.com/redoubt-db/redoubt/members"
	"github.com/redoubt-db/redoubt/test/lib/process"
	"github.com/redoubt-db/redoubt/test/lib/talk"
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

func TestWholeGroupStopsWithoutWaiting(t *testing.T) {
	t.Parallel()
	options := []string{"--replace-lost-voters", "3600", "--expected-voters", "3"}
	nodes := openThree(t, options...)
	for range 3 {
		nodes = append(nodes, joinAndAwaitReadiness(t, nodes[0], func(*groupNode) {}, options...))
	}
	var stopping sync.WaitGroup
	for _, n := range nodes {
		stopping.Go(func() { n.Close() })
	}
	stopping.Wait()
	for _, n := range nodes[:3] {
		if strings.Contains(n.log.(*talk.Log).String(), "not removed in time") {
			t.Errorf("%s has waited for its removal, although no member was left", n.addr())
		}
	}
}

// The leader removes a surplus voter when it stops, and so before its operator does.
func TestRetireSurplusVoter(t *testing.T) {
	t.Parallel()
	options := []string{"--replace-lost-voters", "3600", "--expected-voters", "3"}
	first := openThree(t, options...)[0]
	first.do(t, "SET k v")
	var retired *groupNode
	for i := range 3 {
		retired = joinAndAwaitReadiness(t, first, func(*groupNode) {}, append(options, "--node-name", "db"+strconv.Itoa(i))...)
		self := retired.group.Self()
		retired.Close()
		process.Await(t, "the leader has removed it", func() bool {
			return slices.Contains(first.replica.Membership().Removed, self.NodeID)
		})
		name := []string{self.ClientAddress, self.Name, members.FormatID(self.NodeID)}[i]
		if reply := first.do(t, "RAFT REMOVE "+name); reply.Text != "OK" {
			t.Errorf("RAFT REMOVE %s: %s", name, reply)
		}
		if _, ok := first.group.Lifecycle.LookupRemovable(self.ClientAddress); ok {
			t.Errorf("after RAFT REMOVE %s, the machine would join again", name)
		}
	}
	if _, err := (backup.Tool{}).Recover(retired.dir, 0, 0); err != nil {
		t.Fatal(err)
	}
	if retired.open(t); !t.Failed() && retired.do(t, "GET k").Text != "v" {
		t.Error("its directory is no fallback")
	}
}

func TestPromotedLearnerReturnsAsVoter(t *testing.T) {
	t.Parallel()
	options := []string{"--replace-lost-voters", "3600"}
	first := openThree(t, options...)[0]
	options = append(options, "--join-as", "learner")
	n := joinAndAwaitReadiness(t, first, func(*groupNode) {}, options...)
	votes := func() bool { return slices.Contains(n.replica.Membership().Voters, n.replica.ID()) }
	process.Await(t, "RAFT PROMOTE", func() bool { return first.do(t, "RAFT PROMOTE "+n.addr()).Text == "OK" && votes() })
	old := n.replica.ID()
	n.Close()
	process.Await(t, "the leader has removed it", func() bool { return slices.Contains(first.replica.Membership().Removed, old) })
	if n.open(t, append(options, "--join", first.addr())...); t.Failed() {
		t.FailNow()
	}
	process.Await(t, "it votes again", func() bool { return n.replica.ID() != old && votes() })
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
