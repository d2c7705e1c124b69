package raftmsg

import (
	"testing"

	"github.com/redoubt-db/redoubt/internal/nodeid"
)

func TestLocalMembersNeverVoteAndLeaveNoTrace(t *testing.T) {
	m := Membership{Voters: []uint64{1}}
	for i := range uint64(10_000) {
		for _, kind := range []ChangeKind{AddLearner, AddVoter, Remove} {
			accepted := m.Apply(Change{BaseIndex: m.ChangeIndex, Kind: kind, Node: nodeid.Local(i)}, m.ChangeIndex+1)
			if accepted != (kind != AddVoter) {
				t.Fatalf("change of kind %d: accepted = %v", kind, accepted)
			}
		}
		if len(m.Voters)+len(m.Learners)+len(m.Removed) != 1 {
			t.Fatalf("the membership is %+v", m)
		}
	}
}
