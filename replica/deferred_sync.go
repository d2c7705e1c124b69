package replica

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/lni/dragonboat/v4/raftpb"

	"github.com/redoubt-db/redoubt/replica/internal/raftlog"
)

const (
	syncInterval = raftlog.UnsyncedMax / 2

	// A member counts as missing after this many heartbeat intervals without a message.
	missedHeartbeatsMax = 3

	// With two voters, one that has lost entries would leave no quorum.
	deferringVotersMin = 3

	// newTermAfter is how long a voter may be missing before the leader ends a term in which syncs
	// were deferred. A restart takes less.
	newTermAfter = 5 * time.Second
	newTermRetry = time.Minute // a transfer that fails delays writes
)

// deferredSyncPolicy decides when a member with Options.DeferSyncs may acknowledge entries before
// it has synced them. Safety does not depend on it (see lostEntriesGuard), but availability does: a
// group stops if a majority crashes while deferring. So members defer only while all voters are
// healthy, and sync every write as soon as one is missing. Then a second crash, a moment later,
// loses nothing.
//
// The leader tells its followers in the Reject field of its heartbeats, which Raft does not use.
// Older versions never set it, so their followers sync every write.
type deferredSyncPolicy struct {
	selfID     uint64
	silenceMax time.Duration // see missedHeartbeatsMax
	now        func() time.Time

	active atomic.Bool // set by StartDeferringSyncs

	mu                  sync.Mutex
	voters              []uint64
	lastResponseByVoter map[uint64]time.Time // from each voter that is not recovering
	mayDeferUntil       time.Time
	permittedTerm       uint64    // in which this member, as the leader, has last permitted deferring
	endTermAt           time.Time // when that term should end, unless there is another permission
	endAttempts         int       // chooses another successor each time
}

func (p *deferredSyncPolicy) setVoters(voters []uint64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.voters = voters
}

// beforeSend adds the leader's permission to a heartbeat.
func (p *deferredSyncPolicy) beforeSend(m *raftpb.Message) {
	if m.Type != raftpb.Heartbeat || !p.active.Load() {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	m.Reject = len(p.voters) >= deferringVotersMin && len(p.healthyPeers()) == len(p.voters)-1
	if p.permit(m.Reject); m.Reject {
		p.permittedTerm, p.endTermAt = m.Term, p.now().Add(newTermAfter)
	}
}

// termToEnd returns a term of this leader that should end, and a successor, or zeros. A missing
// voter may have lost entries of that term, and when it returns, its vote will count only for a log
// that ends in a later one.
func (p *deferredSyncPolicy) termToEnd() (t recoveryTransfer) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.permittedTerm == 0 || p.now().Before(p.endTermAt) {
		return t
	}
	if peers := p.healthyPeers(); len(peers) > 0 && len(peers) < len(p.voters)-1 {
		t = recoveryTransfer{peers[p.endAttempts%len(peers)], p.permittedTerm}
		p.endTermAt, p.endAttempts = p.now().Add(newTermRetry), p.endAttempts+1
	}
	return t
}

// onReceive records permissions from the leader, and signs of life from its followers.
func (p *deferredSyncPolicy) onReceive(m *raftpb.Message) {
	if m.Type != raftpb.Heartbeat && m.Type != raftpb.HeartbeatResp || !p.active.Load() {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case m.Type == raftpb.Heartbeat:
		p.permit(m.Reject)
	case m.Reject: // see lostEntriesGuard.beforeSend
		delete(p.lastResponseByVoter, m.From)
	case slices.Contains(p.voters, m.From):
		p.lastResponseByVoter[m.From] = p.now()
	}
}

// permit requires mu.
func (p *deferredSyncPolicy) permit(permitted bool) {
	if p.mayDeferUntil = (time.Time{}); permitted {
		p.mayDeferUntil = p.now().Add(p.silenceMax)
	}
}

// healthyPeers returns the other voters that answer this leader. It requires mu.
func (p *deferredSyncPolicy) healthyPeers() (peers []uint64) {
	now := p.now()
	for _, node := range p.voters {
		if node != p.selfID && now.Sub(p.lastResponseByVoter[node]) < p.silenceMax {
			peers = append(peers, node)
		}
	}
	return peers
}

// successor returns a healthy voter other than the given one, or 0.
func (p *deferredSyncPolicy) successor(except uint64) uint64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, node := range p.healthyPeers() {
		if node != except {
			return node
		}
	}
	return 0
}

func (p *deferredSyncPolicy) permitted() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.now().Before(p.mayDeferUntil) && slices.Contains(p.voters, p.selfID)
}

// StartDeferringSyncs puts Options.DeferSyncs into effect. From then on the machine must call
// AwaitSync before it writes to its own files. Call it once, before Close.
func (r *Replica) StartDeferringSyncs() {
	if !r.opts.DeferSyncs {
		return
	}
	r.syncPolicy.setVoters(r.Membership().Voters)
	r.syncPolicy.active.Store(true)
	r.raftLog.AllowDeferredSyncs(r.mayDeferSyncs)
	r.workers.Go(r.syncPeriodically)
	r.workers.Go(r.transferForRecovery)
}

// DefersSyncs reports whether this member currently acknowledges entries before it has synced them.
func (r *Replica) DefersSyncs() bool { return r.raftLog.DefersSyncs() }

func (r *Replica) commitsWithoutSync() bool { return r.DefersSyncs() && !r.IsSingleNode() }

func (r *Replica) mayDeferSyncs() bool {
	return r.syncPolicy.active.Load() && !r.lostEntriesGuard.recovering() && (r.IsSingleNode() || r.syncPolicy.permitted())
}

func (r *Replica) syncPeriodically() {
	tick := time.NewTicker(syncInterval)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
		case <-r.stop:
			r.syncPolicy.active.Store(false)
			return
		}
		if err := r.raftLog.SyncDeferred(); err != nil {
			fatalLogError(err)
		}
		if !r.IsSingleNode() {
			r.syncPolicy.setVoters(r.Membership().Voters)
		}
		if t := r.syncPolicy.termToEnd(); t.term != 0 {
			r.queueTransfer(t)
		}
	}
}
