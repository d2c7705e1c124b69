package server

import (
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/commit"
	"github.com/redoubt-db/redoubt/internal/diagnostics"
	"github.com/redoubt-db/redoubt/members"
	"github.com/redoubt-db/redoubt/members/alarm"
	"github.com/redoubt-db/redoubt/resp"
	"github.com/redoubt-db/redoubt/test/lib/process"
)

// A reader that never returns blocks apply, as one does whose disk hangs.
func TestNodeWhoseWritesHangIsNotReady(t *testing.T) {
	t.Parallel()
	n := newGroupNode(t)
	if n.open(t); t.Failed() {
		return
	}
	defer n.Close()
	probe := func(query string) int {
		w := httptest.NewRecorder()
		n.readiness.serveReadyz(w, httptest.NewRequest(http.MethodGet, "/readyz"+query, nil))
		return w.Code
	}
	process.Await(t, "the node reads without Raft", n.replica.IsSingleNode)
	n.machine.RLock()
	release := sync.OnceFunc(n.machine.RUnlock)
	defer release()
	go n.writer.Submit(0, [][]byte{[]byte("SET"), []byte("k"), []byte("v")}, nil)
	// A batch that was applied before the lock may complete at any time, and restarts the count.
	process.Await(t, "the node has the alarm WAITING, and is ready only with exclude=disk", func() bool {
		n.outcomes.writes.sample(n.writer.Batcher.Progress()) // faster than once a second
		return probe("") == http.StatusServiceUnavailable &&
			probe("?exclude=disk") == http.StatusOK && probe("?exclude=quorum&exclude=disk") == http.StatusOK &&
			probe("?exclude=quorum") == http.StatusServiceUnavailable &&
			slices.ContainsFunc(n.localAlarms(), func(a alarm.Alarm) bool { return a.Name == "WAITING" })
	})
	release()
	process.Await(t, "the node is ready", func() bool { return probe("") == http.StatusOK })
}

func TestTheNodesRefusalsCountAsFailures(t *testing.T) {
	replies := []resp.Value{commit.OutOfMemory, commit.Busy, commit.NoQuorum, commit.OutcomeUnknown, members.LoadingReply}
	var guard commit.GrowthGuard
	for _, set := range []func(bool){guard.QuorumDiskFull.Store, guard.OverQuota.Store, guard.DiskSpaceLow.Store} {
		set(true)
		replies = append(replies, guard.Refusal())
	}
	for _, reply := range replies {
		var failures diagnostics.Failures
		var reason string
		for now := time.Duration(0); now < time.Minute; now += time.Second {
			failures.CountReply(reply.Text())
			reason = failures.Sample(now)
		}
		if !strings.Contains(reason, "got "+resp.ErrorCode(string(reply.Text()))) {
			t.Errorf("%s is reported as %q", reply.Text(), reason)
		}
	}
}
