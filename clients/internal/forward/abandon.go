package forward

import (
	"time"

	"github.com/redoubt-db/redoubt/clients/internal/links"
	"github.com/redoubt-db/redoubt/internal/slot"
	"github.com/redoubt-db/redoubt/shards/router"
)

// Forwarded writes normally wait in the queue of their shard. But if that shard cannot even read
// them fast enough, they would fill the link, and reads would wait behind them. So they wait here
// in order of arrival, and stay in their sockets. The write of a new or idle client also waits here
// until a quiet member has answered a ping. That of an active client does not, since it would pay a
// round trip again and again.
//
// A client has given up if it has waited for Env.StayTime, for a link or a round, and then leaves.
// A cache sends deletions instead of its stores. If its shard was out of reach meanwhile, nothing
// more is sent for it, since it may have written at another node.

const streamIdleAfter = time.Second

// Abandoner is the part of a Client that waits for links, and gives up.
type Abandoner interface {
	HasLeft() bool     // it has closed its connection, even if the session has not seen that yet
	IsAbandoned() bool // its session is about to be closed, and must send nothing more
	AbandonIfGivenUp() // makes IsAbandoned true if it has waited, and then left
	// AbandonInput replaces the stores that are not parsed yet, if the client has left. It reports
	// whether the input has ended.
	AbandonInput() bool
	// Deletion returns the command that replaces an abandoned store, if that may be replaced.
	Deletion(args [][]byte) (router.Command, bool)
	ResumeAfterLink()
}

type abandonment struct {
	isResumed        bool // after a wait for a link, while the client parses
	hasStayedForLink bool // likewise, if that took StayTime
	hasStayed        bool // the round has commands that have waited so
	hasLeft          bool
	hasGivenUp       bool
}

func (a *abandonment) onCommands() { a.hasStayed = a.hasStayed || a.hasStayedForLink }

// WaitsForLink reports whether a write of slot n has to wait. If so, the client is resumed later.
func (r *Sender) WaitsForLink(t *slot.Table, n int) bool {
	if r.abandonment.isResumed {
		return false
	}
	if n != router.Several {
		shard, _ := r.links.Cluster.Owners(t).Of(n)
		return r.waitsForShard(shard, true)
	}
	for _, shard := range t.Shards {
		if r.waitsForShard(shard.ID, false) { // it may have none of the keys
			return true
		}
	}
	return false
}

func (r *Sender) waitsForShard(shard uint64, testsMember bool) bool {
	link := r.links.pool.Healthy(shard)
	if link == nil {
		return false
	}
	st := r.streamTo(shard)
	isIdle := st.isIdle() && st.popStream.isIdle()
	if st.part != nil || !link.IsCongested() && !(testsMember && isIdle && link.IsQuiet()) { // a part in flight keeps its position
		return false
	}
	r.awaitLink(link)
	return true
}

// isIdle is true for nil.
func (st *stream) isIdle() bool {
	return st == nil || st.mux == nil || st.sender.links.Now()-st.usedAt >= streamIdleAfter
}

func (r *Sender) awaitLink(link *links.Link) {
	a, hasStayed := &r.abandonment, false
	timer := time.AfterFunc(r.links.StayTime(), func() {
		r.links.Post(func() { hasStayed = !r.client.HasLeft() })
	})
	since := time.Now()
	link.Await(func() {
		timer.Stop()
		if link.WasSilentSince(since) {
			r.client.AbandonIfGivenUp()
		}
		if hasStayed && !r.client.IsAbandoned() && r.client.AbandonInput() {
			a.hasGivenUp = true
		}
		a.isResumed, a.hasStayedForLink = true, hasStayed
		r.client.ResumeAfterLink()
		a.isResumed, a.hasStayedForLink = false, false
	})
}

// OnInputClosed is called when the client, whose last input came at some time, stops sending.
func (r *Sender) OnInputClosed(lastInputAt time.Duration) {
	a := &r.abandonment
	if r.round != nil && r.request == nil && !a.hasLeft {
		// A round may be old only because its client keeps sending, and keeps getting replies.
		waitingSince := max(r.startedAt, min(r.repliedAt, lastInputAt))
		a.hasGivenUp = a.hasGivenUp || a.hasStayed || r.links.Now()-waitingSince >= r.links.StayTime()
	}
	a.hasLeft = true
}

// ReportGivingUp tells the shards that the client has waited, and then left. One that was
// interrupted meanwhile then drops its part.
func (r *Sender) ReportGivingUp() {
	if r == nil {
		return
	}
	for _, st := range r.streams {
		if st.part != nil {
			st.mux.ReportGivingUp()
		}
	}
}

// RemainingWrites is that of the current round, if there is one.
func (r *Sender) RemainingWrites(yield func(args [][]byte) bool) {
	if r != nil && r.round != nil {
		r.round.RemainingWrites(yield)
	}
}

// LetShardsDrop lets the shards see that the client has left, so that they may drop their parts. A
// group that evicts removes the keys instead. Any other has to drop all of a pipeline or nothing.
func (r *Sender) LetShardsDrop(evicts bool) {
	if r.request == nil && (r.isWholePipeline || evicts) {
		r.endInput()
	}
}

// replaceAbandonedStores is called before each attempt of a round. Until then its writes have no
// order among those of other clients, so an abandoned store might overwrite a newer value.
func (r *Sender) replaceAbandonedStores() {
	if r.abandonment.hasGivenUp && !r.hasReplacedStores {
		r.hasReplacedStores = true
		r.round.Replace(r.client.Deletion)
	}
}
