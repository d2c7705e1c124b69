package replica

import (
	"slices"
	"time"

	"github.com/redoubt-db/redoubt/internal/nodeid"
	"github.com/redoubt-db/redoubt/replica/internal/raftmsg"
)

// A leader in memory keeps what is written during a snapshot, up to a limit. If the writes exceed
// that, they would do so at each attempt, and the member would never return. So during the next
// attempt the leader takes proposals at half the rate that was too high, until the member has
// caught up:
//
//	80 MB/s: too much   ->   40 MB/s: too much   ->   20 MB/s: caught up   ->   no limit
//
// A local member slows nothing down, since no quorum depends on it. Neither does one that has
// stopped answering.

const (
	pacedBytesPerSecondMin = 4 << 20
	paceSilenceMax         = time.Second // or an election timeout, if that is longer
	paceDelayMax           = time.Second // well below attemptTimeout
)

// writePace is guarded by the compactor's mu.
type writePace struct {
	nextRatesByNode map[uint64]float64 // bytes per second, for the member's next snapshot
	nextProposalAt  time.Time
}

// isSilent reports whether the member of a range has stopped answering heartbeats.
func (c *logCompactor) isSilent(x retainedRange) bool {
	return time.Since(x.answeredAt) > max(paceSilenceMax, c.replica.electionTimeout())
}

// slowNextAttempt is called when the writes have outgrown a member's snapshot. The caller holds mu.
func (c *logCompactor) slowNextAttempt(node uint64) {
	x, ok := c.retention.rangesByNode[node]
	if !ok || !c.replica.opts.InMemory || nodeid.IsLocal(node) || c.isSilent(x) {
		return
	}
	if c.pace.nextRatesByNode == nil {
		c.pace.nextRatesByNode = map[uint64]float64{}
	}
	elapsed := max(time.Since(x.snapshotSentAt), time.Millisecond)
	rate := float64(c.appliedBytes-x.appliedBytesAtSend) / elapsed.Seconds()
	c.pace.nextRatesByNode[node] = max(rate/2, pacedBytesPerSecondMin)
}

// takeRate returns the limit for a snapshot that begins, or 0. The caller holds mu.
func (c *logCompactor) takeRate(node uint64) (bytesPerSecond float64) {
	if bytesPerSecond = c.pace.nextRatesByNode[node]; bytesPerSecond > 0 {
		c.replica.log.Warn("Slowing down writes until a member has caught up, since there was no memory for those during its last "+
			"snapshot", "member", node, "bytes per second", int64(bytesPerSecond))
	}
	delete(c.pace.nextRatesByNode, node)
	return bytesPerSecond
}

// onStateOutgrown is called when the machine could not keep the state of a snapshot.
func (c *logCompactor) onStateOutgrown(node uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.slowNextAttempt(node)
}

// recordApplied takes the answer to a heartbeat. A member has caught up when it has applied what
// the leader had at its previous answer. It acknowledges entries earlier, while it loads the state.
func (c *logCompactor) recordApplied(node, index uint64) {
	if !c.replica.opts.InMemory || !c.retention.active.Load() {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	switch x, ok := c.retention.rangesByNode[node]; {
	case !ok:
	case index >= x.targetIndex:
		delete(c.retention.rangesByNode, node)
	default:
		x.targetIndex = c.replica.appliedIndex.Load()
		x.answeredAt = time.Now()
		c.retention.rangesByNode[node] = x
	}
}

// recordSnapshotProgress counts as an answer, since a full link may delay those to heartbeats.
func (c *logCompactor) recordSnapshotProgress(node uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if x, ok := c.retention.rangesByNode[node]; ok {
		x.answeredAt = time.Now()
		c.retention.rangesByNode[node] = x
	}
}

// proposalDelay returns how long a proposal has to wait, and counts it.
func (c *logCompactor) proposalDelay(bytes int) time.Duration {
	if !c.replica.opts.InMemory || !c.retention.active.Load() {
		return 0
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	var rates []float64
	for _, x := range c.retention.rangesByNode {
		if x.bytesPerSecondMax > 0 && !c.isSilent(x) {
			rates = append(rates, x.bytesPerSecondMax)
		}
	}
	if len(rates) == 0 {
		return 0
	}
	now := time.Now()
	delay := min(max(0, c.pace.nextProposalAt.Sub(now)), paceDelayMax)
	cost := time.Duration(float64(bytes) / slices.Min(rates) * float64(time.Second))
	c.pace.nextProposalAt = now.Add(delay + cost)
	return delay
}

// awaitPace blocks the connection of a forwarded proposal. Heartbeats and reads have another one.
func (r *Replica) awaitPace(proposal *raftmsg.Message) {
	if delay := r.compactor.proposalDelay(proposal.SizeMax()); delay > 0 {
		select {
		case <-time.After(delay):
		case <-r.stop:
		}
	}
}
