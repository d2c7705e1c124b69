package readindex

import (
	"math/bits"
	"testing"
)

// The rules of confirmation.
const (
	ruleQuorum       = "a quorum must answer"
	ruleFreshAnswers = "only answers given after the read began count"
	ruleTermFirst    = "a term is recorded before a vote in it leaves"
	ruleTermKnown    = "a member that has just started does not answer"
	ruleFirstEntry   = "the leader answers only after applying its term's first entry"
	ruleStableVoters = "the leader does not answer during a membership change"
	ruleAnnounced    = "the index covers the commits that the leader has announced"
	ruleApplying     = "the index covers what the leader is applying"
)

// voterSets are the memberships that the group goes through, one bit per node. Node 0 is the
// leader. The first and the last one have quorums that do not overlap.
var voterSets = [...]uint8{0b00111, 0b01111, 0b11111}

func isQuorum(nodes uint8, set int8) bool {
	return bits.OnesCount8(nodes&voterSets[set]) > bits.OnesCount8(voterSets[set])/2
}

// Writes of the model, by their index.
const (
	inheritedWrite = 1 // acknowledged in an earlier term; committing the term's first entry covers it
	ownWrite       = 2
	laterWrite     = 3 // acknowledged by a later leader
)

// confirmState has one read. The identity of the reader does not matter: its own term is one of the
// answers, or none if it is a learner. Neither does it matter when an answer arrives, only when it
// was given.
type confirmState struct {
	voted   uint8 // nodes that have voted in a later term
	unaware uint8 // those of them whose Tracker does not know that term

	commit, announced, applying int8 // at the leader
	visible                     int8 // the last write that a client has seen
	appended, applied, known    int8 // the membership in the leader's log, in its Raft, and in its Tracker

	reading     bool
	needed      int8  // visible, when the read began
	confirmed   uint8 // nodes that answered with no higher term than the leader's
	hasIndex    bool
	index, view int8 // the leader's answer: its index and its membership
}

func confirmModel(without string) model[confirmState] {
	return model[confirmState]{
		start: confirmState{visible: inheritedWrite},
		next: func(s confirmState, step func(string, confirmState)) {
			s.raftSteps(without, step)
			s.readSteps(without, step)
		},
		stale: func(s confirmState) bool {
			return s.reading && s.hasIndex && (without == ruleQuorum || isQuorum(s.confirmed, s.view)) && s.index < s.needed
		},
	}
}

func (s confirmState) raftSteps(without string, step func(string, confirmState)) {
	do := func(action string, possible bool, change func(*confirmState)) {
		if next := s; possible {
			change(&next)
			step(action, next)
		}
	}
	// Acknowledgements may be delayed, so the leader can commit even after the others have voted.
	do("commit", s.commit < ownWrite, func(s *confirmState) { s.commit++ })
	do("a follower applies", true, func(s *confirmState) { s.announced, s.visible = s.commit, max(s.visible, s.commit) })
	do("the leader applies", true, func(s *confirmState) { s.applying, s.visible = s.commit, max(s.visible, s.commit) })
	do("replicate a membership change", s.commit > 0 && s.applied == s.appended && s.appended < 2 && isQuorum(^s.voted, s.applied),
		func(s *confirmState) { s.appended++ })
	do("apply the change", true, func(s *confirmState) { s.applied = s.appended })
	do("SetMembers", s.applied == s.appended, func(s *confirmState) { s.known = s.applied })
	// A candidate that can win has the last change in its log, and has applied all earlier ones.
	do("a later leader writes", isQuorum(s.voted, s.appended) || isQuorum(s.voted, max(0, s.appended-1)),
		func(s *confirmState) { s.visible = laterWrite })
	for node := uint8(1); node < 1<<5; node <<= 1 {
		// A vote after the read has begun could only prevent an answer.
		do("vote", s.voted&node == 0 && !s.reading, func(s *confirmState) {
			if s.voted |= node; without == ruleTermFirst {
				s.unaware |= node
			}
		})
		do("restart", s.voted&node != 0 && without == ruleTermKnown, func(s *confirmState) { s.unaware |= node })
	}
}

func (s confirmState) readSteps(without string, step func(string, confirmState)) {
	if next := s; !s.reading {
		next.reading, next.needed = true, s.visible
		step("the read begins", next)
		if without != ruleFreshAnswers {
			return
		}
	}
	inOldTerm := ^s.voted | s.unaware
	for node := uint8(1); node < 1<<5; node <<= 1 {
		if next := s; inOldTerm&node != 0 {
			next.confirmed |= node
			step("a node answers", next)
		}
	}
	started := s.applying >= inheritedWrite || without == ruleFirstEntry
	stable := s.known == s.appended || without == ruleStableVoters
	if next := s; inOldTerm&1 != 0 && started && stable && !s.hasIndex {
		next.hasIndex, next.view, next.index = true, s.known, min(s.applying, inheritedWrite)
		if without != ruleAnnounced {
			next.index = max(next.index, s.announced)
		}
		if without != ruleApplying {
			next.index = max(next.index, s.applying)
		}
		step("the leader answers", next)
	}
}

// TestConfirmationModel checks confirmation in a group that grows from three voters to five, and
// that each of its rules is necessary.
func TestConfirmationModel(t *testing.T) {
	confirmModel("").mustBeSafe(t, "all rules")
	for _, rule := range []string{
		ruleQuorum, ruleFreshAnswers, ruleTermFirst, ruleTermKnown, ruleFirstEntry, ruleStableVoters, ruleAnnounced, ruleApplying,
	} {
		confirmModel(rule).mustFail(t, rule)
	}
}
