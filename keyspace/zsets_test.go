package keyspace

import (
	"bytes"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/redoubt-db/redoubt/mvcc"
)

// slowZSet has the members in order.
type slowZSet []ScoredMember

func (s slowZSet) without(name string) slowZSet {
	return slices.DeleteFunc(slices.Clone(s), func(m ScoredMember) bool { return string(m.Name) == name })
}

func (s slowZSet) with(name string, score float64) slowZSet {
	s = append(s.without(name), ScoredMember{[]byte(name), score})
	slices.SortFunc(s, compareScored)
	return s
}

func (s slowZSet) String() (out string) {
	for _, m := range s {
		out += fmt.Sprintf("%s:%v ", m.Name, m.Score)
	}
	return out
}

// span returns the number of members that are inside, and the rank of the first. They must be
// consecutive.
func (s slowZSet) span(inside func(ScoredMember) bool) (n, from int) {
	from = slices.IndexFunc(s, inside)
	for _, m := range s {
		if inside(m) {
			n++
		}
	}
	return n, from
}

func randomScore(r *rand.Rand) float64 {
	switch r.IntN(20) {
	case 0:
		return math.Inf(1 - 2*r.IntN(2))
	case 1:
		return math.Copysign(0, -1)
	case 2:
		return math.Ldexp(r.NormFloat64(), r.IntN(2000)-1000)
	}
	return float64(r.IntN(21)-10) / 2
}

func contents(c mvcc.Collection) (s slowZSet) {
	c.ByScore.Ascend(0, func(e *mvcc.Element) bool {
		s = append(s, ScoredMember{bytes.Clone(e.Name), mvcc.MajorScore(e.OrderKey)})
		return true
	})
	return s
}

// TestZSetModel compares a sorted set, first small and then large, with a sorted list.
func TestZSetModel(t *testing.T) {
	r := newRig(t, 1)
	var slow slowZSet
	for i := range int64(4000) {
		r.apply(1000+i, func(tx *Tx) {
			z, err := tx.ZSet([]byte("z"))
			if err != nil {
				t.Fatal(err)
			}
			name, score := fmt.Sprint(r.rand.IntN(600)), randomScore(r.rand)
			switch r.rand.IntN(40) {
			case 0:
				n, highest := r.rand.IntN(4), r.rand.IntN(2) == 0
				got := z.Pop(n, highest)
				n = min(n, len(slow))
				want := slices.Clone(slow[:n])
				if highest {
					want = slices.Clone(slow[len(slow)-n:])
					slices.Reverse(want)
				}
				for _, m := range want {
					slow = slow.without(string(m.Name))
				}
				if fmt.Sprint(slowZSet(got)) != fmt.Sprint(want) {
					t.Fatalf("Pop(%d, %v) = %v, want %v", n, highest, slowZSet(got), want)
				}
			case 1, 2, 3, 4, 5, 6:
				z.Remove([]byte(name))
				slow = slow.without(name)
			default:
				if _, _, err := z.Add(ScoredMember{[]byte(name), score}, ZAddOptions{}); err != nil {
					t.Fatal(err)
				}
				slow = slow.with(name, score+0)
			}
			if z.Exists() != (len(slow) > 0) || z.Len() != len(slow) {
				t.Fatalf("%d members, want %d", z.Len(), len(slow))
			}
			if z.Exists() && i%16 == 0 {
				checkRanges(t, r.rand, z.Collection(), slow)
			}
		})
	}
}

// checkRanges compares the members and the ranges of scores. In a copy with equal scores it also
// compares ranges of names.
func checkRanges(t *testing.T, r *rand.Rand, c mvcc.Collection, slow slowZSet) {
	t.Helper()
	for i, m := range contents(c) {
		if !bytes.Equal(m.Name, slow[i].Name) || m.Score != slow[i].Score || math.Signbit(m.Score) && m.Score == 0 {
			t.Fatalf("member %d is %s %v, want %s %v", i, m.Name, m.Score, slow[i].Name, slow[i].Score)
		}
	}
	for range 20 {
		s := ScoreRange{Min: randomScore(r), Max: randomScore(r), MinExclusive: r.IntN(2) == 0, MaxExclusive: r.IntN(2) == 0}
		n, want := slow.span(func(m ScoredMember) bool {
			return (m.Score > s.Min || m.Score == s.Min && !s.MinExclusive) && (m.Score < s.Max || m.Score == s.Max && !s.MaxExclusive)
		})
		if from, to := s.Ranks(c); to-from != n || n > 0 && from != want {
			t.Fatalf("%+v is %d to %d, want %d from %d", s, from, to, n, want)
		}
	}
}

// TestLexRanks compares ranges of names with those of a list, for few members and many.
func TestLexRanks(t *testing.T) {
	r := newRig(t, 2)
	limit := func() LexBound {
		return LexBound{Name: fmt.Append(nil, r.rand.IntN(400)), Exclusive: r.rand.IntN(2) == 0, BeforeAll: r.rand.IntN(8) == 0,
			AfterAll: r.rand.IntN(8) == 0}
	}
	for _, size := range []int{1, 5, 300} {
		var slow slowZSet
		for i := range size {
			slow = slow.with(fmt.Sprint(i), 7)
		}
		r.apply(1000, func(tx *Tx) {
			tx.StoreZSet([]byte("z"), slices.Clone(slow), "")
			z, _ := tx.ZSet([]byte("z"))
			for range 2000 {
				x := LexRange{limit(), limit()}
				if x.Min.BeforeAll {
					x.Min.AfterAll = false
				}
				if x.Max.BeforeAll {
					x.Max.AfterAll = false
				}
				n, want := slow.span(func(m ScoredMember) bool { return x.aboveMin(m.Name) && !x.beyondMax(m.Name) })
				if from, to := x.Ranks(z.Collection(), r.rand.IntN(2) == 0); to-from != n || n > 0 && from != want {
					t.Fatalf("of %d, %+v is %d to %d, want %d from %d", size, x, from, to, n, want)
				}
			}
		})
	}
}

// TestZUnionModel merges sources of many sizes, and checks each member.
func TestZUnionModel(t *testing.T) {
	r := newRig(t, 3)
	for round := range int64(60) {
		r.apply(1000+round, func(tx *Tx) {
			var sources []ZSetOperand
			var models []map[string]float64
			for i := range r.rand.IntN(6) + 1 {
				key := fmt.Appendf(nil, "s%d", i)
				model := map[string]float64{}
				for range r.rand.IntN(60) {
					model[fmt.Sprint(r.rand.IntN(80))] = float64(r.rand.IntN(100))
				}
				var list []ScoredMember
				for name, score := range model {
					list = append(list, ScoredMember{[]byte(name), score})
				}
				slices.SortFunc(list, compareScored)
				tx.StoreZSet(key, list, "")
				v := tx.View()
				s, err := v.ZSource(key)
				if err != nil {
					t.Fatal(err)
				}
				s.Weight = float64(r.rand.IntN(3))
				sources, models = append(sources, s), append(models, model)
			}
			var union, inter, diff slowZSet
			for i := range 80 {
				name, sum, in := fmt.Sprint(i), 0.0, 0
				for j, m := range models {
					if score, ok := m[name]; ok {
						sum += score * sources[j].Weight
						in++
					}
				}
				first, exists := models[0][name]
				if in > 0 {
					union = union.with(name, sum)
				}
				if in == len(models) {
					inter = inter.with(name, sum)
				}
				if exists && in == 1 {
					diff = diff.with(name, first)
				}
			}
			for _, c := range []struct {
				what      string
				got, want slowZSet
			}{{"union", ZUnion(sources, AggregateSum), union}, {"inter", ZInter(sources, AggregateSum), inter},
				{"diff", ZDiff(sources), diff}} {
				if c.got.String() != c.want.String() {
					t.Fatalf("round %d: %s\n got %v\nwant %v", round, c.what, c.got, c.want)
				}
			}
		})
	}
}

func TestSample(t *testing.T) {
	for seed := range uint64(200) {
		v := View{RandomSeed: seed}
		for _, c := range [][2]int{{1, 1}, {10, 3}, {10, 4}, {10, 10}, {10, 12}, {1000, 5}} {
			list := v.Sample(c[0], c[1])
			slices.Sort(list)
			if len(list) != min(c[0], c[1]) || len(slices.Compact(list)) != min(c[0], c[1]) || list[0] < 0 || list[len(list)-1] >= c[0] {
				t.Fatalf("Sample(%d, %d) = %v", c[0], c[1], list)
			}
		}
	}
}
