package core

import (
	"time"

	"github.com/redoubt-db/redoubt/replica/internal/raftmsg"
)

const (
	// the longest delay of a commit notice; entries that are further apart are not waited for
	commitDelayMax       = 3 * time.Millisecond
	activeFollowerWindow = 100 * time.Millisecond // how long a follower is notified of commits at once after it sent a request
)

// commitNotice lets a follower learn of a commit together with the next entries, while entries
// follow each other closely.
//
// A leader reports each commit in a separate message. With 50 clients the next entries, which
// report the same commit, come a millisecond later. Without that message the followers also apply a
// batch later, while the next one is being written to their disks, and not when leader and clients
// are busiest.
//
//	entries 7 ->  <- 7 is here     commit 7 ->     entries 8 ->               at once
//	entries 7 ->  <- 7 is here                     entries 8, commit 7 ->     delayed
//
// A follower that has recently forwarded a write or a read of its own clients is notified at once.
type commitNotice struct {
	activeUntil        time.Duration
	entriesSentAt      time.Duration
	entriesAreFrequent bool            // the last ones closely followed those before
	delayed            raftmsg.Message // an Append without entries
	sendAt             time.Duration   // 0 if no message is delayed
}

func (n *commitNotice) deadline() time.Duration {
	if n.sendAt == 0 {
		return Never
	}
	return n.sendAt
}

// delayNotice gets a message that is about to be sent. If it may wait, delayNotice keeps it and
// returns true.
func (c *Core) delayNotice(m *raftmsg.Message) bool {
	if m.Type != raftmsg.Append {
		return false
	}
	p := c.peer(m.To)
	if p == nil {
		return false
	}
	n := &p.notice
	isRecent := c.now-n.entriesSentAt < commitDelayMax
	if len(m.Entries) > 0 {
		n.entriesAreFrequent, n.entriesSentAt = isRecent, c.now
	}
	if len(m.Entries) > 0 || !n.entriesAreFrequent || !isRecent || c.now < n.activeUntil {
		n.sendAt = 0 // this message reports the commit
		return false
	}
	n.delayed = *m
	if n.sendAt == 0 {
		n.sendAt = c.now + commitDelayMax
	}
	return true
}

func (c *Core) sendDelayedNotice(p *peer) {
	if p.notice.sendAt != 0 {
		p.notice.sendAt = 0
		c.emit(p.notice.delayed)
	}
}

// markActive records that a member has sent this one a request.
func (c *Core) markActive(node uint64) {
	if p := c.peer(node); p != nil {
		p.notice.activeUntil = c.now + activeFollowerWindow
		c.sendDelayedNotice(p)
	}
}
