package mvcc

// Replicas compare milestones to detect divergence. The chain hash after a revision is the same on
// all replicas, so two replicas can compare it whenever both know it. The current chain hash is
// unsuitable: lease rows change it between revisions, and two replicas cannot be read at the same
// moment.
const (
	milestoneEvery     = 1024 // revisions
	milestonesRetained = 64   // two seconds at 32,768 writes a second
)

// Milestone is the chain hash after a revision.
type Milestone struct{ Revision, Chain uint64 }

// milestones holds the milestones of revisions made since the store was opened.
type milestones struct {
	last Milestone
	ring [milestonesRetained]Milestone // the multiples of milestoneEvery, each at its number modulo the ring's length
}

func (m *milestones) record(rev, chain uint64) {
	m.last = Milestone{rev, chain}
	if rev%milestoneEvery == 0 {
		m.ring[rev/milestoneEvery%milestonesRetained] = m.last
	}
}

// Milestones returns at most max of the newest milestones, oldest first. The last one is that of
// the newest revision, if that was made since the store was opened. It needs RLock.
func (s *Store) Milestones(max int) (list []Milestone) {
	m := &s.milestones
	newest := m.last.Revision / milestoneEvery
	for back := uint64(min(max-1, milestonesRetained)); back > 0; back-- {
		number := newest - back + 1
		if at := m.ring[number%milestonesRetained]; at.Revision == number*milestoneEvery && at.Revision > 0 && at != m.last {
			list = append(list, at)
		}
	}
	if m.last.Revision > 0 {
		list = append(list, m.last)
	}
	return list
}
