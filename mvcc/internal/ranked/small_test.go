package ranked

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"math/rand/v2"
	"strings"
	"testing"
)

// weakHash often gives names the same key byte, and sometimes the same hash.
func weakHash(name []byte) uint64 {
	sum := uint64(crc32.ChecksumIEEE(name))
	return sum%16*17<<smallKeyShift | sum>>8%4
}

var smallForms = map[string]SmallForm{"names": SmallNames, "pairs": SmallPairs, "scores": SmallScores, "items": SmallItems}

// smallEntry returns an entry for one of so many positions. It hardly ever ends the small form.
func smallEntry(rnd *rand.Rand, form SmallForm, positions int) Entry {
	n := rnd.IntN(positions)
	e := Entry{RevMain: 1000}
	if rnd.IntN(2) == 0 {
		e.RevMain = rnd.Uint64() >> (4 + rnd.IntN(60))
	}
	if rnd.IntN(2) == 0 {
		e.RevSub = rnd.Uint32() >> rnd.IntN(32)
	}
	switch form {
	case SmallScores:
		e.Value = binary.BigEndian.AppendUint64(nil, rnd.Uint64N(8)<<(8*rnd.IntN(8)))
	case SmallPairs, SmallItems:
		e.Value = []byte(strings.Repeat("v", rnd.IntN(ColdMin)>>rnd.IntN(4)))
	}
	if form == SmallItems {
		e.OrderKey = 1<<39 + uint64(n*2)
	} else if n > 0 {
		e.Name = fmt.Append(nil, n, strings.Repeat("x", n%7/6*(smallNameMax-2)))
	}
	switch rnd.IntN(3000) {
	case 0:
		e.DeadlineMillis = 7
	case 1:
		e.Value = make([]byte, ColdMin+rnd.IntN(2)*inlineMax)
	case 2:
		e.Name = append(e.Name, make([]byte, smallNameMax+1)...)
	case 3:
		e.RevMain = rnd.Uint64()
	case 4, 5:
		e.OrderKey += rnd.Uint64N(600) - 300
	}
	if form != SmallItems {
		e.OrderKey = weakHash(e.Name)
	}
	return e
}

func TestSmallTreesAgainstModel(t *testing.T) {
	for name, form := range smallForms {
		rnd, w, smallSteps := rand.New(rand.NewPCG(uint64(form), 1)), newWorld(false), 0
		const rounds, steps = 60, 150
		for round := range rounds {
			r, positions := MakeSmall(form), 2+rnd.IntN(90)
			w.add(r, &model{layout: r.layout()})
			for i := range steps {
				wrong := cmp.Or(w.smallStep(rnd, form, positions), w.check())
				for j, r := range w.roots {
					wrong = cmp.Or(wrong, w.models[j].differs(w.f, *r), w.models[j].differsByScore(rnd, w.f, *r))
				}
				if wrong != "" {
					t.Fatalf("%s, round %d, step %d: %s", name, round, i, wrong)
				}
				if w.roots[0].small() != 0 {
					smallSteps++
				}
			}
			if wrong := w.end(); wrong != "" {
				t.Fatalf("%s, round %d: %s", name, round, wrong)
			}
		}
		if w.finish(); smallSteps < rounds*steps/3 || smallSteps == rounds*steps {
			t.Errorf("%s: the tree was small in %d of %d steps", name, smallSteps, rounds*steps)
		}
	}
}

// smallStep does one thing to the first tree.
func (w *world) smallStep(rnd *rand.Rand, form SmallForm, positions int) string {
	r, m, e := w.roots[0], w.models[0], smallEntry(rnd, form, positions)
	rank := rnd.IntN(len(m.list)+2) - 1
	switch n := rnd.IntN(100); {
	case n < 35:
		return w.put(0, &e)
	case n < 40: // with strings that alias the tree, and possibly into an ordinary leaf
		var at TreePosition
		if w.f.SeekRank(*r, rank, &at) {
			at.Entry.RevMain, at.Entry.DeadlineMillis = e.RevMain, int64(rnd.IntN(20)/19)
			return w.put(0, &at.Entry)
		}
	case n < 50:
		return w.byPosition(0, n%2, &e, rank)
	case n < 58:
		if w.f.Delete(r, e.OrderKey, e.Name) != m.delete(e.OrderKey, e.Name) {
			return "Delete is wrong of " + show(&e)
		}
	case n < 66 && form == SmallItems:
		return w.queue(0, rnd.IntN(4), n%2 == 0, rnd.IntN(2) == 0, e)
	case n < 68:
		list := make([]Entry, rnd.IntN(1+positions*(n%2)+3)>>rnd.IntN(3))
		for i := range list {
			list[i] = smallEntry(rnd, form, positions)
		}
		return w.putAll(0, list)
	case n < 71:
		return w.take(0, rnd.IntN(len(m.list)+2), n%2 == 0)
	case n < 77 && len(w.roots) > 2:
		w.release(1 + n%2)
	case n < 75:
		w.add(w.f.Clone(*r), m.clone())
	case n < 77:
		w.add(w.f.CopyFrom(w.f, *r), m.clone())
	case n == 77 && rnd.IntN(10) == 0:
		return w.split(0, rank, true)
	case n < 85: // as a cursor does, which need not be the hash of its name
		i, found := m.seek(e.OrderKey^uint64(n%4), e.Name)
		if got, ok := w.f.Rank(*r, e.OrderKey^uint64(n%4), e.Name); got != i || ok != found {
			return fmt.Sprintf("Rank near %s = %d %t, want %d %t", show(&e), got, ok, i, found)
		}
	}
	return m.looks(w.f, *r, e.OrderKey, e.Name, rank)
}

// differsByScore is differs and looks for ByScore, if the tree has that.
func (m *model) differsByScore(rnd *rand.Rand, f *Forest, r Root) string {
	if !r.HasByScore() {
		return ""
	}
	scored, probe := &model{layout: Scored}, Entry{OrderKey: rnd.Uint64N(8)}
	for _, e := range m.list {
		scored.put(Entry{OrderKey: binary.BigEndian.Uint64(e.Value), Name: e.Name})
	}
	rank := rnd.IntN(len(m.list) + 2)
	if rank < len(m.list) {
		probe = scored.list[rank]
	}
	if last, ok := f.End(r.ByScore(), true); ok != (len(m.list) > 0) || ok && !same(&last, &scored.list[len(m.list)-1]) {
		return "the last by score is " + show(&last)
	}
	return cmp.Or(scored.differs(f, r.ByScore()), scored.looks(f, r.ByScore(), probe.OrderKey, probe.Name, rank))
}

func TestLimitsOfSmallLeaves(t *testing.T) {
	for _, c := range []struct {
		form                           SmallForm
		entries, nameBytes, valueBytes int
		small                          bool
	}{
		{SmallNames, smallEntriesMax, 2, 0, true}, {SmallNames, smallEntriesMax + 1, 2, 0, false},
		{SmallScores, smallScoresMax, 2, 8, true}, {SmallScores, smallScoresMax + 1, 2, 8, false},
		{SmallPairs, 1, smallNameMax, ColdMin - 1, true}, {SmallPairs, 1, smallNameMax + 1, 0, false}, {SmallPairs, 1, 2, ColdMin, false},
		{SmallNames, 11, 89, 0, true}, {SmallNames, 11, 90, 0, false}, // leafMax
	} {
		w := newWorld(true)
		w.add(MakeSmall(c.form), &model{layout: Hashed})
		for i := range c.entries {
			name := fmt.Appendf(nil, "%0*d", c.nameBytes, i)
			w.put(0, &Entry{OrderKey: weakHash(name), Name: name, Value: make([]byte, c.valueBytes)})
		}
		small := w.roots[0].small() != 0
		if wrong := cmp.Or(w.models[0].differs(w.f, *w.roots[0]), w.check(), w.finish()); wrong != "" || small != c.small {
			t.Errorf("%+v: small is %t. %s", c, small, wrong)
		}
	}
}
