package lifecycle

import (
	"slices"
	"time"
)

// This file has the part of the world that decides who votes: in this release, and in the two
// before it, with which TestPlatforms compares it.

type release int

const (
	release7 release = iota + 7
	release8
	thisRelease
)

func (w *world) since(tick int) time.Duration { return time.Duration(w.now-tick) * time.Second }

// peers returns what a leader knows. It reaches the machines that run, but sick ones get no
// entries.
func (w *world) peers(leader *machine) (list []Peer) {
	for _, member := range leader.Members {
		m, ledSince := w.machines[member.ID], w.terms[leader.GroupID].from
		p := Peer{ID: member.ID, IsLearner: member.IsLearner, SilentFor: w.since(max(w.lastContact[member.ID], ledSince-1)),
			ConfirmedAgo: w.since(w.lastEntry[member.ID]), LagsFor: w.since(max(w.lastEntry[member.ID], ledSince-1))}
		p.HelloAge, p.RequestAge = p.SilentFor, w.since(m.askedAt)+time.Millisecond
		p.IsServing, p.IsStopping = p.ConfirmedAgo == 0 && m.exitsAt == 0, m.exitsAt != 0
		p.HasExited = slices.Contains(w.freed, member.Address) && !m.hasVanished
		if p.Request = Copying; m.NodeID == member.ID {
			p.Request = m.request
		}
		list = append(list, p)
	}
	return list
}

// changeVoters makes the changes of one tick.
func (w *world) changeVoters(leader *machine) {
	d := leader.owner
	if !d.isCache || d.release != thisRelease {
		for _, p := range w.peers(leader) {
			if p.IsLearner && p.Request == Promote && p.ConfirmedAgo == 0 {
				leader.promote(p.ID)
			}
		}
	}
	for d.isCache {
		var change Change
		switch r, peers := d.replacement(), w.peers(leader); d.release {
		case release7:
			leader.size, change.ID = w.replaceAsRelease7(leader, r, votersAmong(peers))
		case release8:
			leader.size, change.ID = w.replaceAsRelease8(leader.size, r, votersAmong(peers))
		default:
			leader.size = r.Size(leader.size, peers)
			change = r.Next(leader.size, peers)
		}
		if change.ID == 0 {
			return
		}
		w.log("  %s: %+v", memberWithID(leader.Members, change.ID).Address, change)
		before := w.tolerance(leader, change.ID)
		if change.IsPromotion {
			leader.promote(change.ID)
		} else {
			leader.remove(memberWithID(leader.Members, change.ID), true)
		}
		if after := w.tolerance(leader, change.ID); d.release == thisRelease && after < before && after < 0 {
			w.fail("a change stops the group: %+v", change)
		} else if d.release == thisRelease && after < before && (!change.IsPromotion || w.tolerance(leader, 0) < before) {
			w.fail("a change lowers the number of failures that the group survives: %+v", change)
		}
	}
}

// tolerance returns how many more voters may fail, if that with the ID does. A group that still
// grows to its first three has to depend on each newcomer.
func (w *world) tolerance(leader *machine, failing uint64) int {
	voters := votersAmong(w.peers(leader))
	isWell := func(v Peer) bool { return v.ConfirmedAgo == 0 }
	if len(voters) < sizeMin && count(voters, isWell) == len(voters) {
		return 0
	}
	return count(voters, func(v Peer) bool { return isWell(v) && v.ID != failing }) - len(voters)/2 - 1
}

func (m *machine) promote(id uint64) {
	m.Members[slices.IndexFunc(m.Members, func(member Member) bool { return member.ID == id })].IsLearner = false
}

// Both releases count a member as present while it answers RAFT HELLO.
func (w *world) replaceAsRelease7(leader *machine, r Replacement, voters []Peer) (size int, lost uint64) {
	present := count(voters, func(v Peer) bool { return v.SilentFor == 0 })
	if present < len(voters) {
		leader.owner.incompleteAt = w.now
	}
	if size = leader.size; size == 0 || w.since(leader.owner.incompleteAt) >= r.LostAfter {
		size = len(voters)
	}
	if size = max(size, sizeMin, present-1+present%2); count(voters, isServing) < size {
		return size, 0
	}
	return size, longestAbsent(voters, func(v Peer) bool { return v.SilentFor >= r.LostAfter })
}

func (w *world) replaceAsRelease8(last int, r Replacement, voters []Peer) (size int, lost uint64) {
	serving := count(voters, isServing)
	if size = len(voters); last > 0 {
		size = max(min(last, size), serving)
	}
	if size = max(sizeMin, size-1+size%2); r.ExpectedVoters > 0 {
		size = r.ExpectedVoters
	}
	if len(voters) <= size || serving <= len(voters)/2 {
		return size, 0
	}
	return size, longestAbsent(voters, func(v Peer) bool {
		isStopping := v.HasExited || w.machines[v.ID].exitsAt != 0
		return v.SilentFor >= r.LostAfter || r.ExpectedVoters > 0 && serving >= size && isStopping && v.SilentFor >= stoppedAfter
	})
}

func isServing(v Peer) bool { return v.IsServing }

// isJoined is the condition of readiness that only a new member has.
func (w *world) isJoined(m, leader *machine) bool {
	member := memberWithID(leader.Members, m.NodeID)
	switch m.owner.release {
	case release7:
		return true
	case release8:
		return !member.IsLearner && !AwaitsRemoval(leader.size, w.peers(leader))
	}
	return !member.IsLearner
}

// drain lets a machine that has got SIGTERM exit when it is due.
func (w *world) drain(m *machine) {
	if m.exitsAt == 0 || w.now < m.exitsAt {
		return
	}
	isVoter := slices.Contains(m.Members, Member{ID: m.NodeID, Address: m.address})
	if m.owner.release == thisRelease && isVoter && HasSurplus(m.size, w.peers(m)) && w.since(m.exitsAt) <= AbsentAfter+time.Second {
		m.ask(Leave, w.now)
		return
	}
	w.terminate(m)
}

func (m *machine) ask(r Request, now int) {
	if m.request != r {
		m.request, m.askedAt = r, now
	}
}
