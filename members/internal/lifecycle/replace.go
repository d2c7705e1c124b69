package lifecycle

import (
	"slices"
	"time"
)

// With replace-lost-voters, the leader decides who votes, one change at a time. No change may leave
// the group less able to survive a failure. With the voters A, B and C, and a newcomer D:
//
//	all serve             D is promoted; whichever voter stops next is removed
//	C is dead or sick     C is removed, and then D is promoted
//	C is about to exit    D is promoted, and C is removed before it exits
//
// Promoting D next to a dead C would make the group depend on D, which its platform may yet give up
// on. Removing a voter too early costs only a copy of the data: it joins again when it returns.

const (
	sizeMin = 3 // a smaller group has no quorum without a lost voter
	// AbsentAfter is how long a voter may be silent or lack an entry while another could replace
	// it.
	AbsentAfter  = 3 * time.Second
	stoppedAfter = time.Second // the same for a voter that has closed its port
)

// Request is what a member asks of the leader. Nodes exchange these words.
type Request string

// The requests. Most members have none.
const (
	Copying Request = "copying" // a learner will ask for a vote
	Promote Request = "promote" // a learner has caught up
	Leave   Request = "leave"   // a voter has let its clients go, and waits for its removal
)

// Peer is a member as the leader sees it. All ages are 0 for the leader itself.
type Peer struct {
	ID        uint64
	IsLearner bool

	Request    Request       // of its last RAFT HELLO
	RequestAge time.Duration // since it first asked for that
	HelloAge   time.Duration // since its last RAFT HELLO

	SilentFor    time.Duration // since its last Raft message
	LagsFor      time.Duration // since it has lacked a committed entry, as far as that is certain
	ConfirmedAgo time.Duration // since it was last known to run, with all committed entries

	IsServing    bool // it answers, has completed its startup, and is not about to stop
	IsStopping   bool // its last answer has said so
	HasExited    bool // nothing listens at its address
	ExitsUnasked bool // it is about to stop, and its release does not know Leave
}

func (p Peer) isGone() bool {
	return p.SilentFor >= AbsentAfter || p.HasExited && p.SilentFor >= stoppedAfter
}

func (p Peer) isAbsent() bool { return p.isGone() || p.LagsFor >= AbsentAfter }

func (p Peer) isPresent() bool { return p.SilentFor < stoppedAfter && !p.isAbsent() }

// Asks reports whether a member is waiting for the answer to a request.
func (p Peer) Asks(r Request) bool { return p.Request == r && p.HelloAge < AbsentAfter }

// Replacement has the directives that keep a group at its size.
type Replacement struct {
	LostAfter      time.Duration // replace-lost-voters
	ExpectedVoters int           // expected-voters; 0 if the size is inferred
}

// Size returns the number of voters that the group is meant to have. last is the last result, or 0.
//
// An inferred size follows the number of voters that serve together, and is odd. A fourth voter
// adds no tolerance, and usually is a machine that was started before the old one is stopped. Five
// become three when an operator has removed one, and another is removed or lost. Two that are lost
// keep their votes, since they may return and make a quorum with any one of the others.
//
// If half of the voters shut down together while the others serve, all machines are being replaced.
// A restart would not be done in that way, since it leaves no quorum.
func (r Replacement) Size(last int, members []Peer) int {
	if r.ExpectedVoters > 0 {
		return r.ExpectedVoters
	}
	voters := votersAmong(members)
	if last == 0 {
		last = len(voters)
	}
	remaining := count(members, func(p Peer) bool { return !p.IsLearner || p.Request != "" })
	if remaining%2 == 0 && slices.ContainsFunc(voters, func(v Peer) bool { return v.SilentFor >= r.LostAfter }) {
		remaining--
	}
	serving := count(voters, func(v Peer) bool { return v.IsServing })
	if 2*serving == len(voters) && count(voters, func(v Peer) bool { return v.IsStopping }) == serving {
		remaining = serving
	}
	size := max(min(last, remaining|1), serving)
	return max(sizeMin, size-1+size%2)
}

// Change is a change of the membership. The zero value is none.
type Change struct {
	ID          uint64
	IsPromotion bool   // otherwise it is a removal
	Reason      string // of a removal
}

// Next returns the change that the leader makes now.
func (r Replacement) Next(size int, members []Peer) Change {
	voters := votersAmong(members)
	if count(voters, Peer.isPresent) <= len(voters)/2 { // this leader may be the one that is cut off
		return Change{}
	}
	// A voter may have died just before a request, so only later signs of life count.
	confirmed := func(requester Peer) int {
		return count(voters, func(v Peer) bool {
			return v.ID != requester.ID && v.isPresent() && v.ConfirmedAgo < requester.RequestAge && !v.ExitsUnasked
		})
	}
	// A slow voter would copy the data again and again, so it has longer unless a newcomer waits.
	if id := longestAbsent(voters, func(v Peer) bool { return v.isGone() || v.LagsFor >= r.LostAfter }); id != 0 && len(voters) > size {
		return Change{ID: id, Reason: "it is lost, and the group has enough voters without it"}
	}
	for _, p := range members {
		switch {
		case p.IsLearner && p.Asks(Promote) && p.isPresent():
			if others := confirmed(p); others == len(voters) || len(voters) < size && others > (len(voters)+1)/2 {
				return Change{ID: p.ID, IsPromotion: true}
			}
			if id := longestAbsent(voters, Peer.isAbsent); id != 0 {
				return Change{ID: id, Reason: "it does not keep up, and a new member has caught up to replace it"}
			}
		case !p.IsLearner && p.Asks(Leave) && len(voters) > size && confirmed(p) > (len(voters)-1)/2:
			return Change{ID: p.ID, Reason: "it is stopping, and the group has enough voters without it"}
		case p.IsLearner && p.Request != "" && min(p.SilentFor, p.HelloAge) >= r.LostAfter:
			return Change{ID: p.ID, Reason: "it was lost before it could become a voter"}
		}
	}
	return Change{}
}

// HasSurplus reports whether a voter that stops should ask to leave. If a learner waits, there is
// about to be a surplus.
func HasSurplus(size int, members []Peer) bool {
	return size > 0 && count(members, func(p Peer) bool { return !p.IsLearner || p.Asks(Promote) }) > size
}

// AwaitsRemoval reports whether a group tolerates no failure until it has removed a lost voter. For
// example, three of four voters are a quorum, but two of four are not. Only a leader of a release
// before 0.9.0 lets that last.
func AwaitsRemoval(size int, members []Peer) bool {
	voters := votersAmong(members)
	serving := count(voters, func(v Peer) bool { return v.IsServing })
	return size > 0 && len(voters) > max(size, serving) && serving-1 <= len(voters)/2
}

// longestAbsent returns the ID of one of the voters that match, or 0.
func longestAbsent(voters []Peer, matches func(Peer) bool) uint64 {
	var longest Peer
	for _, v := range voters {
		if matches(v) && max(v.SilentFor, v.LagsFor) > max(longest.SilentFor, longest.LagsFor) {
			longest = v
		}
	}
	return longest.ID
}

func votersAmong(members []Peer) []Peer {
	return slices.DeleteFunc(slices.Clone(members), func(p Peer) bool { return p.IsLearner })
}

func count(members []Peer, matches func(Peer) bool) (n int) {
	for _, p := range members {
		if matches(p) {
			n++
		}
	}
	return n
}
