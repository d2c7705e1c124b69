package ranked

import (
	"bytes"
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"unsafe"
)

func comparePositions(a, b *Entry) int {
	return cmp.Or(cmp.Compare(a.OrderKey, b.OrderKey), bytes.Compare(a.Name, b.Name))
}

func TestRootIsSmall(t *testing.T) {
	if n := unsafe.Sizeof(Root{}); n > 5 {
		t.Errorf("a root takes %d bytes, want at most 5", n)
	}
	if n := unsafe.Sizeof(innerNode{}); n > 1024 {
		t.Errorf("a node takes %d bytes, want at most 1024", n)
	}
}

// flavour describes random entries.
type flavour struct {
	majors, names uint64 // how many there are
	long          int    // one in this many strings is long; 0 is none
	clones        int
}

var layouts = map[string]EntryLayout{"hashed": Hashed, "scored": Scored, "placed": Positional}

var flavours = map[string]flavour{
	"small":        {majors: 5000, names: 3, clones: 3},
	"equal majors": {majors: 2, names: 4000, clones: 2},
	"long":         {majors: 800, names: 3, long: 3, clones: 4},
	"some long":    {majors: 3000, names: 2, long: 60, clones: 1},
	"few":          {majors: 12, names: 2, long: 20, clones: 8},
}

func (f flavour) entry(rnd *rand.Rand) Entry {
	e := Entry{OrderKey: 1<<39 + rnd.Uint64N(f.majors), RevMain: rnd.Uint64N(1 << (1 + rnd.UintN(40)))}
	e.Name = fmt.Appendf(nil, "n%d", rnd.Uint64N(f.names))
	if f.long > 0 && int(e.OrderKey)%f.long == 0 {
		e.Name = append(e.Name, strings.Repeat("x", int(e.OrderKey%400))...)
	}
	e.Value = make([]byte, rnd.IntN(24))
	if f.long > 0 && rnd.IntN(f.long) == 0 {
		e.Value = make([]byte, rnd.IntN(700))
	}
	if len(e.Value) > 0 {
		e.Value[0], e.Value[len(e.Value)-1] = byte(rnd.Uint32()), byte(rnd.Uint32())
	}
	if rnd.IntN(3) == 0 {
		e.RevSub = rnd.Uint32() >> rnd.IntN(32)
	}
	if rnd.IntN(5) == 0 {
		e.DeadlineMillis = rnd.Int64() - rnd.Int64()
	}
	return e
}

func TestRandomOperations(t *testing.T) {
	for name, l := range layouts {
		for kind, v := range flavours {
			t.Run(name+", "+kind, func(t *testing.T) {
				rnd := rand.New(rand.NewPCG(uint64(l), uint64(len(kind))))
				w := newWorld(false)
				w.add(Make(l), &model{layout: l})
				w.add(Make(l), &model{layout: l})
				const steps = 16000
				for i := range steps {
					shrink := i/4000%2 == 1
					if wrong := w.step(rnd, v, shrink); wrong != "" {
						t.Fatalf("step %d: %s", i, wrong)
					}
					if i%500 == 0 || i == steps-1 {
						if wrong := w.check(); wrong != "" {
							t.Fatalf("step %d: %s", i, wrong)
						}
						for j, r := range w.roots {
							if wrong := w.models[j].differs(w.f, *r); wrong != "" {
								t.Fatalf("step %d, tree %d: %s", i, j, wrong)
							}
						}
					}
				}
				if wrong := w.finish(); wrong != "" {
					t.Error(wrong)
				}
			})
		}
	}
}

// byPosition finds a position by name or rank and then writes there. In between, it makes a clone
// or changes the other tree.
func (w *world) byPosition(i, between int, e *Entry, rank int) string {
	r, m := w.roots[i], w.models[i]
	var at TreePosition
	ok := w.f.Seek(*r, e.OrderKey, e.Name, &at)
	j, had := m.seek(e.OrderKey, e.Name)
	byRank := e.RevMain%2 == 0
	if byRank {
		ok = w.f.SeekRank(*r, rank, &at)
		j, had = rank, rank >= 0 && rank < len(m.list)
	}
	if ok != had || had && !same(&at.Entry, &m.list[j]) {
		return fmt.Sprintf("Seek(%s) or SeekRank(%d) = %t, %s", show(e), rank, ok, show(&at.Entry))
	}
	switch between {
	case 1:
		w.add(w.f.Clone(*r), m.clone())
		defer w.release(len(w.roots) - 1)
	case 2:
		other := Entry{OrderKey: e.OrderKey + 1, Name: []byte("other")}
		w.put(1-i, &other)
	}
	switch {
	case !byRank && (!had || e.RevMain%3 == 0):
		w.f.PutAt(r, &at, e)
		m.put(*e)
	case had:
		w.f.DeleteAt(r, &at)
		m.delete(m.list[j].OrderKey, m.list[j].Name)
	}
	return m.differs(w.f, *r)
}

// step does one thing to one of the first two trees, or to a clone.
func (w *world) step(rnd *rand.Rand, v flavour, shrink bool) string {
	i := rnd.IntN(2)
	r, m := w.roots[i], w.models[i]
	e := v.entry(rnd)
	what := rnd.IntN(1000)
	if shrink && what < 500 {
		what += 300
	}
	switch {
	case what < 550:
		return w.put(i, &e)
	case what < 900:
		if len(m.list) > 0 && rnd.IntN(4) > 0 {
			e = m.list[rnd.IntN(len(m.list))]
		}
		if got, want := w.f.Delete(r, e.OrderKey, e.Name), m.delete(e.OrderKey, e.Name); got != want {
			return fmt.Sprintf("Delete(%s) = %t", show(&e), got)
		}
	case what < 901:
		return w.take(i, rnd.IntN(len(m.list)+10), rnd.IntN(2) == 0)
	case what < 910:
		return w.take(i, rnd.IntN(20), rnd.IntN(2) == 0)
	case what < 950:
		if len(m.list) > 0 { // strings that alias the entry they replace
			e, _ = w.f.At(*r, rnd.IntN(len(m.list)))
			e.DeadlineMillis++
			if len(e.Value) > 0 && rnd.IntN(2) == 0 {
				e.Value = e.Value[1:]
			}
			return w.put(i, &e)
		}
	case what < 955:
		return w.queue(i, rnd.IntN(30), rnd.IntN(2) == 0, rnd.IntN(2) == 0, e)
	case what < 958:
		return w.byPosition(i, rnd.IntN(3), &e, rnd.IntN(len(m.list)+2)-1)
	case what < 963 && len(w.roots) < 2+v.clones:
		w.add(w.f.Clone(*r), m.clone())
	case what < 965 && len(w.roots) < 3+v.clones:
		return w.split(i, rnd.IntN(len(m.list)+2)-1, rnd.IntN(2) == 0)
	case what < 970 && len(w.roots) > 2:
		w.release(2 + rnd.IntN(len(w.roots)-2))
	case what < 978:
		for next, steps := rnd.IntN(len(m.list)+1), 1+rnd.IntN(40); steps > 0; {
			if next, steps = w.f.Offload(r, next, steps, 1<<rnd.IntN(42)); next == 0 {
				break
			}
		}
	default:
		i = rnd.IntN(len(w.roots))
		m = w.models[i]
		return m.looks(w.f, *w.roots[i], e.OrderKey, e.Name, rnd.IntN(len(m.list)+2)-1)
	}
	return ""
}

func (w *world) put(i int, e *Entry) string {
	retained := *e
	retained.Name, retained.Value = bytes.Clone(e.Name), bytes.Clone(e.Value)
	want := w.models[i].put(retained)
	if got := w.f.Put(w.roots[i], e); got != want {
		return fmt.Sprintf("Put(%s) = %t", show(&retained), got)
	}
	return ""
}

// queue pushes so many entries at an end, or pops them.
func (w *world) queue(i, n int, last, pop bool, e Entry) string {
	r, m := w.roots[i], w.models[i]
	for range n {
		got, ok := w.f.End(*r, last)
		end := 0
		if last {
			end = len(m.list) - 1
		}
		if want := len(m.list) > 0; ok != want || ok && !same(&got, &m.list[end]) {
			return fmt.Sprintf("the entry at an end (last: %t) is %s, %t", last, show(&got), ok)
		}
		switch {
		case pop && !ok:
			return ""
		case pop:
			m.delete(got.OrderKey, got.Name)
			w.f.Pop(r, last)
		case !ok:
			w.put(i, &e)
		case last && got.OrderKey < 1<<40-1:
			e.OrderKey = got.OrderKey + 1
			m.put(e)
			w.f.Push(r, true, &e)
		case !last && got.OrderKey > 0:
			e.OrderKey = got.OrderKey - 1
			m.put(e)
			w.f.Push(r, false, &e)
		}
		e.RevMain++
	}
	return ""
}

// split takes the first n entries off a tree, and keeps them as a tree of their own or has the two
// change places.
func (w *world) split(i, n int, keepFront bool) string {
	m := w.models[i]
	at := min(max(n, 0), len(m.list))
	front := &model{m.layout, slices.Clone(m.list[:at])}
	root := w.f.Split(w.roots[i], n)
	m.list = m.list[at:]
	w.add(root, front)
	if last := len(w.roots) - 1; keepFront {
		w.roots[i], w.roots[last] = w.roots[last], w.roots[i]
		w.models[i], w.models[last] = front, m
	}
	return cmp.Or(w.models[i].differs(w.f, *w.roots[i]), front.differs(w.f, root), w.check())
}

func (w *world) take(i, n int, look bool) string {
	m, at, wrong := w.models[i], 0, ""
	var fn func(e *Entry)
	if look {
		fn = func(e *Entry) {
			if !same(e, &m.list[at]) {
				wrong = fmt.Sprintf("TakeFirst(%d) shows %s as %d, want %s", n, show(e), at, show(&m.list[at]))
			}
			at++
		}
	}
	want := min(n, len(m.list))
	if got := w.f.TakeFirst(w.roots[i], n, fn); got != want || look && at != want {
		return fmt.Sprintf("TakeFirst(%d) = %d and shows %d, want %d", n, got, at, want)
	}
	m.list = m.list[want:]
	return wrong
}

func TestEndsLeaveFullLeaves(t *testing.T) {
	for name, step := range map[string]uint64{"append": 1, "prepend": ^uint64(0)} {
		w := newWorld(false)
		w.add(Make(Positional), &model{layout: Positional})
		const n = 100_000
		e := Entry{OrderKey: 1 << 63, Value: []byte("0123456789")}
		for range n {
			e.OrderKey, e.RevMain = e.OrderKey+step, e.RevMain+1
			w.f.Put(w.roots[0], &e)
		}
		if per := w.f.Bytes(*w.roots[0]) / n; per > 20 {
			t.Errorf("%s: %d bytes for each entry, want at most 20", name, per)
		}
		if e, _ := w.f.At(*w.roots[0], 0); step == 1 && e.RevMain != 1 || step != 1 && e.RevMain != n {
			t.Errorf("%s: the first is %s", name, show(&e))
		}
		if wrong := w.check(); wrong != "" {
			t.Errorf("%s: %s", name, wrong)
		}
		if wrong := w.finish(); wrong != "" {
			t.Errorf("%s: %s", name, wrong)
		}
	}
}

// TestEdgeSplitsOnce: an entry that comes and goes at an end of a tree makes no new node each time,
// however full the tree is.
func TestEdgeSplitsOnce(t *testing.T) {
	for name, step := range map[string]uint64{"append": 1, "prepend": ^uint64(0)} {
		f, r := newWorld(true).f, Make(Positional)
		e := Entry{OrderKey: 1 << 63, Value: make([]byte, 200)}
		for n := range 20_000 {
			e.OrderKey += step
			f.Put(&r, &e)
			nodes := f.nodeBytes
			if f.Delete(&r, e.OrderKey, nil); f.nodeBytes != nodes && n > fan {
				t.Fatalf("%s: entry %d takes a node with it", name, n)
			}
			f.Put(&r, &e)
		}
	}
}

func TestQueueStaysSmall(t *testing.T) {
	w := newWorld(false)
	w.add(Make(Positional), &model{layout: Positional})
	e := Entry{OrderKey: 1 << 63, Value: []byte("0123456789")}
	for range 100_000 {
		e.OrderKey, e.RevMain = e.OrderKey+1, e.RevMain+1
		w.f.Put(w.roots[0], &e)
		if w.f.Len(*w.roots[0]) > 1000 {
			first, _ := w.f.At(*w.roots[0], 0)
			w.f.Delete(w.roots[0], first.OrderKey, first.Name)
		}
	}
	if n := w.f.Bytes(*w.roots[0]); n > 22_000 {
		t.Errorf("a queue of 1000 takes %d bytes", n)
	}
	if wrong := w.check(); wrong != "" {
		t.Error(wrong)
	}
	if wrong := w.finish(); wrong != "" {
		t.Error(wrong)
	}
}

// TestEndsAreAsIfPut makes a large tree by Push and takes it apart by Pop, from either end.
func TestEndsAreAsIfPut(t *testing.T) {
	for _, pushLast := range []bool{false, true} {
		for _, popLast := range []bool{false, true} {
			w := newWorld(false)
			w.add(Make(Positional), &model{layout: Positional})
			rnd := rand.New(rand.NewPCG(3, 4))
			const n = 12_000
			e := Entry{OrderKey: 1 << 63}
			for i := range n {
				e.RevMain, e.Value = uint64(i), make([]byte, rnd.IntN(90))
				if e.OrderKey--; pushLast {
					e.OrderKey += 2
				}
				w.models[0].list = append(w.models[0].list, e)
				w.f.Push(w.roots[0], pushLast, &e)
			}
			if !pushLast {
				slices.Reverse(w.models[0].list)
			}
			if got, want := w.f.Bytes(*w.roots[0]), int64(n*57); got > want {
				t.Errorf("push last %t: %d bytes, want at most %d", pushLast, got, want)
			}
			for len(w.models[0].list) > 0 {
				wrong := w.check() + w.models[0].differs(w.f, *w.roots[0])
				if wrong += w.queue(0, 1999, popLast, true, e); wrong != "" {
					t.Fatalf("push last %t, pop last %t: %s", pushLast, popLast, wrong)
				}
			}
			if wrong := w.finish(); wrong != "" {
				t.Error(wrong)
			}
		}
	}
}

// TestReleaseCostsTheDifference: releasing a clone of a large tree visits only the nodes that
// differ.
func TestReleaseCostsTheDifference(t *testing.T) {
	w := newWorld(false)
	w.add(Make(Scored), &model{layout: Scored})
	for i := range uint64(200_000) {
		w.f.Put(w.roots[0], &Entry{OrderKey: i * 7, Name: []byte("member")})
	}
	before := w.f.leafArena.Stats().UsedSlots
	clone := w.f.Clone(*w.roots[0])
	for i := range uint64(10) {
		w.f.Put(w.roots[0], &Entry{OrderKey: i * 100_000, Name: []byte("other")})
	}
	if more := w.f.leafArena.Stats().UsedSlots - before; more > 20 {
		t.Errorf("ten writes copied %d leaves", more)
	}
	allocs := testing.AllocsPerRun(1, func() { w.f.Release(&clone) })
	if wrong := w.check(); wrong != "" || allocs > 1 {
		t.Errorf("release: %s, %v allocations", wrong, allocs)
	}
	if wrong := w.finish(); wrong != "" {
		t.Error(wrong)
	}
}

// TestShrunkTreeIsSmall deletes nearly all of a large tree while a clone is held. The clone must
// not change.
func TestShrunkTreeIsSmall(t *testing.T) {
	const n, left = 100_000, 1000
	for name, l := range layouts {
		w := newWorld(false)
		w.add(Make(l), &model{layout: l})
		e := Entry{Name: []byte("n"), Value: []byte("0123456789")}
		for i := range uint64(n) {
			e.OrderKey, e.RevMain = i, i
			w.f.Put(w.roots[0], &e)
			w.models[0].list = append(w.models[0].list, Entry{OrderKey: i, Name: e.Name, Value: e.Value, RevMain: i})
			if l == Scored {
				w.models[0].list[i].RevMain = 0
			}
		}
		full := w.f.Bytes(*w.roots[0])
		w.add(w.f.Clone(*w.roots[0]), w.models[0])
		for _, i := range rand.New(rand.NewPCG(1, 2)).Perm(n)[left:] {
			w.f.Delete(w.roots[0], uint64(i), e.Name)
		}
		if got, limit := w.f.Bytes(*w.roots[0]), full*left/n*2; got > limit {
			t.Errorf("%s: %d of %d entries take %d bytes of %d, want at most %d", name, left, n, got, full, limit)
		}
		if wrong := w.models[1].differs(w.f, *w.roots[1]); wrong != "" {
			t.Errorf("%s: the clone: %s", name, wrong)
		}
		if wrong := w.check(); wrong != "" {
			t.Errorf("%s: %s", name, wrong)
		}
		if wrong := w.finish(); wrong != "" {
			t.Errorf("%s: %s", name, wrong)
		}
	}
}

// TestTakeFirstOfMany frees a tree of several levels in steps, both while a clone exists and after
// it is released.
func TestTakeFirstOfMany(t *testing.T) {
	const n, step = 150_000, 17_777
	for _, pinned := range []bool{true, false} {
		w := newWorld(false)
		w.add(Make(Hashed), &model{layout: Hashed})
		e := Entry{Name: []byte("name"), Value: []byte("0123456789")}
		for i := range uint64(n) {
			e.OrderKey = i
			w.f.Put(w.roots[0], &e)
		}
		if pinned {
			w.add(w.f.Clone(*w.roots[0]), nil)
		}
		for at := 0; at < n; at += step {
			if got := w.f.TakeFirst(w.roots[0], step, nil); got != min(step, n-at) {
				t.Fatalf("TakeFirst of %d = %d", n-at, got)
			}
			if e, ok := w.f.At(*w.roots[0], 0); ok && e.OrderKey != uint64(at+step) {
				t.Fatalf("the first of the rest is %s, want %d", show(&e), at+step)
			}
			if wrong := w.check(); wrong != "" {
				t.Fatalf("%d taken: %s", at+step, wrong)
			}
		}
		if pinned {
			if e, _ := w.f.At(*w.roots[1], n-1); w.f.Len(*w.roots[1]) != n || e.OrderKey != n-1 {
				t.Errorf("the clone has %d entries and ends with %s", w.f.Len(*w.roots[1]), show(&e))
			}
		}
		if wrong := w.finish(); wrong != "" {
			t.Error(wrong)
		}
	}
}
