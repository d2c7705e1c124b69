package core

import (
	"slices"
	"testing"
	"time"

	"github.com/lni/dragonboat/v4/raftpb"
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
				members: func() Membership { return Membership{Voters: []uint64{1, 2, 3}, Learners: c.learners} }})
		}
		request := raftpb.Message{Type: raftpb.RequestVote, From: 1, Term: 7, LogTerm: 5}
		members[0].beforeSend(&request)
		var counted []uint64
		for _, member := range members[1:] {
			if !member.onVoteRequest(&request) {
				t.Errorf("%s: the request is dropped", c.name)
			}
			vote := raftpb.Message{Type: raftpb.RequestVoteResp, From: member.selfID, Term: 7}
			member.beforeSend(&vote)
			for _, m := range members[0].onVoteResponse(vote) {
				counted = append(counted, m.From)
			}
		}
		if !slices.Equal(counted, c.counted) {
			t.Errorf("%s: the votes of %v count, want %v", c.name, counted, c.counted)
		}
	}
}

func TestOlderCandidateGetsNoUnsafeVote(t *testing.T) {
	voter := lostEntriesGuard{lostEntriesTerm: 5}
	for logTerm, want := range map[uint64]bool{5: false, 6: true} {
		if got := voter.onVoteRequest(&raftpb.Message{Type: raftpb.RequestVote, Term: 7, LogTerm: logTerm}); got != want {
			t.Errorf("a log that ends in term %d: delivered = %v, want %v", logTerm, got, want)
		}
	}
}

func TestSyncsAreDeferredOnlyWhileAllVotersAreHealthy(t *testing.T) {
	now := time.Now()
	newPolicy := func(self uint64) *deferredSyncPolicy {
		p := &deferredSyncPolicy{selfID: self, silenceMax: time.Second, now: func() time.Time { return now }, voters: []uint64{1, 2, 3},
			lastResponseByVoter: map[uint64]time.Time{}}
		p.active.Store(true)
		return p
	}
	leader, follower := newPolicy(1), newPolicy(2)
	respond := func(from uint64, recovering bool) {
		leader.onReceive(&raftpb.Message{Type: raftpb.HeartbeatResp, From: from, Reject: recovering})
	}
	for _, step := range []struct {
		name   string
		happen func()
		want   bool
	}{
		{"one follower answers", func() { respond(2, false) }, false},
		{"both answer", func() { respond(3, false) }, true},
		{"one is recovering", func() { respond(3, true) }, false},
		{"it has recovered", func() { respond(3, false) }, true},
		{"one is silent", func() { now = now.Add(time.Second); respond(2, false) }, false},
		{"there are two voters", func() { leader.setVoters([]uint64{1, 2}) }, false},
		{"there are three again", func() { leader.setVoters([]uint64{1, 2, 3}); respond(3, false) }, true},
	} {
		step.happen()
		heartbeat := raftpb.Message{Type: raftpb.Heartbeat}
		leader.beforeSend(&heartbeat)
		follower.onReceive(&heartbeat)
		if leader.permitted() != step.want || follower.permitted() != step.want {
			t.Errorf("%s: the leader defers: %v, the follower: %v, want %v", step.name, leader.permitted(), follower.permitted(), step.want)
		}
	}
	if now = now.Add(time.Second); follower.permitted() {
		t.Error("the follower defers without a leader")
	}
}

func TestTermEndsWhenAVoterStaysMissing(t *testing.T) {
	now := time.Now()
	p := &deferredSyncPolicy{selfID: 1, silenceMax: time.Second, now: func() time.Time { return now }, voters: []uint64{1, 2, 3, 4},
		lastResponseByVoter: map[uint64]time.Time{}}
	p.active.Store(true)
	for _, step := range []struct {
		name      string
		after     time.Duration
		answering []uint64
		want      recoveryTransfer
	}{
		{"syncs were never deferred", time.Hour, []uint64{2, 3}, recoveryTransfer{}},
		{"all answer", time.Hour, []uint64{2, 3, 4}, recoveryTransfer{}},
		{"one restarts", newTermAfter - 1, []uint64{2, 3}, recoveryTransfer{}},
		{"it stays away", 1, []uint64{2, 3}, recoveryTransfer{2, 7}},
		{"the transfer has failed", newTermRetry - 1, []uint64{2, 3}, recoveryTransfer{}},
		{"it is repeated", 1, []uint64{2, 3}, recoveryTransfer{3, 7}},
		{"nobody answers", time.Hour, nil, recoveryTransfer{}},
	} {
		now = now.Add(step.after)
		for _, from := range step.answering {
			p.onReceive(&raftpb.Message{Type: raftpb.HeartbeatResp, From: from})
		}
		p.beforeSend(&raftpb.Message{Type: raftpb.Heartbeat, Term: 7})
		if got := p.termToEnd(); got != step.want {
			t.Errorf("%s: %+v, want %+v", step.name, got, step.want)
		}
	}
}
