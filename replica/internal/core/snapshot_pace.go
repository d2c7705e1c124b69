package core

import (
	"time"

	"github.com/redoubt-db/redoubt/internal/nodeid"
)

// This file limits what the snapshots of local members cost the leader. Other members never wait,
// since a quorum may need a voter, and a learner may be about to replace one.

const (
	// concurrentSnapshotsMax is how many snapshots may be under way before local members have to
	// wait. More would take the CPU time and the bandwidth that writes need, and all would finish
	// late.
	concurrentSnapshotsMax = 2
	// While all transfers together are slower than slowSnapshotBytesPerSecond, their receivers are
	// the bottleneck. Then further transfers start, up to slowSnapshotsMax: each pins a state.
	slowSnapshotBytesPerSecond = 16 << 20
	slowSnapshotsMax           = 8

	// snapshotWindowTimeouts is for how many election timeouts a receiver is observed before it
	// counts as silent or slow.
	snapshotWindowTimeouts = 4

	snapshotPauseMax = 2 * time.Minute // after repeated failures
	// wastedBytesPerSecond is what failed transfers may cost. So cheap attempts stay frequent, as
	// when a link breaks early.
	wastedBytesPerSecond = 2 << 20
)

// maySendSnapshot reports whether a member's transfer may start. A receiver that has fallen silent
// keeps nobody waiting.
func (c *Core) maySendSnapshot(to *peer) bool {
	if !nodeid.IsLocal(to.id) {
		return true
	}
	answers := func(p *peer) bool { return c.now-p.contactAt < snapshotWindowTimeouts*c.cfg.ElectionTimeout }
	if !answers(to) || !to.snapshotBackoff.isOver(c.now) {
		return false
	}
	ahead, bytesPerSecond := 0, 0.0
	for _, p := range c.peers {
		if p.snapshot.active && p.snapshot.reportAt == 0 && answers(p) {
			ahead++
			bytesPerSecond += p.snapshot.rate.bytesPerSecond
		}
	}
	if ahead < concurrentSnapshotsMax {
		return true
	}
	isOwnLinkFull := len(c.members.Voters) >= 3 && c.quorumRoundTrip() >= slowLink
	return ahead < slowSnapshotsMax && bytesPerSecond < slowSnapshotBytesPerSecond && !isOwnLinkFull
}

// SnapshotProgress reports that further bytes of a snapshot were sent. It has no output.
func (c *Core) SnapshotProgress(to uint64, bytes int) {
	if p := c.peer(to); p != nil {
		p.snapshot.rate.windowBytes += bytes
		p.snapshot.sentBytes += int64(bytes)
	}
}

// SetSnapshotSpace records how much disk space a member has for a snapshot. It has no output.
func (c *Core) SetSnapshotSpace(node uint64, bytes int64) {
	if p := c.peer(node); p != nil {
		p.snapshotBackoff.spaceBytes = bytes
	}
}

// EndSnapshotPause allows the next attempt for a member at the next heartbeat. It has no output.
func (c *Core) EndSnapshotPause(node uint64) {
	if p := c.peer(node); p != nil {
		p.snapshotBackoff.until = 0
	}
}

// transferRate measures a transfer in consecutive windows.
type transferRate struct {
	bytesPerSecond float64 // in the last complete window
	windowStart    time.Duration
	windowBytes    int
}

// newTransferRate returns a rate that does not count as slow before it is measured.
func newTransferRate(now time.Duration) transferRate {
	return transferRate{bytesPerSecond: slowSnapshotBytesPerSecond, windowStart: now}
}

func (r *transferRate) update(now, window time.Duration) {
	if elapsed := now - r.windowStart; elapsed >= window {
		*r = transferRate{bytesPerSecond: float64(r.windowBytes) / elapsed.Seconds(), windowStart: now}
	}
}

// snapshotBackoff doubles the pause after each transfer that fails. The usual cause is a full disk,
// so the pause also ends when the member has an eighth more space than at any of those attempts.
type snapshotBackoff struct {
	pause, until    time.Duration
	spaceBytes      int64 // as last reported; 0 if it is not known
	triedSpaceBytes int64
}

func (b *snapshotBackoff) isOver(now time.Duration) bool {
	return now >= b.until || b.spaceBytes > b.triedSpaceBytes+b.triedSpaceBytes/8
}

func (b *snapshotBackoff) onStart() {
	b.until, b.triedSpaceBytes = 0, max(b.triedSpaceBytes, b.spaceBytes)
}

func (b *snapshotBackoff) onFailure(now, firstPause time.Duration, sentBytes int64) {
	b.pause = min(max(2*b.pause, firstPause), snapshotPauseMax)
	b.until = now + min(b.pause, time.Duration(sentBytes/wastedBytesPerSecond)*time.Second)
}
