package replica

import (
	"slices"
	"sync"
	"sync/atomic"

	"github.com/lni/dragonboat/v4/raftpb"
)

// Flags in the HintHigh field of vote requests and responses, which Raft does not use.
const (
	voteChecksLostTerm = 1 << iota // request: the candidate applies the rules of lostTail
	voteRecovering                 // response: the voter is recovering
	voteResumes                    // response: it agrees to resume without entries that no voter has
)

// lostTail keeps Raft safe when members lose entries that they have acknowledged, which a crash of
// the machine does to a member that defers its syncs. In plain Raft such a member could elect a
// leader that lacks committed entries.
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
type lostTail struct {
	self     uint64
	lostTerm uint64        // 0: this member never lost entries
	lastTerm atomic.Uint64 // of the last entry on disk; maintained only if lostTerm is set
	resume   func() bool
	members  func() Membership

	mu       sync.Mutex
	campaign campaign
}

// campaign is this member's latest attempt to be elected.
type campaign struct {
	response      raftpb.MessageType // the type that answers its requests
	term, logTerm uint64

	granted    []uint64         // voters that have granted their vote, whether it counts or not
	withheld   []raftpb.Message // votes that count only if all voters grant theirs
	recovering []uint64         // other voters that have said so
}

// coversLostTail reports whether a log that ends in logTerm has everything that a member may have
// lost.
func coversLostTail(logTerm, lostTerm uint64) bool { return lostTerm == 0 || logTerm > lostTerm }

func (t *lostTail) recovering() bool { return !coversLostTail(t.lastTerm.Load(), t.lostTerm) }

// onSaved follows the end of the log. It reports whether these updates have ended the recovery.
func (t *lostTail) onSaved(updates []raftpb.Update) (recovered bool) {
	if !t.recovering() {
		return false
	}
	for i := range updates {
		term := updates[i].Snapshot.Term
		if entries := updates[i].EntriesToSave; len(entries) > 0 {
			term = entries[len(entries)-1].Term
		}
		t.lastTerm.Store(max(term, t.lastTerm.Load()))
	}
	return !t.recovering()
}

// beforeSend fills in the spare fields of an outgoing message.
func (t *lostTail) beforeSend(m *raftpb.Message) {
	switch m.Type {
	case raftpb.RequestPreVote:
		t.startCampaign(m, raftpb.RequestPreVoteResp)
	case raftpb.RequestVote:
		t.startCampaign(m, raftpb.RequestVoteResp)
	case raftpb.RequestPreVoteResp, raftpb.RequestVoteResp:
		// The lost term is sent even after the recovery: Raft may have decided before it.
		m.Hint = t.lostTerm
		if t.recovering() {
			m.HintHigh |= voteRecovering
		}
		if t.lostTerm > 0 && t.resume() {
			m.HintHigh |= voteResumes
		}
	case raftpb.HeartbeatResp, raftpb.NoOP:
		m.Reject = t.recovering()
	}
}

func (t *lostTail) startCampaign(request *raftpb.Message, response raftpb.MessageType) {
	request.HintHigh = voteChecksLostTerm
	t.mu.Lock()
	defer t.mu.Unlock()
	if c := &t.campaign; c.response != response || c.term != request.Term || c.logTerm != request.LogTerm {
		*c = campaign{response: response, term: request.Term, logTerm: request.LogTerm}
	}
}

// onVoteRequest reports whether Raft may see a request. A candidate of an older version would count
// any vote.
func (t *lostTail) onVoteRequest(m *raftpb.Message) bool {
	return m.HintHigh&voteChecksLostTerm != 0 || coversLostTail(m.LogTerm, t.lostTerm)
}

// onVoteResponse returns the messages that Raft gets in place of a response.
func (t *lostTail) onVoteResponse(m raftpb.Message) []raftpb.Message {
	t.mu.Lock()
	defer t.mu.Unlock()
	c := &t.campaign
	c.recovering = slices.DeleteFunc(c.recovering, func(node uint64) bool { return node == m.From })
	if m.HintHigh&voteRecovering != 0 && t.isVoter(m.From) {
		c.recovering = append(c.recovering, m.From)
	}
	lostTerm := max(m.Hint, t.lostTerm)
	if m.Type != c.response || m.Term != c.term || m.Reject {
		if m.Reject || lostTerm == 0 {
			return []raftpb.Message{m}
		}
		return nil // a vote in an earlier campaign, whose log is no longer known
	}
	var counted []raftpb.Message
	switch {
	case coversLostTail(c.logTerm, lostTerm):
		counted = append(counted, m)
	case !coversLostTail(c.logTerm, m.Hint) && m.HintHigh&voteResumes == 0, !coversLostTail(c.logTerm, t.lostTerm) && !t.resume():
		return nil
	case !slices.Contains(c.granted, m.From):
		c.withheld = append(c.withheld, m)
	}
	if !slices.Contains(c.granted, m.From) {
		c.granted = append(c.granted, m.From)
	}
	if len(c.withheld) > 0 && t.isUnanimous() {
		counted, c.granted, c.withheld = append(counted, c.withheld...), nil, nil
	}
	return counted
}

func (t *lostTail) isVoter(node uint64) bool { return slices.Contains(t.members().Voters, node) }

// isUnanimous reports whether all members have voted for this one. A learner does not vote, and
// might have applied entries that the voters lack. It requires mu.
func (t *lostTail) isUnanimous() bool {
	members := t.members()
	return len(members.Learners) == 0 && !slices.ContainsFunc(members.Voters, func(node uint64) bool {
		return node != t.self && !slices.Contains(t.campaign.granted, node)
	})
}

// majorityIsRecovering reports whether this member's latest campaign found that no quorum is left.
func (t *lostTail) majorityIsRecovering() bool {
	t.mu.Lock()
	n := len(t.campaign.recovering)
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
