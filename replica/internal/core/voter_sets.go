package core

import (
	"slices"

	"github.com/redoubt-db/redoubt/internal/nodeid"
	"github.com/redoubt-db/redoubt/replica/internal/raftmsg"
)

// VoterSets returns the voters at a log's commit index, and after each later entry that changes
// them. It fails if the log is trimmed meanwhile.
func VoterSets(log Log) (sets [][]uint64, err error) {
	s := log.Summary()
	for _, index := range append([]uint64{s.State.Commit}, s.ChangeIndexes...) {
		if index < s.State.Commit {
			continue
		}
		members, err := MembershipAt(log, index)
		if err != nil {
			return nil, err
		}
		if len(members.Voters) > 0 && (len(sets) == 0 || !slices.Equal(sets[len(sets)-1], members.Voters)) {
			sets = append(sets, members.Voters)
		}
	}
	return sets, nil
}

// MayChangeVoters reports whether an entry may add or remove a voter.
func MayChangeVoters(e raftmsg.Entry) bool {
	if e.Type() != raftmsg.EntryChange {
		return false
	}
	change := changeOf(&e)
	return change.Kind != raftmsg.AddLearner && !nodeid.IsLocal(change.Node)
}
