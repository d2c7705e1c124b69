package shards

import (
	"fmt"
	"strings"
	"time"

	"github.com/redoubt-db/redoubt/internal/nodestate"
	"github.com/redoubt-db/redoubt/internal/slot"
	"github.com/redoubt-db/redoubt/members"
)

// This file has the reasons for the alarms about shards, and the numbers for their metrics.

// A move is stuck after this time without progress.
const (
	failingMoveMax = silentMax       // while it fails with an error
	idleMoveMax    = 2 * pageTimeout // while it only waits
)

// slotMoveProgress records the progress of the slots that are moving to this shard. It is guarded
// by Cluster.mu.
type slotMoveProgress struct {
	assignedSlots   int // slots that were assigned since none were wanted
	slotsNotArrived int // those among them that have not arrived

	// the most pages that a copy has reached since slots last arrived. A copy that starts again
	// makes no progress until it exceeds them
	pagesHighWater uint64
	lastProgressAt time.Time
	lastErr        string // of the job fetch, since lastProgressAt
}

// update records the state of the table. waiting says that the move has a reason to stand still.
func (m *slotMoveProgress) update(t *slot.Table, waiting bool, now time.Time) {
	wanted, pages := t.Wanted.Len(), uint64(0)
	if t.Import != nil {
		pages = t.Import.Pages
	}
	switch {
	case wanted == 0:
		*m = slotMoveProgress{}
	case wanted != m.slotsNotArrived:
		*m = slotMoveProgress{assignedSlots: m.assignedSlots + max(0, wanted-m.slotsNotArrived), slotsNotArrived: wanted,
			pagesHighWater: pages, lastProgressAt: now}
	case pages > m.pagesHighWater || waiting:
		m.pagesHighWater = max(pages, m.pagesHighWater)
		m.lastProgressAt = now
		m.lastErr = ""
	}
}

func (m *slotMoveProgress) stalledFor(now time.Time) time.Duration {
	if m.slotsNotArrived == 0 {
		return 0
	}
	return now.Sub(m.lastProgressAt)
}

func (m *slotMoveProgress) stuckReason(now time.Time) string {
	stalled := m.stalledFor(now)
	if stalled < failingMoveMax || m.lastErr == "" && stalled < idleMoveMax {
		return ""
	}
	reason := fmt.Sprintf("%d slots wait to move to this shard, without progress for %v", m.slotsNotArrived, stalled.Round(time.Second))
	if m.lastErr != "" {
		reason += ": " + m.lastErr
	}
	return reason + "; RAFT SHARD STOP cancels the move"
}

// trackMove runs on every member, so that a new leader knows the total. Only the leader copies, and
// it does not begin while another shard copies from this one.
func (c *Cluster) trackMove(t *slot.Table) error {
	waiting := !c.o.IsLeader() || t.Import == nil && c.isSource(t)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.moves.update(t, waiting, time.Now())
	return nil
}

// fetchAndRecord runs fetch, and records its error for StuckMoveReason.
func (c *Cluster) fetchAndRecord(t *slot.Table) error {
	err := c.fetch(t)
	if err != nil && !isError(err, slot.ErrOutdated) {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.moves.lastErr = err.Error()
	}
	return err
}

// moveProgress returns a copy of the tracker, or a zero one if no slot is wanted.
func (c *Cluster) moveProgress() slotMoveProgress {
	if t := c.machine.Slots(); t == nil || t.Wanted.Empty() {
		return slotMoveProgress{}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.moves
}

// StuckMoveReason returns why slots that were assigned to this shard do not arrive, or "".
func (c *Cluster) StuckMoveReason() string {
	m := c.moveProgress()
	return m.stuckReason(time.Now())
}

// RemovedReason returns advice if this shard is no longer in its cluster, and otherwise "".
func (c *Cluster) RemovedReason() string {
	if t := c.machine.Slots(); t == nil || t.Shard(t.Self) != nil {
		return ""
	}
	return "this shard was removed from its cluster: stop its nodes, or make it a separate group with RAFT SHARD ALONE"
}

// DownReason returns why some slots of the cluster are not served, or "".
func (c *Cluster) DownReason() string {
	t := c.machine.Slots()
	switch {
	case t == nil:
		return c.o.State.Reason(nodestate.ClaimedByCluster)
	case t.Suspended:
		return slot.ErrSuspended.Error()
	case !t.Lost.Empty():
		return "this shard got slots after its backup was made, and their keys are lost: see RAFT SHARD LIST"
	}
	for _, s := range t.Shards {
		if s.ID == t.Self {
			continue
		}
		name := fmt.Sprintf("shard %s (%s)", members.FormatID(s.ID), strings.Join(s.Addresses, " "))
		switch h, _ := c.lastHello(s.ID); {
		case c.isSilent(s.ID):
			return "no member of " + name + " answers: see RAFT SHARD LIST"
		case !c.isDown(s.ID) || h.Table == nil:
		case h.Table.Suspended:
			return name + " was restored, and serves no slots until RAFT SHARD REJOIN"
		case !h.HasLeader:
			return name + " has no leader: start a majority of its voters"
		}
	}
	return ""
}

// Stats are the numbers of a shard for its metrics.
type Stats struct {
	ShardID                uint64
	ShardCount, DownShards int // of the cluster; a shard does not count itself as down

	// Numbers of slots.
	ServedSlots, WantedSlots, CopyingSlots, LostSlots int

	MovedFraction  float64       // the fraction of the assigned slots that have arrived; 1 if none is wanted
	MoveStalledFor time.Duration // on the leader: the time since the move last made progress
}

// Stats returns the numbers of this shard. ok is false if the group is not a shard.
func (c *Cluster) Stats() (s Stats, ok bool) {
	t := c.machine.Slots()
	if t == nil {
		return s, false
	}
	m := c.moveProgress()
	s = Stats{
		ShardID: t.Self, ShardCount: len(t.Shards), ServedSlots: t.Served().Len(), WantedSlots: t.Wanted.Len(), LostSlots: t.Lost.Len(),
		MovedFraction: 1, MoveStalledFor: m.stalledFor(time.Now()),
	}
	if t.Import != nil {
		s.CopyingSlots = t.Import.Slots.Len()
	}
	if s.WantedSlots > 0 {
		s.MovedFraction = 1 - float64(s.WantedSlots)/float64(max(m.assignedSlots, s.WantedSlots))
	}
	for _, other := range t.Shards {
		if other.ID != t.Self && c.isDown(other.ID) {
			s.DownShards++
		}
	}
	return s, true
}
