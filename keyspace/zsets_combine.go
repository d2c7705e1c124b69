package keyspace

import (
	"bytes"
	"cmp"
	"math"
	"math/bits"
	"slices"

	"github.com/redoubt-db/redoubt/mvcc"
)

// ZSetOperand is a sorted set to be combined with others. It may also be a set, whose members all
// have the score 1. The source of an absent key is empty.
type ZSetOperand struct {
	Weight        float64 // factor for the scores
	IgnoresScores bool    // each member has the score 1, as in a set
	collection    mvcc.Collection
	keyExists     bool
	isPlainSet    bool
	view          *View
}

// ZSource returns the source at key, with weight 1; ErrWrongType if it is neither a sorted set nor
// a set. It is valid as long as the view.
func (view *View) ZSource(key []byte) (ZSetOperand, error) {
	view.ChargeSources(1)
	it, ok := view.Lookup(key)
	if !ok {
		return ZSetOperand{Weight: 1, view: view}, nil
	}
	if it.Type != mvcc.ZSet && it.Type != mvcc.Set {
		return ZSetOperand{}, ErrWrongType
	}
	return ZSetOperand{Weight: 1, collection: view.openCollection(it), keyExists: true, isPlainSet: it.Type == mvcc.Set, view: view}, nil
}

// Len returns the number of members.
func (s *ZSetOperand) Len() int {
	if !s.keyExists {
		return 0
	}
	return s.collection.Len()
}

func (s *ZSetOperand) each(fn func(*mvcc.Element) bool) {
	if s.keyExists {
		s.collection.Ascend(0, func(e *mvcc.Element) bool {
			s.view.ChargeWalk(1)
			s.view.stepMeter.chargeName(e.Name)
			return fn(e)
		})
	}
}

func (s *ZSetOperand) score(e *mvcc.Element) float64 {
	if s.isPlainSet || s.IgnoresScores {
		return 1
	}
	return mvcc.Score(e.Value)
}

// find returns the score of the member with the same position as e. All collections of names have
// the same order.
func (s *ZSetOperand) find(e *mvcc.Element) (float64, bool) {
	if !s.keyExists {
		return 0, false
	}
	s.view.stepMeter.chargeLookups(1)
	s.view.stepMeter.chargeBudgeted(stepsPerLookup) // for the score
	s.view.stepMeter.chargeName(e.Name)
	found, ok := s.collection.Find(s.collection.NameHash(e), e.Name)
	if !ok {
		return 0, false
	}
	return s.score(&found), true
}

// ScoreAggregate says how to combine the scores of a member that several sources have.
type ScoreAggregate uint8

const (
	AggregateSum ScoreAggregate = iota + 1
	AggregateMin
	AggregateMax
)

// combine adds one more score to the combination. Infinities that cancel each other give 0.
func (a ScoreAggregate) combine(scores, score float64) float64 {
	switch {
	case a == AggregateSum:
		return zeroForNaN(scores + score)
	case a == AggregateMin && score < scores, a == AggregateMax && score > scores:
		return score
	}
	return scores
}

func zeroForNaN(f float64) float64 {
	if math.IsNaN(f) {
		return 0
	}
	return f
}

// bySize sorts sources by size, the smallest first. Redis combines scores in this order, and sums
// depend on it.
func bySize(sources []ZSetOperand) []ZSetOperand {
	sources = slices.Clone(sources)
	slices.SortStableFunc(sources, func(a, b ZSetOperand) int { return cmp.Compare(a.Len(), b.Len()) })
	return sources
}

// ZUnion returns the members of any source, sorted by score. The names alias the sources.
func ZUnion(sources []ZSetOperand, a ScoreAggregate) (list []ScoredMember) {
	sources = bySize(sources)
	total := 0
	for _, s := range sources {
		s.view.replyAllowance.Charge(s.Len() * weightedMemberBytes)
		s.view.stepMeter.chargeBudgeted(s.Len() * (stepsPerSortedItem + stepsPerVisit*bits.Len(uint(len(sources)))))
		total += s.Len()
	}
	largest := &sources[len(sources)-1]
	step := max(unionStep, unionStep/64*len(sources))
	runUnlocked(sources, func() {
		list = make([]ScoredMember, 0, min(total, 2*largest.Len()))
		runs, ranks := make([][]weightedMember, len(sources)), make([]int, len(sources))
		for at := 0; at < largest.Len(); at += step {
			end := uint64(math.MaxUint64)
			if e, more := largest.collection.At(at + step); more {
				end = largest.collection.NameHash(&e)
			}
			for i := range sources {
				runs[i] = sources[i].appendRun(runs[i][:0], ranks[i], end)
				ranks[i] += len(runs[i])
			}
			list = appendAggregated(list, mergeRuns(runs), a)
		}
		slices.SortFunc(list, compareScored)
	})
	return list
}

// unionStep is how many members of the largest source ZUnion merges at once with the same range of
// the others. It takes more if there are many sources, because each range costs a search in each of
// them.
const unionStep = 1024

// appendRun appends the members starting at a rank whose majors are below end.
func (s *ZSetOperand) appendRun(run []weightedMember, rank int, end uint64) []weightedMember {
	if !s.keyExists {
		return run
	}
	run = slices.Grow(run, min(s.Len(), unionStep))
	s.collection.Ascend(rank, func(e *mvcc.Element) bool {
		hash := s.collection.NameHash(e)
		if hash >= end {
			return false
		}
		s.view.ChargeWalk(1)
		s.view.stepMeter.chargeName(e.Name)
		run = append(run, weightedMember{hash, ScoredMember{e.Name, zeroForNaN(float64(s.Weight * s.score(e)))}})
		return true
	})
	return run
}

// runUnlocked runs fn without the lock if possible: see View.UnlockedIfPinned.
func runUnlocked(sources []ZSetOperand, fn func()) { sources[0].view.UnlockedIfPinned(fn) }

// appendAggregated appends members to list, and combines those that occur more than once.
func appendAggregated(list []ScoredMember, all []weightedMember, a ScoreAggregate) []ScoredMember {
	for i, m := range all {
		if i > 0 && all[i-1].compare(m) == 0 {
			last := &list[len(list)-1]
			last.Score = a.combine(last.Score, m.Score)
		} else {
			list = appendYielding(list, m.ScoredMember)
		}
	}
	return list
}

// weightedMemberBytes is the memory charged for one weightedMember on any architecture. It is
// counted twice: in its run, and in the merged result.
const weightedMemberBytes = 80

// weightedMember is a member of a source, with its position there and its weighted score.
type weightedMember struct {
	orderKey uint64
	ScoredMember
}

func (m weightedMember) compare(o weightedMember) int {
	if c := cmp.Compare(m.orderKey, o.orderKey); c != 0 {
		return c
	}
	return bytes.Compare(m.Name, o.Name)
}

// mergeRuns merges runs into one, ordered by position. Of equal members, the one from the earlier
// run comes first. Each run is already in that order, because collections are.
func mergeRuns(runs [][]weightedMember) []weightedMember {
	for len(runs) > 1 {
		var next [][]weightedMember
		for i := 0; i+1 < len(runs); i += 2 {
			next = append(next, mergePair(runs[i], runs[i+1]))
		}
		if len(runs)%2 == 1 {
			next = append(next, runs[len(runs)-1])
		}
		runs = next
	}
	if len(runs) == 0 {
		return nil
	}
	return runs[0]
}

func mergePair(a, b []weightedMember) []weightedMember {
	if len(a) == 0 {
		return b
	}
	list := make([]weightedMember, 0, len(a)+len(b))
	for len(a) > 0 && len(b) > 0 {
		if a[0].compare(b[0]) <= 0 {
			list, a = append(list, a[0]), a[1:]
		} else {
			list, b = append(list, b[0]), b[1:]
		}
	}
	return append(append(list, a...), b...)
}

// ZInter returns the members that all sources have, sorted by score. The names alias the sources.
func ZInter(sources []ZSetOperand, a ScoreAggregate) []ScoredMember {
	var list []ScoredMember
	zInter(sources, a, func(m ScoredMember) bool {
		list = appendYielding(list, m)
		return true
	})
	sources[0].view.stepMeter.chargeBudgeted(len(list) * stepsPerSortedItem)
	runUnlocked(sources, func() { slices.SortFunc(list, compareScored) })
	return list
}

// ZInterCount returns how many members all sources have in common, but at most limit. A limit of 0
// means none.
func ZInterCount(sources []ZSetOperand, limit int64) (n int64) {
	zInter(sources, AggregateSum, func(ScoredMember) bool {
		n++
		return n != limit
	})
	return n
}

// zInter calls fn with the members that all sources have, in no particular order, until fn returns
// false.
func zInter(sources []ZSetOperand, a ScoreAggregate, fn func(ScoredMember) bool) {
	sources = bySize(sources)
	first := &sources[0]
	first.each(func(e *mvcc.Element) bool {
		scores := zeroForNaN(float64(first.Weight * first.score(e)))
		for i := range sources[1:] {
			s := &sources[i+1]
			score, ok := s.find(e)
			if !ok {
				return true
			}
			scores = a.combine(scores, float64(score*s.Weight))
		}
		return fn(ScoredMember{e.Name, scores})
	})
}

// ZDiff returns the members that only the first source has, sorted by score. The names alias the
// source.
func ZDiff(sources []ZSetOperand) (list []ScoredMember) {
	first := &sources[0]
	others, excluded := planDiff(first, sources[1:])
	first.each(func(e *mvcc.Element) bool {
		if excluded[string(e.Name)] {
			return true
		}
		for i := range others {
			if _, ok := others[i].find(e); ok {
				return true
			}
		}
		list = appendYielding(list, ScoredMember{e.Name, first.score(e)})
		return true
	})
	sources[0].view.stepMeter.chargeBudgeted(len(list) * stepsPerSortedItem)
	runUnlocked(sources, func() { slices.SortFunc(list, compareScored) })
	return list
}

// planDiff returns the sources in which ZDiff has to look up members, and the members of first that
// the remaining sources have: see diffLookups.
func planDiff(first *ZSetOperand, sources []ZSetOperand) (others []ZSetOperand, excluded map[string]bool) {
	if !first.view.Since(SemanticsOfWork) {
		return sources, nil
	}
	seen, excluded := map[mvcc.Revision]bool{}, map[string]bool{}
	for _, s := range sources {
		switch {
		case !s.keyExists || seen[s.collection.ID]:
		case len(others) < diffLookups || s.Len() >= first.Len():
			others = append(others, s)
		default:
			s.each(func(e *mvcc.Element) bool {
				if _, ok := first.find(e); ok {
					excluded[string(e.Name)] = true
				}
				return true
			})
		}
		seen[s.collection.ID] = true
	}
	return others, excluded
}
