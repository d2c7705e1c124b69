package server

import (
	"cmp"
	"context"
	"io"
	"net/http"
	"slices"
	"sync/atomic"
	"time"

	"github.com/redoubt-db/redoubt/internal/nodestate"
	"github.com/redoubt-db/redoubt/resp/words"
)

// readiness knows how far startup has come, and decides whether the node can serve clients.
type readiness struct {
	state          *nodestate.State
	mono           func() int64 // monotonic nanoseconds
	isStopping     func() bool
	isImporting    func() bool // the data of a redis-server are being loaded
	groupHasLeader func() bool // according to this node or another
	isClaimed      func() bool // the alarm FOREIGN: another group counts this node as its member
	// These five are not called during startup.
	hasLeader    func() bool
	readIndex    func(done func(error))
	writeProblem func() string // why writes hang, or ""
	joinProblem  func() string // why another member must not stop yet, or ""
	// shardProblem says why the group must get no clients until it is a shard, or returns "".
	shardProblem func(mustBeShard bool) string

	// monotonic time when a probe first found that the node waits only for other members; 0 if it
	// does not
	quorumWaitStartNanos atomic.Int64
	shutdownAtNanos      atomic.Int64 // monotonic time at which shutdown-delay ends; valid if isStopping
	readyAtNanos         atomic.Int64 // monotonic time when a probe with exclude=brief last found the node ready; 0 if none has
}

// notReadyReason returns the reason why clients are not served now, or "" if they are.
func (r *readiness) notReadyReason() string {
	switch outOfService := r.state.OutOfServiceReason(); {
	case r.state.IsStarting():
		return "loading"
	case r.isClaimed():
		return "claimed by another group"
	case outOfService != "":
		return outOfService
	case !r.hasLeader():
		return "no leader"
	}
	return ""
}

// isLoadingData reports whether the node still opens its store or imports the data of a
// redis-server. It cannot serve before that is done.
func (r *readiness) isLoadingData() bool {
	return r.state.Has(nodestate.OpeningStore) || r.isImporting()
}

// quorumWaitMin is how long a node must have waited for the other members before
// /readyz?exclude=quorum counts it as ready.
const quorumWaitMin = 5 * time.Second

// waitsOnlyForQuorum reports whether the node has waited for the other members, and for nothing
// else, for quorumWaitMin.
func (r *readiness) waitsOnlyForQuorum() bool {
	if r.isLoadingData() || r.isClaimed() || r.state.OutOfServiceReason() != "" || r.state.IsStarting() && r.groupHasLeader() {
		r.quorumWaitStartNanos.Store(0)
		return false
	}
	r.quorumWaitStartNanos.CompareAndSwap(0, r.mono())
	return r.mono()-r.quorumWaitStartNanos.Load() >= int64(quorumWaitMin)
}

// briefFailureMax is how long /readyz?exclude=brief overlooks a failure. With a probe each second,
// it hides an election of up to two seconds.
const briefFailureMax = 2500 * time.Millisecond

// ignoreBriefFailure returns why, or "" if the node was ready less than briefFailureMax ago.
func (r *readiness) ignoreBriefFailure(why string) string {
	if why == "" {
		r.readyAtNanos.Store(r.mono())
	} else if at := r.readyAtNanos.Load(); at != 0 && r.mono()-at < int64(briefFailureMax) {
		return ""
	}
	return why
}

// serveReadyz answers 200 if a linearizable read is possible on this node and its writes do not
// hang, and otherwise 503 with the reason. With exclude=disk it ignores writes. A new member also
// waits until the next machine may be replaced. With require=shard, the group must be in a cluster.
//
// With exclude=quorum it also answers 200 once the node has waited only for the other members for
// quorumWaitMin. Kubernetes needs this: it starts the next pod of a StatefulSet when the previous
// one is ready. If readiness required a quorum, the first pod would wait for the second for ever.
// Without quorumWaitMin, a rolling update would stop the next pod while the previous one is still
// rejoining the group.
//
// exclude=brief is for a balancer that acts on the first 503, as HAProxy does when it drains a
// server. During an election, it would otherwise have no member for new connections.
func (r *readiness) serveReadyz(w http.ResponseWriter, req *http.Request) {
	if r.isStopping() {
		http.Error(w, "stopping", http.StatusServiceUnavailable)
		return
	}
	why := r.notReadyReason()
	if why == "" {
		why = r.readFailure(req.Context())
	}
	excluded := req.URL.Query()["exclude"]
	switch {
	case why == "":
		r.quorumWaitStartNanos.Store(0)
		if !slices.Contains(excluded, "disk") {
			why = r.writeProblem()
		}
		why = cmp.Or(r.shardProblem(slices.Contains(req.URL.Query()["require"], "shard")), why, r.joinProblem())
	case slices.Contains(excluded, "quorum") && r.waitsOnlyForQuorum():
		why = ""
	}
	if slices.Contains(excluded, "brief") {
		why = r.ignoreBriefFailure(why)
	}
	if why != "" {
		http.Error(w, why, http.StatusServiceUnavailable)
		return
	}
	io.WriteString(w, "ok\n")
}

// readFailure returns the reason why a linearizable read fails now, or "" if it succeeds.
func (r *readiness) readFailure(ctx context.Context) string {
	ctx, cancel := context.WithTimeout(ctx, probeQuorumTimeout)
	defer cancel()
	done := make(chan error, 1)
	r.readIndex(func(err error) { done <- err })
	select {
	case err := <-done:
		if err != nil {
			return words.OneLine(err.Error())
		}
		return ""
	case <-ctx.Done():
		return "no quorum"
	}
}
