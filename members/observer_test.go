package members

import (
	"bytes"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redoubt-db/redoubt/conf"
	"github.com/redoubt-db/redoubt/replica/groupkey"
	"github.com/redoubt-db/redoubt/test/lib/process"
)

// observer is a second Group on the Raft and the state of a running member. It has no rounds, and
// its time is simulated. The test says what the others answer, and sees what it proposes and logs.
type observer struct {
	*Group
	t        *testing.T
	a, b     Member // the other voters; for a follower, a is the leader
	learner  Member
	requests []string
	log      strings.Builder
}

// TestRules checks what members conclude from each other's answers. The subtests share one group.
func TestRules(t *testing.T) {
	first := newNodeSite(t)
	nodes := []*node{first.open(t, "--election-timeout", "20000")} // so that it remains the leader
	if err := nodes[0].Settings.Load(false); err != nil {
		t.Fatal(err)
	}
	t.Run("single node", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) { testTimeOfSingleNode(newObserver(t, slices.Repeat(nodes, 4))) })
	})
	for _, role := range []string{roleVoter, roleVoter, roleLearner} {
		nodes = append(nodes, newNodeSite(t).open(t, "--join", first.addr(), "--join-as", role))
	}
	for _, n := range nodes {
		process.Await(t, "four members", func() bool { return n.votes(3) && len(n.Members()) == 4 && len(n.machine.Members()) == 4 })
	}
	leader, follower := nodes, []*node{nodes[1], nodes[0], nodes[2], nodes[3]}
	for _, c := range []struct {
		name  string
		nodes []*node
		test  func(*observer)
	}{
		{"answers age", leader, testAnswersAge},
		{"serving members", leader, testServingMembers},
		{"a round during Stop", leader, testRoundDuringStop},
		{"the whole group stops", leader, testWholeGroupStops},
		{"exited processes", leader, testExitedProcesses},
		{"staleness", follower, testStaleness},
		{"addresses", leader, testAddresses},
		{"copies", leader, testCopies},
		{"promotion", leader, testPromotion},
		{"semantics", leader, testSemantics},
		{"membership log", leader, testMembershipLog},
		{"actions", leader, testActions},
		{"answers of other groups", leader, testOtherGroups},
		{"a leader ends the wait", leader, testLeaderEndsTheWait},
		{"claims of another group", leader, testClaims},
		{"lost members", leader, testLostMembers},
		{"stalled members", leader, testStalledMembers},
		{"full disks", leader, testFullDisks},
		{"certificates", leader, testCertificates},
		{"corrupt members", leader, testCorruptMembers},
		{"content passes", leader, testContentPasses},
		{"leader slews", leader, testLeaderSlews},
		{"follower slews", follower, testFollowerSlews},
		{"time after an outage", leader, testTimeAfterOutage},
		{"time at startup", follower, testTimeAtStartup},
		{"sync clock", leader, testSyncClock},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { c.test(newObserver(t, c.nodes)) })
		})
	}
}

// newObserver returns an observer for the first node.
func newObserver(t *testing.T, nodes []*node) *observer {
	member := func(n *node) Member { return Member{n.Self(), n.role()} }
	o, n := &observer{t: t, a: member(nodes[1]), b: member(nodes[2]), learner: member(nodes[3])}, nodes[0]
	options := n.Options
	options.Conf, options.Clock, options.Log = conf.Default(), NewClock(nil), slog.New(slog.NewTextHandler(&o.log, nil))
	options.SubmitAndWait = func(request ...[]byte) error {
		o.requests = append(o.requests, string(bytes.Join(request, []byte(" "))))
		return nil
	}
	options.Submit = func(request [][]byte, _ func([]byte, bool)) { o.SubmitAndWait(request...) }
	o.Group = New(options)
	o.replica, o.machine, o.OwnAddresses = n.replica, n.machine, n.OwnAddresses
	o.advance(time.Hour)
	for _, n := range nodes {
		o.learnOf(n.replica.ID())
	}
	return o
}

func (o *observer) advance(d time.Duration) { time.Sleep(d) }

// answer records an answer of a member to RAFT HELLO.
func (o *observer) answer(m Member, h HelloReply) {
	h.NodeID, h.Key.State = m.NodeID, groupkey.Required
	o.recordStatus(&h, o.Clock.Mono(), 0)
	o.recordResult(m.ClientAddress, nil)
}

// wantRequests checks what was proposed since its last call.
func (o *observer) wantRequests(want ...[][]byte) {
	o.t.Helper()
	if !slices.EqualFunc(o.requests, want, func(got string, want [][]byte) bool { return got == string(bytes.Join(want, []byte(" "))) }) {
		o.t.Errorf("the requests are %q, want %q", o.requests, want)
	}
	o.requests = nil
}

func expect[T comparable](t *testing.T, what string, got, want T) {
	t.Helper()
	if got != want {
		t.Errorf("%s: got %v, want %v", what, got, want)
	}
}
