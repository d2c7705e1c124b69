package lifecycle

import "time"

const (
	sizeMin      = 3           // a smaller group has no quorum without a lost voter
	stoppedAfter = time.Second // of silence, after a voter has said that it stops or has closed its port
)

// Voter is a voter as another member sees it.
type Voter struct {
	ID         uint64
	SilentFor  time.Duration // on both of its ports
	IsServing  bool          // it answers, has caught up, and is not about to stop
	IsStopping bool          // it has said so, or nothing listens at its address
}

// Replacement has the directives that keep a group at its size.
type Replacement struct {
	LostAfter      time.Duration // replace-lost-voters
	ExpectedVoters int           // expected-voters; 0 if the size is inferred
}

// Size returns the number of voters that the group is meant to have. last is the last result, or 0.
//
// An inferred size follows the number of voters that serve together, and is odd. A fourth voter
// adds no tolerance, and usually is a machine that was started before the old one is stopped.
func (r Replacement) Size(last int, voters []Voter) int {
	if r.ExpectedVoters > 0 {
		return r.ExpectedVoters
	}
	size := len(voters)
	if last > 0 {
		size = max(min(last, size), countServing(voters))
	}
	return max(sizeMin, size-1+size%2)
}

// Lost returns a voter that the group should remove, or 0. A voter that was stopped may only be
// restarting, so it goes at once only if the operator has said that the others are enough.
func (r Replacement) Lost(size int, voters []Voter) uint64 {
	serving := countServing(voters)
	if len(voters) <= size || serving <= len(voters)/2 {
		return 0
	}
	var lost Voter
	for _, v := range voters {
		hasLeft := r.ExpectedVoters > 0 && serving >= size && v.IsStopping && v.SilentFor >= stoppedAfter
		if (hasLeft || v.SilentFor >= r.LostAfter) && v.SilentFor > lost.SilentFor {
			lost = v
		}
	}
	return lost.ID
}

// AwaitsRemoval reports whether a group tolerates no failure until it has removed a lost voter. For
// example, three of four voters are a quorum, but two of four are not.
func AwaitsRemoval(size int, voters []Voter) bool {
	serving := countServing(voters)
	return size > 0 && len(voters) > max(size, serving) && serving-1 <= len(voters)/2
}

func countServing(voters []Voter) (count int) {
	for _, v := range voters {
		if v.IsServing {
			count++
		}
	}
	return count
}
