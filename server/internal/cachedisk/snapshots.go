package cachedisk

import (
	"cmp"
	"errors"
	"maps"
	"sync"
	"time"
)

// Snapshots wait for a compaction at most snapshotDelayMax in each snapshotDelayPeriod, since it
// may need the vote of their receiver. They wait as long for the receiver's first status.
const (
	snapshotDelayMax    = 5 * time.Second
	snapshotDelayPeriod = 30 * time.Second
)

// A member may lack the space for a snapshot only briefly. So history is compacted for it, or it is
// repaired, only after shortageTimeMin. The leader's attempts are less than shortageGapMax apart.
const (
	shortageTimeMin = 30 * time.Second
	shortageGapMax  = 15 * time.Second
)

var (
	errCompactingFirst = errors.New("history is compacted first, since the member's disk has no space for it")
	errShortage        = errors.New("the member's disk has no space for it; history is compacted if that lasts")
	errSpaceUnknown    = errors.New("the member has yet to report its free disk space")
)

// snapshotDelays says for how long a snapshot waits that does not fit.
type snapshotDelays struct {
	mu           sync.Mutex
	delayedAt    time.Time
	hasCompacted bool
	shortages    map[uint64]shortage // by node
}

type shortage struct{ beganAt, seenAt time.Time }

// admit returns an error if a snapshot has to wait, and whether history is compacted for it now.
func (d *snapshotDelays) admit(p plan, node uint64, hasAnswered bool, now time.Time) (compacts bool, err error) {
	if !p.compactionHelps || p.snapshotFitsReceiver && hasAnswered {
		return false, nil
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if p.snapshotFitsSender && !p.snapshotFitsReceiver && d.observeShortage(node, now) < shortageTimeMin {
		return false, errShortage
	}
	if now.Sub(d.delayedAt) > snapshotDelayPeriod {
		d.delayedAt, d.hasCompacted = now, false
	}
	switch isOverdue := now.Sub(d.delayedAt) > snapshotDelayMax; {
	case isOverdue && (p.snapshotFitsReceiver || d.hasCompacted):
		return false, nil
	case !hasAnswered && !isOverdue:
		return false, errSpaceUnknown
	case d.hasCompacted:
		return false, errCompactingFirst
	}
	d.delayedAt, d.hasCompacted = now, true
	return true, errCompactingFirst
}

// observeShortage returns for how long a member has lacked the space.
func (d *snapshotDelays) observeShortage(node uint64, now time.Time) time.Duration {
	if d.shortages == nil {
		d.shortages = map[uint64]shortage{}
	}
	maps.DeleteFunc(d.shortages, func(_ uint64, s shortage) bool { return now.Sub(s.seenAt) > shortageGapMax })
	d.shortages[node] = shortage{cmp.Or(d.shortages[node].beganAt, now), now}
	return now.Sub(d.shortages[node].beganAt)
}
