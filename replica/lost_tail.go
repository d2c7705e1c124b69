package replica

import (
	"slices"
	"sync"
	"sync/atomic"

	"github.com/lni/dragonboat/v4/raftpb"
)

// Flags in the HintHigh field of vote requests and responses, which Raft does not use.
const (
	voteChecksLostTerm = 1 << iota // request: the candidate applies the rules of lostEntriesGuard
	voteRecovering                 // response: the voter is recovering
	voteResumes                    // response: it agrees to resume without entries that no voter has
)

// lostEntriesGuard keeps Raft safe when members lose entries that they have acknowledged, which a
// crash of the machine does to a member that defers its syncs. In plain Raft such a member could
// elect a leader that lacks committed entries.
//
// Terms and votes are always synced, so the member knows the last term in which it may have
// acknowledged something: its lost term. There are two rules:
//
//   - It restarts in the next term (raftlog does that), so that no leader relies on its old
//     acknowledgements.
//   - Its vote, also for itself, counts only for a log that ends after the lost term. Such a log
//     comes from a later leader, which has everything that was committed up to then.
//
// The member has recovered when its own log ends after the lost term. If a majority is recovering,
// no election can succeed. The group may then resume, if the recovering members agree, with a
// leader that has the votes of all voters: no log is more complete than that one.
//
// Candidates enforce the rules, by withholding from Raft the votes that do not count. So they also
// learn who is recovering. lost_tail_model_test.go checks the rules.
type lostEntriesGuard struct {
	selfID             uint64
	lostEntriesTerm    uint64        // 0: this member never lost entries
	lastLogTerm        atomic.Uint64 // of the last entry on disk; maintained only if lostEntriesTerm is set
	mayResumeAfterLoss func() bool
	members            func() Membership

	mu       sync.Mutex
	campaign electionCampaign
}

// electionCampaign is this member's latest attempt to be elected.
type electionCampaign struct {
	responseType      raftpb.MessageType // the type that answers its requests
	term, lastLogTerm uint64

	grantingVoters   []uint64         // voters that have granted their vote, whether it counts or not
	withheldVotes    []raftpb.Message // votes that count only if all voters grant theirs
	recoveringVoters []uint64         // other voters that have said so
}

// coversLostTail reports whether a log that ends in lastLogTerm has everything that a member may
// have lost.
func coversLostTail(logTerm, lostTerm uint64) bool { return lostTerm == 0 || logTerm > lostTerm }

func (t *lostEntriesGuard) recovering() bool {
	return !coversLostTail(t.lastLogTerm.Load(), t.lostEntriesTerm)
}

// onSaved follows the end of the log. It reports whether these updates have ended the recovery.
func (t *lostEntriesGuard) onSaved(updates []raftpb.Update) (recovered bool) {
	if !t.recovering() {
		return false
	}
	for i := range updates {
		term := updates[i].Snapshot.Term
		if entries := updates[i].EntriesToSave; len(entries) > 0 {
			term = entries[len(entries)-1].Term
		}
		t.lastLogTerm.Store(max(term, t.lastLogTerm.Load()))
	}
	return !t.recovering()
}

// beforeSend fills in the spare fields of an outgoing message.
func (t *lostEntriesGuard) beforeSend(m *raftpb.Message) {
	switch m.Type {
	case raftpb.RequestPreVote:
		t.startCampaign(m, raftpb.RequestPreVoteResp)
	case raftpb.RequestVote:
		t.startCampaign(m, raftpb.RequestVoteResp)
	case raftpb.RequestPreVoteResp, raftpb.RequestVoteResp:
		// The lost term is sent even after the recovery: Raft may have decided before it.
		m.Hint = t.lostEntriesTerm
		if t.recovering() {
			m.HintHigh |= voteRecovering
		}
		if t.lostEntriesTerm > 0 && t.mayResumeAfterLoss() {
			m.HintHigh |= voteResumes
		}
	case raftpb.HeartbeatResp, raftpb.NoOP:
		m.Reject = t.recovering()
	}
}

func (t *lostEntriesGuard) startCampaign(request *raftpb.Message, response raftpb.MessageType) {
	request.HintHigh = voteChecksLostTerm
	t.mu.Lock()
	defer t.mu.Unlock()
	if c := &t.campaign; c.responseType != response || c.term != request.Term || c.lastLogTerm != request.LogTerm {
		*c = electionCampaign{responseType: response, term: request.Term, lastLogTerm: request.LogTerm}
	}
}

// onVoteRequest reports whether Raft may see a request. A candidate of an older version would count
// any vote.
func (t *lostEntriesGuard) onVoteRequest(m *raftpb.Message) bool {
	return m.HintHigh&voteChecksLostTerm != 0 || coversLostTail(m.LogTerm, t.lostEntriesTerm)
}

// onVoteResponse returns the messages that Raft gets in place of a response.
func (t *lostEntriesGuard) onVoteResponse(m raftpb.Message) []raftpb.Message {
	t.mu.Lock()
	defer t.mu.Unlock()
	c := &t.campaign
	c.recoveringVoters = slices.DeleteFunc(c.recoveringVoters, func(node uint64) bool { return node == m.From })
	if m.HintHigh&voteRecovering != 0 && t.isVoter(m.From) {
		c.recoveringVoters = append(c.recoveringVoters, m.From)
	}
	lostTerm := max(m.Hint, t.lostEntriesTerm)
	if m.Type != c.responseType || m.Term != c.term || m.Reject {
		if m.Reject || lostTerm == 0 {
			return []raftpb.Message{m}
		}
		return nil // a vote in an earlier campaign, whose log is no longer known
	}
	var counted []raftpb.Message
	switch {
	case coversLostTail(c.lastLogTerm, lostTerm):
		counted = append(counted, m)
	case !coversLostTail(c.lastLogTerm, m.Hint) && m.HintHigh&voteResumes == 0, !coversLostTail(c.lastLogTerm, t.lostEntriesTerm) &&
		!t.mayResumeAfterLoss():
		return nil
	case !slices.Contains(c.grantingVoters, m.From):
		c.withheldVotes = append(c.withheldVotes, m)
	}
	if !slices.Contains(c.grantingVoters, m.From) {
		c.grantingVoters = append(c.grantingVoters, m.From)
	}
	if len(c.withheldVotes) > 0 && t.isUnanimous() {
		counted, c.grantingVoters, c.withheldVotes = append(counted, c.withheldVotes...), nil, nil
	}
	return counted
}

func (t *lostEntriesGuard) isVoter(node uint64) bool {
	return slices.Contains(t.members().Voters, node)
}

// isUnanimous reports whether all members have voted for this one. A learner does not vote, and
// might have applied entries that the voters lack. It requires mu.
func (t *lostEntriesGuard) isUnanimous() bool {
	members := t.members()
	return len(members.Learners) == 0 && !slices.ContainsFunc(members.Voters, func(node uint64) bool {
		return node != t.selfID && !slices.Contains(t.campaign.grantingVoters, node)
	})
}

// majorityIsRecovering reports whether this member's latest campaign found that no quorum is left.
func (t *lostEntriesGuard) majorityIsRecovering() bool {
	t.mu.Lock()
	n := len(t.campaign.recoveringVoters)
	t.mu.Unlock()
	if t.recovering() {
		n++
	}
	if n == 0 {
		return false
	}
	voters := len(t.members().Voters)
	return voters > 1 && voters-n <= voters/2
}
