package core

import (
	"cmp"
	"slices"
	"time"

	"github.com/redoubt-db/redoubt/replica/internal/raftmsg"
)

const (
	stoppedWarningInterval = 10 * time.Second // between two log lines about a group that cannot elect

	// blockedTimeouts is how many election timeouts votes must have been withheld before that is
	// reported. A voter whose vote counts may answer a moment later.
	blockedTimeouts = 3
)

// lostEntriesGuard keeps Raft safe when members lose entries that they have acknowledged, which a
// crash of the machine does to a member that defers its syncs. In plain Raft such a member could
// elect a leader that lacks committed entries.
//
// Terms and votes are always synced, so the member knows the last term in which it may have
// acknowledged something: its lost term. There are three rules:
//
//   - It restarts in the next term (raftlog does that), so that no leader relies on its old
//     acknowledgements.
//   - Its vote, also for itself, counts only for a log that ends after the lost term. Such a log
//     comes from a later leader, which has everything that was committed up to then.
//   - The first entry of a term is always synced (raftlog does that too).
//
// The vote also counts for the process that has led the lost term, while its log ends in that term.
// Whatever the member has lost was a prefix of that log, so plain Raft would have granted the vote.
//
// The member has recovered when its own log ends after the lost term. If a majority is recovering,
// no other election can succeed. The group may resume, if the recovering members agree, with a
// leader that has the votes of all voters: no log is more complete than that one. If a quorum has
// lost entries, that log may still lack acknowledged ones. The candidate knows that from the pre-
// votes, and says so in its requests. So every voter learns it before there is a leader.
//
// Nothing is missing if the process that has led the last term of that log is among the voters. It
// has all entries of its term, and the first entry of a later term would be on a quorum's disks. A
// leader that has restarted counts only after a clean stop with everything saved: its followers
// may have acknowledged entries before it had saved them.
//
// A log in memory loses all entries, also the first of a term. So a quorum of later lost terms may
// hide a later leader. Such a member helps to elect no leader that may lack entries, since that
// would use revisions again: package members resumes the group under a new ID instead. Neither does
// it vote for a log that ends before the last change of users or settings that it has saved.
//
// Candidates enforce the rules, by withholding from Raft the votes that do not count. So they also
// learn who is recovering. lost_tail_model_test.go checks the rules.
type lostEntriesGuard struct {
	selfID             uint64
	lostEntriesTerm    uint64 // 0: this member never lost entries
	ledTerm            uint64 // the last term in which this member has sent entries as the leader, if it has them all
	savedIndex         uint64 // Config.SavedIndex
	recovering         bool
	mayResumeAfterLoss func() bool
	members            *raftmsg.Membership
	blockedWindow      time.Duration // see blockedTimeouts

	campaign     electionCampaign
	lossyTerm    uint64 // the last term for which this member has campaigned without all acknowledged entries
	reportedTerm uint64 // see reportLoss
	// The first and the last time at which a quorum would have elected this member, had all votes
	// counted. Both are 0 while there is a leader.
	blockedSince, blockedAt time.Duration
	warnAt                  time.Duration // the earliest time of the next warning
	lastLeaderSeenAt        time.Duration // when a voter that may win by its ledTerm first answered; likewise
}

// electionCampaign is this member's latest attempt to be elected.
type electionCampaign struct {
	responseType      raftmsg.Type // the type that answers its requests
	term, lastLogTerm uint64

	willingVoters    []uint64          // other voters that have granted their vote
	grantingVoters   []uint64          // those of them whose vote counts, or would if the group resumed
	withheldVotes    []raftmsg.Message // votes that count only if all voters grant theirs
	lossyVoters      []uint64          // those of grantingVoters that may have lost entries which this log lacks
	recoveringVoters []uint64          // other voters that have said so
	laterLostTerms   int               // how many of grantingVoters have a lost term after lastLogTerm
	hasLastLeader    bool              // one of grantingVoters has lastLogTerm as its ledTerm
}

func newLostEntriesGuard(cfg *Config, members *raftmsg.Membership, lastLogTerm uint64) lostEntriesGuard {
	return lostEntriesGuard{
		selfID: cfg.NodeID, lostEntriesTerm: cfg.LostTerm, ledTerm: cfg.LedTerm, recovering: !coversLostTail(lastLogTerm, cfg.LostTerm),
		savedIndex: cfg.SavedIndex, mayResumeAfterLoss: cfg.ResumeAfterLoss, members: members,
		blockedWindow: blockedTimeouts * cfg.ElectionTimeout,
	}
}

// coversLostTail reports whether a log that ends in lastLogTerm has everything that a member may
// have lost.
func coversLostTail(logTerm, lostTerm uint64) bool { return lostTerm == 0 || logTerm > lostTerm }

// covers reports whether this candidate has everything that a member may have lost.
func (g *lostEntriesGuard) covers(lostTerm uint64) bool {
	logTerm := g.campaign.lastLogTerm
	return coversLostTail(logTerm, lostTerm) || lostTerm == logTerm && g.ledTerm == logTerm
}

// onSaved gets the term of the last saved entry, and reports whether that has ended the recovery.
func (g *lostEntriesGuard) onSaved(lastLogTerm uint64) (recovered bool) {
	recovered = g.recovering && coversLostTail(lastLogTerm, g.lostEntriesTerm)
	g.recovering = g.recovering && !recovered
	return recovered
}

// onLeader is called when this member has learned of a leader.
func (g *lostEntriesGuard) onLeader() {
	g.campaign = electionCampaign{}
	g.blockedSince = 0
	g.blockedAt = 0
	g.lastLeaderSeenAt = 0
}

// beforeSend adds this member's state to an outgoing message.
func (g *lostEntriesGuard) beforeSend(m *raftmsg.Message) {
	switch m.Type {
	case raftmsg.PreVote:
		g.startCampaign(m, raftmsg.PreVoteResp)
	case raftmsg.Vote:
		g.startCampaign(m, raftmsg.VoteResp)
		m.AcceptsLoss = m.Term == g.lossyTerm
	case raftmsg.PreVoteResp, raftmsg.VoteResp:
		// The lost term is sent even after the recovery: Raft may have decided before it.
		m.LostTerm = g.lostEntriesTerm
		m.LedTerm = g.ledTerm
		m.Recovering = g.recovering
		m.Resumes = g.lostEntriesTerm > 0 && g.mayResumeAfterLoss()
	case raftmsg.Append:
		g.ledTerm = m.Term
	case raftmsg.HeartbeatResp, raftmsg.StaleTerm:
		m.Recovering = m.Recovering || g.recovering
	}
}

func (g *lostEntriesGuard) startCampaign(request *raftmsg.Message, response raftmsg.Type) {
	request.ChecksLostTerm = true
	if c := &g.campaign; c.responseType != response || c.term != request.Term || c.lastLogTerm != request.LogTerm {
		*c = electionCampaign{responseType: response, term: request.Term, lastLogTerm: request.LogTerm}
	}
}

// onVoteRequest reports whether Raft may see a request. A candidate of an older version would count
// any vote.
func (g *lostEntriesGuard) onVoteRequest(m *raftmsg.Message) bool {
	if g.recovering && g.savedIndex > 0 && (m.AcceptsLoss || m.Index < g.savedIndex) {
		return false
	}
	return m.ChecksLostTerm || coversLostTail(m.LogTerm, g.lostEntriesTerm)
}

// onVoteResponse returns the messages that Raft gets in place of a response.
func (g *lostEntriesGuard) onVoteResponse(now time.Duration, m raftmsg.Message) []raftmsg.Message {
	c := &g.campaign
	c.recoveringVoters = slices.DeleteFunc(c.recoveringVoters, func(node uint64) bool { return node == m.From })
	if m.Recovering && g.members.IsVoter(m.From) && (g.ledTerm != c.lastLogTerm || !g.covers(m.LostTerm)) {
		c.recoveringVoters = append(c.recoveringVoters, m.From)
	}
	lostTerm := max(m.LostTerm, g.lostEntriesTerm)
	if m.LedTerm > 0 && m.LedTerm >= max(lostTerm, c.lastLogTerm) && g.lastLeaderSeenAt == 0 {
		g.lastLeaderSeenAt = now
	}
	if m.Type != c.responseType || m.Term != c.term || m.Reject {
		if m.Reject || lostTerm == 0 {
			return []raftmsg.Message{m}
		}
		return nil // a vote in an earlier campaign, whose log is no longer known
	}
	if !slices.Contains(c.willingVoters, m.From) && g.members.IsVoter(m.From) {
		c.willingVoters = append(c.willingVoters, m.From)
	}
	if !g.covers(lostTerm) && len(c.willingVoters)+1 > len(g.members.Voters)/2 {
		g.blockedSince, g.blockedAt = cmp.Or(g.blockedSince, now), now
	}
	var counted []raftmsg.Message
	switch {
	case g.covers(lostTerm):
		counted = append(counted, m)
	case !g.covers(m.LostTerm) && !m.Resumes, !g.covers(g.lostEntriesTerm) && !g.mayResumeAfterLoss():
		return nil
	case !slices.Contains(c.grantingVoters, m.From):
		c.withheldVotes = append(c.withheldVotes, m)
	}
	if !slices.Contains(c.grantingVoters, m.From) {
		c.grantingVoters = append(c.grantingVoters, m.From)
		c.hasLastLeader = c.hasLastLeader || m.LedTerm == c.lastLogTerm
		if !coversLostTail(c.lastLogTerm, m.LostTerm) {
			c.lossyVoters = append(c.lossyVoters, m.From)
		}
		if m.LostTerm > c.lastLogTerm {
			c.laterLostTerms++
		}
	}
	if len(c.withheldVotes) > 0 && g.isUnanimous() {
		if g.hasLossyQuorum() && (!c.hasLastLeader && g.ledTerm != c.lastLogTerm || g.mayHideLaterTerm()) {
			g.lossyTerm = c.term
		}
		c.lossyVoters, c.laterLostTerms = nil, 0
		counted = append(counted, c.withheldVotes...)
		c.grantingVoters = nil
		c.withheldVotes = nil
	}
	return counted
}

// hasLossyQuorum reports whether all voters that had an acknowledged entry may have lost it.
func (g *lostEntriesGuard) hasLossyQuorum() bool {
	lossy := len(g.campaign.lossyVoters)
	if !coversLostTail(g.campaign.lastLogTerm, g.lostEntriesTerm) {
		lossy++
	}
	return lossy > len(g.members.Voters)/2
}

// mayHideLaterTerm reports whether a quorum may have lost the first entry of a later term.
func (g *lostEntriesGuard) mayHideLaterTerm() bool {
	later := g.campaign.laterLostTerms
	if g.lostEntriesTerm > g.campaign.lastLogTerm {
		later++
	}
	return later > len(g.members.Voters)/2
}

// isUnanimous reports whether all members have voted for this one. A learner does not vote, and
// might have applied entries that the voters lack.
func (g *lostEntriesGuard) isUnanimous() bool {
	return len(g.members.Learners) == 0 && !slices.ContainsFunc(g.members.Voters, func(node uint64) bool {
		return node != g.selfID && !slices.Contains(g.campaign.grantingVoters, node)
	})
}

// preventsElection reports whether this member's campaigns have found that the rules leave no
// quorum: a majority is recovering, or the voters that answer are a quorum only with those that
// are.
func (g *lostEntriesGuard) preventsElection(now time.Duration) bool {
	if g.lastLeaderSeenAt != 0 && now-g.lastLeaderSeenAt < g.blockedWindow {
		return false
	}
	voters, recovering := len(g.members.Voters), len(g.campaign.recoveringVoters)
	if g.recovering {
		recovering++
	}
	return recovering > 0 && voters > 1 && voters-recovering <= voters/2 ||
		g.blockedAt-g.blockedSince >= g.blockedWindow && now-g.blockedAt < g.blockedWindow
}

// Recovery reports whether this member may still lack entries that it has lost, and whether such
// losses keep the group from electing a leader.
func (c *Core) Recovery(now time.Duration) (recovering, groupCannotElect bool) {
	return c.guard.recovering, c.leader.ID == 0 && c.guard.preventsElection(now)
}

// FinalLedTerm returns the last term that this member has led, or 0 if entries that it has sent may
// be unsaved. It is called after the last call of Saved.
func (c *Core) FinalLedTerm() uint64 {
	if len(c.saves.list) > 0 {
		return 0
	}
	return c.guard.ledTerm
}

// reportLoss is called before this member helps to elect a leader that may lack acknowledged
// entries. It does nothing for a term that it has reported.
func (c *Core) reportLoss(term uint64) {
	if term > c.guard.reportedTerm && c.cfg.OnLoss != nil {
		c.guard.reportedTerm = term
		c.cfg.OnLoss(term)
	}
}

func (c *Core) warnIfStopped() {
	if _, stopped := c.Recovery(c.now); !stopped || c.now < c.guard.warnAt {
		return
	}
	c.guard.warnAt = c.now + stoppedWarningInterval
	c.cfg.Logger.Error("The group has stopped: voters have lost entries in a crash or a restart, and too few others are running. " +
		"The alarm POWERLOSS says what to do")
}
