package keyspace

import (
	"cmp"
	"slices"

	"github.com/redoubt-db/redoubt/keyspace/vectorset"
	"github.com/redoubt-db/redoubt/mvcc"
)

// VectorSetReader is a vector set as a view sees it. It is valid as long as the view. Members are
// identified by their rank in the order of names.
type VectorSetReader struct {
	Format     vectorset.Format
	collection mvcc.Collection
	view       *View
}

// VectorSet returns the vector set at key; false if there is none, and ErrWrongType if it is of
// another type.
func (v *View) VectorSet(key []byte) (VectorSetReader, bool, error) {
	c, ok, err := v.Elements(key, mvcc.VectorSet)
	if !ok {
		return VectorSetReader{}, false, err
	}
	return VectorSetReader{formatOf(c), c, v}, true, nil
}

// Len returns the number of members.
func (s *VectorSetReader) Len() int { return s.collection.Len() }

// Rank returns how many members come before a name, and whether there is a member of that name.
func (s *VectorSetReader) Rank(name []byte) (int, bool) {
	s.view.stepMeter.chargeName(name)
	return s.collection.Rank(s.Format.Pack(), name)
}

// Name returns the name of a member.
func (s *VectorSetReader) Name(rank int) []byte {
	e, _ := s.collection.At(rank)
	return e.Name
}

// Member returns the value of a member. It returns false if the view has set Need.
func (s *VectorSetReader) Member(rank int) (vectorset.Member, bool) {
	e, _ := s.collection.At(rank)
	s.view.ChargeRead(e.Len())
	stored := s.view.ElementValue(&s.collection, &e)
	if stored == nil {
		return vectorset.Member{}, false
	}
	return s.Format.Decode(stored), true
}

// Attributes returns the attributes of a member. They are empty if it has none, or if the view has
// set Need.
func (s *VectorSetReader) Attributes(rank int) []byte {
	if e, _ := s.collection.At(rank); e.Len() == s.Format.VectorLen() {
		return nil
	}
	m, _ := s.Member(rank)
	return m.Attributes
}

// CountAttributes returns how many members have attributes. It visits all members, but reads no
// values.
func (s *VectorSetReader) CountAttributes() (n int) {
	if s.view.DeferIfLong(s.Len()) {
		return 0
	}
	s.view.ChargeWalk(s.Len())
	bare := s.Format.VectorLen()
	s.collection.Ascend(0, func(e *mvcc.Element) bool {
		if e.Len() > bare {
			n++
		}
		return true
	})
	return n
}

// VectorSearch describes a search for the nearest members.
type VectorSearch struct {
	Vector      []float32 // has Format.Dim components, or Format.InputDim to be projected; it is overwritten
	Count       int       // at least 1
	DistanceMax float32
	Filter      *vectorset.Filter // may be nil
}

// VectorMatch is a result of a search.
type VectorMatch struct {
	Rank     int
	Distance float32
}

// stepsPerLongElement converts steps to the elements that DeferIfLong counts.
const stepsPerLongElement = 2*stepsPerVisit + stepsPerReplyItem

// Nearest compares the vector with every member, and returns the nearest ones in order. Of members
// at the same distance, the one with the lower name comes first. The result is wrong if the view
// has set Need.
func (s *VectorSetReader) Nearest(q VectorSearch) []VectorMatch {
	v := s.view
	steps := s.Len()*(2*stepsPerVisit+s.Format.VectorLen()/bytesPerStep) + len(q.Vector)*stepsPerProjected
	if v.DeferIfLong(steps / stepsPerLongElement) {
		return nil
	}
	// spend charges for work that is about to be done, and reports whether it may be done here.
	spend := func(more int) bool {
		if steps += more; v.DeferIfLong(steps / stepsPerLongElement) {
			return false
		}
		v.stepMeter.charge(more)
		return true
	}
	best := nearestMatches{count: min(q.Count, s.Len()), distanceMax: q.DistanceMax}
	v.Unlocked(func() {
		v.stepMeter.charge(steps)
		if len(q.Vector) != s.Format.Dim {
			q.Vector = s.Format.Project(q.Vector)
		}
		target := s.Format.Target(q.Vector)
		vectorLen := s.Format.VectorLen()
		rank := -1
		s.collection.Ascend(0, func(e *mvcc.Element) bool {
			rank++
			if q.Filter != nil && e.Len() == vectorLen {
				return true
			}
			stored := v.ElementValue(&s.collection, e)
			if stored == nil {
				return false
			}
			distance, attributes := target.Distance(stored), stored[vectorLen:]
			if !best.accepts(distance) {
				return true
			}
			if q.Filter != nil {
				if !spend(q.Filter.Steps(len(attributes))) {
					return false
				} else if !q.Filter.Matches(attributes) {
					return true
				}
			}
			best.add(VectorMatch{rank, distance})
			return spend(stepsPerSortedItem)
		})
		best.trim()
	})
	return best.matches
}

// nearestMatches selects the nearest of the matches that it gets in the order of their ranks. It
// collects twice as many as it needs, and then drops the worse half.
type nearestMatches struct {
	matches     []VectorMatch
	count       int
	distanceMax float32
	full        bool // the first count matches are the best of those before the last trim, in order
}

func (n *nearestMatches) accepts(distance float32) bool {
	return distance <= n.distanceMax && (!n.full || distance < n.matches[n.count-1].Distance)
}

func (n *nearestMatches) add(m VectorMatch) {
	n.matches = append(n.matches, m)
	if len(n.matches) == 2*n.count {
		n.trim()
		n.full = true
	}
}

func (n *nearestMatches) trim() {
	slices.SortFunc(n.matches, func(a, b VectorMatch) int {
		return cmp.Or(cmp.Compare(a.Distance, b.Distance), cmp.Compare(a.Rank, b.Rank))
	})
	n.matches = n.matches[:min(n.count, len(n.matches))]
}
