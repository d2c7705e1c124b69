package core

import (
	"slices"
	"time"

	"github.com/redoubt-db/redoubt/replica/internal/raftmsg"
)

// A leader is judged by comparison with its followers. A fixed limit would depose one leader after
// the other when all disks are slow, or when a request takes long on every member.
//
//	its save takes 1 s longer than those of a quorum        it transfers the leadership
//	its machine takes 5 s longer than that of a voter       likewise
//	its syncs take 100 ms, and 4 times those of a voter     likewise
//	its save takes 5 s                                      it falls silent, as any member does
//	a quorum gets its heartbeats, but loses its entries     it falls silent for an election
const (
	hungAfter = 5 * time.Second
	// slowFactor is how many times the followers' time is added to the leader's limit.
	slowFactor = 3

	// In election timeouts.
	lostEntriesTimeouts = 6 // in which a follower must acknowledge an entry again after a loss
	resignedTimeouts    = 4 // in which the others elect a leader
)

// A leader applies only what it has saved, so its own clients wait for its disk.
const (
	slowDisk       = 100 * time.Millisecond // less is not worth an interruption
	slowDiskFactor = 4
	slowDiskChecks = 3                // in a row, a second apart
	slowDiskPause  = 30 * time.Second // nothing is gained if the disks are slow one after the other
	slowDiskLagMax = 10_000           // entries that the successor may have yet to apply
)

// hasSlowerDisk reports whether the difference is worth a change of the leader from a to b.
func hasSlowerDisk(a, b raftmsg.Report) bool {
	return a.SyncTime() >= slowDisk && b.SyncTime() > 0 && b.SyncTime()*slowDiskFactor <= a.SyncTime()
}

// slowDiskWatch compares a leader's sync time with those of the voters.
type slowDiskWatch struct {
	checkAt    time.Duration
	slowChecks int
}

// check returns the voter that should take over now, or 0.
func (w *slowDiskWatch) check(now time.Duration, own raftmsg.Report, appliedIndex uint64, voters []*peer) uint64 {
	var faster []candidate
	for _, p := range voters {
		if hasSlowerDisk(own, p.report) && p.report.IsServing() && p.appliedIndex+slowDiskLagMax >= appliedIndex {
			faster = append(faster, candidate{Report: p.report, id: p.id, matchIndex: p.matchIndex})
		}
	}
	w.checkAt = now + time.Second
	if w.slowChecks++; len(faster) == 0 {
		w.slowChecks = 0
	}
	if w.slowChecks < slowDiskChecks {
		return 0
	}
	*w = slowDiskWatch{checkAt: now + slowDiskPause}
	return bestSuccessor(faster).id
}

// taskTimes describes a task of the log or the machine.
type taskTimes struct {
	index         uint64 // a member that has done this entry has done the same work; 0 if there is no such entry
	queuedAt      time.Duration
	startedAt     time.Duration
	followersTook time.Duration // 0 until the leader has seen that
}

// observe gets the last entry that the followers have done.
func (t *taskTimes) observe(now time.Duration, followersIndex uint64) {
	if t.followersTook == 0 && t.index != 0 && followersIndex >= t.index {
		t.followersTook = now - t.queuedAt
	}
}

// isOvertaken reports whether the followers were much faster.
func (t *taskTimes) isOvertaken(now, deadline time.Duration) bool {
	return t.followersTook != 0 && now > deadline+slowFactor*t.followersTook
}

// Stall says for how long a member's work has made no progress. Times below hungAfter are 0.
type Stall struct {
	Log   time.Duration // a save of the Raft log
	Store time.Duration // the machine, unless it is installing a snapshot
}

// Stall reports work that hangs.
func (c *Core) Stall(now time.Duration) (s Stall) {
	if q := &c.saves; q.isSaving && now > q.stalledAt+max(0, hungAfter-c.cfg.ElectionTimeout) {
		s.Log = now - q.list[0].times.startedAt
	}
	if q := &c.applies; q.times.index != 0 && now > q.times.startedAt+hungAfter && (q.taken > 0 || c.HasApply()) {
		s.Store = now - q.times.startedAt
	}
	return s
}

// isDiskStalled reports whether a save has taken longer than an election timeout. Such a member
// does not become the leader, and no member defers syncs.
func (c *Core) isDiskStalled() bool { return c.saves.isSaving && c.now > c.saves.stalledAt }

// isSilent reports whether this member neither sends nor answers heartbeats, so that the others
// treat it as missing. A leader then steps down for lack of a quorum.
func (c *Core) isSilent() bool { return c.Stall(c.now).Log > 0 || c.now < c.election.resignedUntil }

// resignIfImpaired is called at each tick of a leader.
func (c *Core) resignIfImpaired() {
	var applied uint64
	starved := 0
	for _, p := range c.healthyVoters() {
		applied = max(applied, p.appliedIndex)
		if p.droppedAt != 0 && c.now-p.droppedAt > lostEntriesTimeouts*c.cfg.ElectionTimeout && !p.snapshot.active {
			starved++
		}
	}
	saves, applies := &c.saves, &c.applies.times
	applies.observe(c.now, applied)
	for _, s := range saves.list {
		s.times.observe(c.now, c.state.Commit)
	}
	resign := func(r transferRequest) {
		c.warnOfResignation(r.reason)
		c.requestTransfer(r)
	}
	switch {
	case saves.isSaving && saves.list[0].times.isOvertaken(c.now, saves.stalledAt+c.cfg.ElectionTimeout):
		resign(transferRequest{AnyVoter, impaired, "the disk of its Raft log is slow or hangs"})
	case applies.isOvertaken(c.now, applies.startedAt+max(hungAfter, 2*c.cfg.ElectionTimeout)):
		resign(transferRequest{AnyVoter, impaired, "its store is slow or hangs"})
	case starved > len(c.members.Voters)/2:
		c.warnOfResignation("its heartbeats reach the others, but its entries do not")
		c.election.resignedUntil = c.now + resignedTimeouts*c.cfg.ElectionTimeout
	case c.now >= c.slowDisk.checkAt:
		if to := c.slowDisk.check(c.now, c.cfg.Report(), c.appliedIndex, c.healthyVoters()); to != 0 {
			resign(transferRequest{to, planned, "its disk is slow, compared with another voter's"})
		}
	}
}

func (c *Core) warnOfResignation(reason string) {
	if e := &c.election; e.warnedTerm != c.state.Term {
		e.warnedTerm = c.state.Term
		c.cfg.Logger.Warn("This node gives up the leadership", "reason", reason)
	}
}

// Dropped reports that entries or proposals for a member may have been lost.
func (c *Core) Dropped(now time.Duration, to uint64) {
	c.now = now
	if p := c.peer(to); p != nil && c.isLeader() {
		if p.droppedAt == 0 && p.matchIndex < c.lastIndex && slices.Contains(c.healthyVoters(), p) {
			p.droppedAt = now
		}
		c.node.ReportUnreachable(to)
	} else if to == c.leader.ID {
		for i := range c.proposals { // so that they are repeated soon
			c.proposals[i].deadline = min(c.proposals[i].deadline, now+c.cfg.HeartbeatInterval)
		}
	}
	c.process()
}
