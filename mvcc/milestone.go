package mvcc

// Replicas compare milestones to detect divergence. The chain hash after a revision is the same on
// all replicas, so two replicas can compare it whenever both know it. The current chain hash is
// unsuitable: lease rows change it between revisions, and two replicas cannot be read at the same
// moment.
const (
	milestoneEvery     = 1024 // revisions
	milestonesRetained = 64   // two seconds at 32,768 writes a second
)

// RevisionHash is the chain hash after a revision.
type RevisionHash struct{ Revision, ChainHash uint64 }

// revisionHashLog holds the milestones of revisions made since the store was opened.
type revisionHashLog struct {
	newest         RevisionHash
	periodicHashes [milestonesRetained]RevisionHash // the multiples of milestoneEvery, each at its number modulo the ring's length
}

func (l *revisionHashLog) record(rev, chain uint64) {
	l.newest = RevisionHash{rev, chain}
	if rev%milestoneEvery == 0 {
		l.periodicHashes[rev/milestoneEvery%milestonesRetained] = l.newest
	}
}

// Milestones returns at most max of the newest milestones, oldest first. The last one is that of
// the newest revision, if that was made since the store was opened. It needs RLock.
func (s *Store) Milestones(max int) (list []RevisionHash) {
	m := &s.revisionHashes
	newest := m.newest.Revision / milestoneEvery
	for back := uint64(min(max-1, milestonesRetained)); back > 0; back-- {
		number := newest - back + 1
		if at := m.periodicHashes[number%milestonesRetained]; at.Revision == number*milestoneEvery && at.Revision > 0 && at != m.newest {
			list = append(list, at)
		}
	}
	if m.newest.Revision > 0 {
		list = append(list, m.newest)
	}
	return list
}
