package lifecycle

import "testing"

// A leader that is cut off still appends the writes of the members on its side.
func TestBestSurvivorHasSavedChangeOfUsers(t *testing.T) {
	for _, test := range []struct {
		name                 string
		savedIndex, lostTerm uint64
		hasChange            bool
	}{
		{"committed", 100, 4, true},
		{"uncommitted, and there was no later leader", 103, 3, true},
		{"at the index of an entry that a later leader has replaced", 103, 4, false},
		{"after the end of the log", 106, 3, false},
	} {
		survivor := &Report{Address: "a", LogTerm: 3, LogIndex: 105, UncommittedEntries: 5}
		restarted := &Report{Address: "b", SavedIndex: test.savedIndex, LostTerm: test.lostTerm}
		if best := bestSurvivor([]*Report{survivor, restarted}); (best == survivor) != test.hasChange {
			t.Errorf("%s: the best survivor is %s", test.name, best.Address)
		}
	}
}

// The node that resumes becomes a voter.
func TestVoterResumesIfLearnerHasSavedNoMore(t *testing.T) {
	members := []Member{{ID: 1, Address: "a", IsLearner: true}, {ID: 2, Address: "b"}}
	learner := &Report{NodeID: 1, Address: "a", Members: members, SavedIndex: 10}
	voter := &Report{NodeID: 2, Address: "b", Members: members, SavedIndex: 10}
	if bestSurvivor([]*Report{learner, voter}) != voter {
		t.Error("the learner resumes in place of a voter")
	}
	if learner.SavedIndex++; bestSurvivor([]*Report{learner, voter}) != learner {
		t.Error("the voter resumes without a change that the learner has saved")
	}
}
