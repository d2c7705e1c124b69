package replica

import (
	"sync"
	"time"

	"github.com/lni/dragonboat/v4/raftpb"
)

const (
	// the longest delay of a commit notification; entries that are further apart are not waited for
	commitDelayMax       = 3 * time.Millisecond
	activeFollowerWindow = 100 * time.Millisecond // how long a follower is notified of commits at once after it sent a request
	peersMax             = 16                     // further members are always notified at once
)

// commitNoticeDelayer lets followers learn of a commit together with the next entries, while
// entries follow each other closely.
//
// A leader reports each commit in a separate message, which the followers acknowledge although it
// has no entries. With 50 clients the next entries, which report the same commit, come a
// millisecond later. So four of the eight messages per batch are redundant. Without them the
// followers also apply a batch later, while the next one is being written to their disks, and not
// when leader and clients are busiest.
//
//	entries 7 ->  <- 7 is here     commit 7 ->  <- 7 is here     entries 8 ->     at once
//	entries 7 ->  <- 7 is here                                   entries 8, commit 7 ->
//
// A follower that has recently forwarded a write or a read of its own clients is notified at once.
// The next heartbeat makes up for a lost message, as for any other.
type commitNoticeDelayer struct {
	now        func() time.Time
	send       func(raftpb.Message)
	startTimer func(after time.Duration) // schedules one call of sendOverdue
	stopTimer  func()                    // cancels that call

	mu                 sync.Mutex
	followers          []followerState
	entriesSentAt      time.Time // when entries were last sent
	entriesAreFrequent bool      // those entries closely followed the previous ones
	timerArmed         bool      // overdue will be called
}

// followerState is the leader's knowledge of one follower.
type followerState struct {
	nodeID              uint64
	lastRequestAt       time.Time
	delayedCommitNotice raftpb.Message // a message that reports only a commit
	delayedSince        time.Time      // zero if no message is delayed
}

func newCommitDelayer(send func(raftpb.Message)) *commitNoticeDelayer {
	c := &commitNoticeDelayer{now: time.Now, send: send}
	timer := time.AfterFunc(time.Hour, c.sendOverdue)
	timer.Stop()
	c.startTimer, c.stopTimer = func(after time.Duration) { timer.Reset(after) }, func() { timer.Stop() }
	return c
}

// delay gets a message that is about to be sent. If the message may wait, delay keeps it and
// returns true.
func (c *commitNoticeDelayer) delay(m *raftpb.Message) bool {
	if m.Type != raftpb.Replicate {
		return false
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	now, f := c.now(), c.followerState(m.To)
	if len(m.Entries) > 0 {
		c.entriesAreFrequent = now.Sub(c.entriesSentAt) < commitDelayMax
		c.entriesSentAt = now
		if f != nil {
			f.delayedSince = time.Time{}
		}
		return false
	}
	if f == nil || !c.entriesAreFrequent || now.Sub(f.lastRequestAt) < activeFollowerWindow || now.Sub(c.entriesSentAt) > commitDelayMax {
		return false
	}
	f.delayedCommitNotice, f.delayedSince = *m, now
	if !c.timerArmed {
		c.timerArmed = true
		c.startTimer(commitDelayMax)
	}
	return true
}

// markActive records that a node has sent this one a request.
func (c *commitNoticeDelayer) markActive(node uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if f := c.followerState(node); f != nil {
		f.lastRequestAt = c.now()
	}
}

// followerState returns the state of a follower, or nil if there are too many. The caller holds mu.
func (c *commitNoticeDelayer) followerState(nodeID uint64) *followerState {
	for i := range c.followers {
		if c.followers[i].nodeID == nodeID {
			return &c.followers[i]
		}
	}
	if len(c.followers) == peersMax {
		return nil
	}
	c.followers = append(c.followers, followerState{nodeID: nodeID})
	return &c.followers[len(c.followers)-1]
}

// sendOverdue sends the delayed messages that no entries have superseded in time.
func (c *commitNoticeDelayer) sendOverdue() {
	var due []raftpb.Message
	c.mu.Lock()
	now, next := c.now(), time.Duration(0)
	for i := range c.followers {
		f := &c.followers[i]
		if f.delayedSince.IsZero() {
			continue
		}
		if left := commitDelayMax - now.Sub(f.delayedSince); left > 0 {
			next = max(next, left)
			continue
		}
		due = append(due, f.delayedCommitNotice)
		f.delayedSince = time.Time{}
	}
	if c.timerArmed = next > 0; c.timerArmed {
		c.startTimer(next)
	}
	c.mu.Unlock()
	for _, m := range due {
		c.send(m)
	}
}
