package lifecycle

import "time"

const (
	sizeMin       = 3           // a smaller group has no quorum without a lost voter
	presentWithin = time.Second // a voter that has been silent for longer does not count as running
)

// Voter is a voter as the leader sees it.
type Voter struct {
	ID        uint64
	SilentFor time.Duration // on both of its ports
	IsServing bool          // it has caught up, and is not about to stop
}

// IsPresent reports whether the voter runs.
func (v Voter) IsPresent() bool { return v.SilentFor < presentWithin }

// Replace implements replace-lost-voters. It returns the size that the group is meant to have, and
// a lost voter that the group can remove without falling below that size, or 0. size is the last
// result, or 0. completeFor is for how long these voters have all been present.
//
// Nobody declares the size, so it follows the number of voters that run together. An even number
// counts only when it lasts, because autoscalers may start a machine before they stop the old one.
func Replace(size int, voters []Voter, completeFor, lostAfter time.Duration) (newSize int, remove uint64) {
	if size == 0 || completeFor >= lostAfter {
		size = len(voters)
	}
	var present, serving int
	var longest Voter
	for _, v := range voters {
		if v.IsPresent() {
			present++
		}
		if v.IsPresent() && v.IsServing {
			serving++
		}
		if v.SilentFor > longest.SilentFor {
			longest = v
		}
	}
	size = max(size, sizeMin, present-1+present%2)
	if serving < size || longest.SilentFor < lostAfter {
		return size, 0
	}
	return size, longest.ID
}
