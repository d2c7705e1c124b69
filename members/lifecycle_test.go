package members

import (
	"fmt"
	"io"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redoubt-db/redoubt/conf"
	"github.com/redoubt-db/redoubt/internal/datadir"
	"github.com/redoubt-db/redoubt/internal/nodestate"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/members/internal/lifecycle"
)

// unopened returns the Lifecycle of a node that has not opened its files. Its clients' password is
// "client".
func unopened(t *testing.T, log io.Writer, options ...string) *Lifecycle {
	set, _, err := conf.Load(options, strings.NewReader(""))
	if err != nil {
		t.Fatal(err)
	}
	return New(Options{Conf: set, Clock: NewClock(nil), DataDir: t.TempDir(), Log: slog.New(slog.NewTextHandler(log, nil)),
		Authenticate: func(auth [][]byte) bool { return len(auth) > 0 && string(auth[len(auth)-1]) == "client" },
	}).Lifecycle
}

func TestCallersAreBounded(t *testing.T) {
	l := unopened(t, io.Discard)
	for i := range callersMax + 1 {
		l.addCaller(fmt.Sprint("a:", i+1))
	}
	expect(t, "callers", len(l.currentReport().Callers), callersMax)
}

func TestWaitIsExplained(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log strings.Builder
		l := unopened(t, &log)
		l.reasonSince = time.Now()
		for _, step := range []struct {
			after time.Duration
			lines int
		}{{waitLogAfter - 1, 0}, {1, 1}, {time.Hour, 1}} {
			time.Sleep(step.after)
			l.setWaitReason("two\r\nlines")
			expect(t, "log lines", strings.Count(log.String(), "two lines"), step.lines)
		}
		expect(t, "reply", string(l.LoadingReply().Text()), string(LoadingReply.Text())+": two lines")
		l.seesLeader.Store(true)
		l.reset(lifecycle.Damaged)
		expect(t, "reply", string(l.LoadingReply().Text()), "LOADING this member is damaged, and waits for its repair")
		expect(t, "a leader of the last decision", l.GroupHasLeader(), false)
	})
}

func TestNodeWithoutAReportCountsAsStarting(t *testing.T) {
	at := func(address string) (m Member) { m.ClientAddress = address; return m }
	for want, h := range map[string]HelloReply{
		fmt.Sprint(lifecycle.Starting, " b:1 [] 2"):       {State: stateMember, Members: []Member{at("b:1"), at("a:1")}},
		fmt.Sprint(lifecycle.Starting, " contact:1 [] 0"): {State: stateForming},
	} {
		r, err := reportOf(&h, "contact:1")
		expect(t, "error", err, nil)
		expect(t, "report", fmt.Sprintf("%v %s %v %d", r.State, r.Address, r.Found, len(r.Members)), want)
	}
}

// The report of release 0.14.0 has no field for it.
func TestDurabilityOfEarlierReleaseIsKnown(t *testing.T) {
	for durability, want := range map[string]bool{"memory": true, "replicated": false} {
		h := HelloReply{State: stateMember, Report: `{"state":"running"}`, UniformDirectives: [][2]string{{"durability", durability}}}
		r, err := reportOf(&h, "contact:1")
		expect(t, "error", err, nil)
		expect(t, "in memory with durability "+durability, r.IsInMemory, want)
	}
}

// TestRules runs the rest.

func testActions(o *observer) {
	o.DataDir, o.IsStopping = o.t.TempDir(), func() bool { return false }
	l, self := o.Lifecycle, lifecycle.Report{}
	act := func(action lifecycle.Action) (outcome string) {
		ends := l.act(lifecycle.Decision{Action: action, Via: "a:1", DropsKeys: true}, &self,
			func(string) { outcome = "restart" }, func(string) { outcome = "exit" })
		expect(o.t, "the watch ends", ends, outcome != "")
		return outcome
	}
	expect(o.t, "a decision from before the election", act(lifecycle.Resume), "")
	self.HasLeader = true
	expect(o.t, "wait", act(lifecycle.Wait), "")
	expect(o.t, "refuse", act(lifecycle.Refuse), "exit")

	l.hellos = map[string]*HelloReply{"a:1": {GroupID: 7, GroupSemantics: o.NewestSemantics + 1, NewestSemantics: o.NewestSemantics + 1}}
	expect(o.t, "discard for a newer group", act(lifecycle.Discard), "")
	expect(o.t, "the wait names the version", strings.Contains(l.WaitReason(), "semantics version"), true)
	l.hellos["a:1"].GroupSemantics--
	expect(o.t, "discard", act(lifecycle.Discard), "restart")
	if file, err := readMembersFile(o.DataDir); err != nil || file.groupID != 7 {
		o.t.Errorf("the file MEMBERS has %+v, %v", file, err)
	}

	expect(o.t, "resume", act(lifecycle.Resume), "restart")
	p, err := readResumePlan(o.DataDir)
	if err != nil {
		o.t.Fatal(err)
	}
	expect(o.t, "the reason names dropped keys without maxmemory", strings.Contains(p.Loss.Reason, "dropped"), false)
	expect(o.t, "a failure to drop keys is an error", l.FinishResume(
		func(keyspace.EvictOptions, func() bool) error { return io.EOF }) != nil, true)
	expect(o.t, "the plan remains", datadir.Has(o.DataDir, datadir.Resuming), true)
	o.wantRequests()
}

func testLeaderEndsTheWait(o *observer) {
	l := o.Lifecycle
	l.addCaller("a:1")
	for i, isStarting := range []bool{true, false} {
		o.State.Set(nodestate.Starting, map[bool]string{true: "loading"}[isStarting])
		l.isUnused.Store(true)
		l.setWaitReason("no leader")
		l.onLeaderKnown(&lifecycle.Report{IsNew: isStarting})
		expect(o.t, "log lines", strings.Count(o.log.String(), "no leader"), i+1)
		expect(o.t, "reason", l.WaitReason(), "")
		expect(o.t, "unused", l.isUnused.Load(), isStarting)
		expect(o.t, "has callers", len(l.callers) > 0, isStarting)
	}
}

func testClaims(o *observer) {
	o.Conf = unopened(o.t, io.Discard, "--masterauth", "member").g.Conf
	o.handleForeignClaim("anyone:1")
	o.Authenticate = func([][]byte) bool { return false } // from now on, a claimant has had to log in
	o.handleForeignClaim("member:1")
	expect(o.t, "callers", fmt.Sprint(o.Lifecycle.callers), "[member:1]")
	targets := o.split.targets([]splitClaim{<-o.split.claims, <-o.split.claims})
	expect(o.t, "anyone gets passwords", targets[0].address != "anyone:1" || targets[0].isTrusted, false)
	expect(o.t, "the member gets passwords", targets[1].address == "member:1" && targets[1].isTrusted, true)
}

func testOtherGroups(o *observer) {
	successor := HelloReply{GroupID: 8,
		SharedDirectives: [][2]string{{lossRecord, fmt.Sprintf(`{"group":8,"predecessors":[%d]}`, o.replica.Cluster())}}}
	expect(o.t, "a successor that this node will not follow", o.Lifecycle.otherGroupError(&successor), errForeign)
	o.Conf = unopened(o.t, io.Discard, "--resume-after-data-loss", "yes").g.Conf
	expect(o.t, "a successor", o.Lifecycle.otherGroupError(&successor), errResuming)
	expect(o.t, "one that is starting", o.Lifecycle.otherGroupError(&HelloReply{GroupID: 8, Loading: true}), errResuming)
	expect(o.t, "a stranger", o.Lifecycle.otherGroupError(&HelloReply{GroupID: 8}), errForeign)
}
