package core

import (
	"slices"
	"testing"

	"github.com/redoubt-db/redoubt/replica/internal/raftmsg"
)

// TestWhichVotesCount lets member 1 campaign with a log that ends in term 5.
func TestWhichVotesCount(t *testing.T) {
	type voter struct {
		lostTerm uint64
		resumes  bool
	}
	for _, c := range []struct {
		name     string
		voters   []voter // the candidate, and those that grant their vote
		learners []uint64
		counted  []uint64
	}{
		{"nobody has crashed", []voter{{}, {}}, nil, []uint64{2}},
		{"the voter has lost an earlier term", []voter{{}, {4, false}}, nil, []uint64{2}},
		{"the voter has lost this term", []voter{{}, {5, false}, {}}, nil, []uint64{3}},
		{"the candidate has lost this term", []voter{{5, false}, {}, {}}, nil, nil},
		{"a majority wants to resume", []voter{{5, true}, {5, true}}, nil, nil},
		{"all want to resume", []voter{{5, true}, {5, true}, {5, true}}, nil, []uint64{2, 3}},
		{"those that crashed want to resume", []voter{{}, {5, true}, {5, true}}, nil, []uint64{2, 3}},
		{"one does not want to resume", []voter{{5, true}, {5, true}, {5, false}}, nil, nil},
		{"the candidate does not want to resume", []voter{{5, false}, {5, true}, {5, true}}, nil, nil},
		{"a learner may have more", []voter{{5, true}, {5, true}, {5, true}}, []uint64{4}, nil},
	} {
		var members []*lostEntriesGuard
		for i, v := range c.voters {
			members = append(members, &lostEntriesGuard{selfID: uint64(i + 1), lostEntriesTerm: v.lostTerm,
				mayResumeAfterLoss: func() bool {
					return v.resumes
				},
				members: &raftmsg.Membership{Voters: []uint64{1, 2, 3}, Learners: c.learners}})
		}
		request := raftmsg.Message{Type: raftmsg.Vote, From: 1, Term: 7, LogTerm: 5}
		members[0].beforeSend(&request)
		var counted []uint64
		for _, member := range members[1:] {
			if !member.onVoteRequest(&request) {
				t.Errorf("%s: the request is dropped", c.name)
			}
			vote := raftmsg.Message{Type: raftmsg.VoteResp, From: member.selfID, Term: 7}
			member.beforeSend(&vote)
			for _, m := range members[0].onVoteResponse(1, vote) {
				counted = append(counted, m.From)
			}
		}
		if !slices.Equal(counted, c.counted) {
			t.Errorf("%s: the votes of %v count, want %v", c.name, counted, c.counted)
		}
	}
}

// TestCandidateAnnouncesALoss lets member 1 win the pre-votes with a log that ends in term 5.
func TestCandidateAnnouncesALoss(t *testing.T) {
	for lostTerms, want := range map[[3]uint64]bool{
		{0, 0, 0}: false, {5, 0, 0}: false, {0, 5, 0}: false, {4, 5, 4}: false, {5, 5, 0}: true, {0, 5, 6}: true, {5, 5, 5}: true,
	} {
		g := &lostEntriesGuard{selfID: 1, lostEntriesTerm: lostTerms[0], mayResumeAfterLoss: func() bool { return true },
			members: &raftmsg.Membership{Voters: []uint64{1, 2, 3}}}
		g.beforeSend(&raftmsg.Message{Type: raftmsg.PreVote, Term: 7, LogTerm: 5})
		for i, lostTerm := range lostTerms[1:] {
			g.onVoteResponse(1, raftmsg.Message{Type: raftmsg.PreVoteResp, From: uint64(i + 2), Term: 7, LostTerm: lostTerm, Resumes: true})
		}
		request := raftmsg.Message{Type: raftmsg.Vote, Term: 7, LogTerm: 5}
		if g.beforeSend(&request); request.AcceptsLoss != want {
			t.Errorf("with the lost terms %v, the request announces a loss: %t", lostTerms, request.AcceptsLoss)
		}
	}
}

// TestSurvivingLeaderAnnouncesNoLoss: the two other voters have lost power, and member 1 wins the
// pre-votes with a log that ends in term 5.
func TestSurvivingLeaderAnnouncesNoLoss(t *testing.T) {
	for survivor := range 3 {
		for ledTerm, want := range map[uint64]bool{4: true, 5: false} {
			var members []*lostEntriesGuard
			for i := range 3 {
				members = append(members, &lostEntriesGuard{selfID: uint64(i + 1), lostEntriesTerm: 5,
					mayResumeAfterLoss: func() bool { return true }, members: &raftmsg.Membership{Voters: []uint64{1, 2, 3}}})
			}
			members[survivor].lostEntriesTerm = 0
			members[survivor].beforeSend(&raftmsg.Message{Type: raftmsg.Append, Term: ledTerm})
			members[0].beforeSend(&raftmsg.Message{Type: raftmsg.PreVote, Term: 7, LogTerm: 5})
			for _, voter := range members[1:] {
				vote := raftmsg.Message{Type: raftmsg.PreVoteResp, From: voter.selfID, To: 1, Term: 7}
				voter.beforeSend(&vote)
				received, _, err := raftmsg.DecodeBatch(nil, raftmsg.AppendBatch(nil, 1, []raftmsg.Message{vote}))
				if err != nil {
					t.Fatal(err)
				}
				members[0].onVoteResponse(1, received[0])
			}
			request := raftmsg.Message{Type: raftmsg.Vote, Term: 7, LogTerm: 5}
			if members[0].beforeSend(&request); request.AcceptsLoss != want {
				t.Errorf("member %d has led term %d, and the request announces a loss: %t", survivor+1, ledTerm, request.AcceptsLoss)
			}
		}
	}
}

func TestLeaderWithUnsavedEntriesLeavesNoLedTerm(t *testing.T) {
	c := &Core{guard: lostEntriesGuard{ledTerm: 5}}
	saved := c.FinalLedTerm()
	c.saves.list = []*save{{}}
	if unsaved := c.FinalLedTerm(); saved != 5 || unsaved != 0 {
		t.Errorf("FinalLedTerm() = %d with everything saved, and %d during a save", saved, unsaved)
	}
}

func TestOlderCandidateGetsNoUnsafeVote(t *testing.T) {
	voter := lostEntriesGuard{lostEntriesTerm: 5}
	for logTerm, want := range map[uint64]bool{5: false, 6: true} {
		if got := voter.onVoteRequest(&raftmsg.Message{Type: raftmsg.Vote, Term: 7, LogTerm: logTerm}); got != want {
			t.Errorf("a log that ends in term %d: delivered = %v, want %v", logTerm, got, want)
		}
	}
}
