package server

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/internal/nodestate"
)

func TestReadinessFromStartupToShutdown(t *testing.T) {
	now, hasLeader, isStopping, writeProblem := time.Second, false, false, ""
	var othersHaveLeader, isClaimed bool
	r := &readiness{
		groupHasLeader: func() bool { return othersHaveLeader },
		isClaimed:      func() bool { return isClaimed },
		mono:           func() int64 { return int64(now) },
		isStopping:     func() bool { return isStopping },
		isImporting:    func() bool { return false },
		hasLeader:      func() bool { return hasLeader },
		readIndex:      func(done func(error)) { done(nil) },
		writeProblem:   func() string { return writeProblem },
		shardProblem:   func(mustBeShard bool) string { return map[bool]string{true: "no shard"}[mustBeShard] },
		joinProblem:    func() string { return "" },

		state: &nodestate.State{},
	}
	expect := func(exclude, want string) {
		t.Helper()
		w := httptest.NewRecorder()
		r.serveReadyz(w, httptest.NewRequest(http.MethodGet, "/readyz?exclude="+exclude, nil))
		if got := strings.TrimSpace(w.Body.String()); got != want || (w.Code == http.StatusOK) != (want == "ok") {
			t.Errorf("exclude=%s: %d %s, want %s", exclude, w.Code, got, want)
		}
	}
	r.state.Set(nodestate.Starting, "loading")
	r.state.Set(nodestate.OpeningStore, "loading")
	expect("quorum", "loading")
	now += quorumWaitMin // opening the store is not waiting for a quorum
	r.state.Set(nodestate.OpeningStore, "")
	expect("quorum", "loading")
	now += quorumWaitMin
	expect("quorum", "ok")
	expect("", "loading")
	othersHaveLeader = true // then it waits for its data
	expect("quorum", "loading")

	r.state.Set(nodestate.Starting, "")
	hasLeader, writeProblem = true, "writes hang"
	expect("", "writes hang")
	expect("disk", "ok")
	expect("quorum&require=shard", "no shard")
	now += quorumWaitMin
	expect("quorum&require=shard", "no shard")
	hasLeader = false
	expect("quorum", "no leader") // the wait begins again
	now += quorumWaitMin
	expect("quorum", "ok")
	expect("brief", "no leader") // no such probe has succeeded yet
	hasLeader, writeProblem = true, ""
	expect("brief", "ok")
	hasLeader = false
	now += briefFailureMax - 1
	expect("brief", "ok")
	expect("", "no leader")
	now++
	expect("brief", "no leader")
	hasLeader = true
	expect("brief", "ok")
	isClaimed = true
	expect("quorum", "claimed by another group")
	isStopping = true
	expect("quorum", "stopping")
	expect("brief", "stopping")
}
