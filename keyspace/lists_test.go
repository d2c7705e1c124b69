package keyspace

import (
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"

	"github.com/redoubt-db/redoubt/mvcc"
)

// change is apply for the list l. It returns the number of changes.
func (r *rig) change(fn func(l *ListWriter)) (n int) {
	r.apply(1000, func(tx *Tx) {
		l, err := tx.List([]byte("l"))
		if err != nil {
			r.t.Fatal(err)
		}
		fn(&l)
		n = len(tx.Changes())
	})
	return n
}

// itemsAt returns the items of the list l at a revision.
func (r *rig) itemsAt(rev uint64) (items []string) {
	v, err := r.space.At(0, rev)
	if err != nil {
		r.t.Fatal(err)
	}
	c, ok, _ := v.Elements([]byte("l"), mvcc.List)
	if ok {
		c.Ascend(0, func(e *mvcc.Element) bool {
			items = append(items, string(v.ElementValue(&c, e)))
			return true
		})
	}
	return items
}

// pushed makes l a list of the numbers below n.
func (r *rig) pushed(n int) {
	r.change(func(l *ListWriter) {
		for i := range n {
			l.Push(Right, strconv.AppendInt(nil, int64(i), 10))
		}
	})
}

// listModel compares a list with a plain slice. Items are distinct numbers, except a few that LREM
// removes.
type listModel struct {
	rand *rand.Rand
	want []string
	next int
	last string // the item inserted last; the next one usually goes next to it
}

func (m *listModel) step(l *ListWriter) {
	m.next++
	item, at := strconv.Itoa(m.next), m.rand.IntN(len(m.want))
	switch m.rand.IntN(100) {
	case 0:
		l.Push(Left, []byte(item))
		m.want = slices.Insert(m.want, 0, item)
	case 1:
		l.Push(Right, []byte(item))
		m.want = append(m.want, item)
	case 2:
		l.Set(int64(at), []byte(item))
		m.want[at] = item
	case 3:
		l.Remove(1, []byte(m.want[at]))
		m.want = slices.Delete(m.want, at, at+1)
	default:
		m.insert(l, item)
	}
}

func (m *listModel) insert(l *ListWriter, item string) {
	at := slices.Index(m.want, m.last)
	if at < 0 || m.rand.IntN(500) == 0 {
		at = m.rand.IntN(len(m.want))
	}
	before := m.rand.IntN(2) == 0
	l.Insert(before, []byte(m.want[at]), []byte(item))
	if !before {
		at++
	}
	m.want, m.last = slices.Insert(m.want, at, item), item
}

// TestListModel: wherever items are inserted, the order is that of a slice. That also holds at old
// revisions, and after a restart.
func TestListModel(t *testing.T) {
	seeds := uint64(3)
	if testing.Short() { // with the race detector, which makes a seed take 14 s
		seeds = 1
	}
	for seed := range seeds {
		r := newRig(t, seed)
		r.pushed(700)
		m := &listModel{rand: rand.New(rand.NewPCG(seed, 9)), want: r.itemsAt(r.store.Revision()), next: 1000}
		history, maxChanges := map[uint64][]string{}, 0
		for range 100 {
			maxChanges = max(maxChanges, r.change(func(l *ListWriter) {
				for range 20 {
					m.step(l)
				}
			}))
			history[r.store.Revision()] = slices.Clone(m.want)
		}
		if maxChanges < 100 {
			t.Errorf("seed %d: at most %d changes of 20 commands: no items had to move", seed, maxChanges)
		}
		r.restart()
		for rev, want := range history {
			if got := r.itemsAt(rev); !slices.Equal(got, want) {
				t.Fatalf("seed %d: at %d the list is\n%s, want\n%s", seed, rev, got, want)
			}
		}
	}
}

// TestInsertMovesFew: the cost of an insert does not depend on the length of the list or on earlier
// inserts.
func TestInsertMovesFew(t *testing.T) {
	sides := rand.New(rand.NewPCG(1, 1))
	for _, c := range []struct {
		name       string
		before     func() bool
		maxChanges int // changes by one insert
	}{
		{"before the last", func() bool { return true }, 1},
		{"behind the last", func() bool { return false }, 1},
		{"on either side of the last", func() bool { return sides.IntN(2) == 0 }, 1 + 2*2*rebalanceRadius},
	} {
		r := newRig(t, 1)
		r.pushed(20_000)
		pivot := []byte("600")
		for i := range 1000 {
			item := fmt.Appendf(nil, "new%d", i)
			if n := r.change(func(l *ListWriter) { l.Insert(c.before(), pivot, item) }); n > c.maxChanges {
				t.Fatalf("item %d inserted %s makes %d changes, want at most %d", i, c.name, n, c.maxChanges)
			}
			pivot = item
		}
	}
}

// TestRebalanceWidens: if there is no space among the nearest items, more of them move, but no more
// than necessary.
func TestRebalanceWidens(t *testing.T) {
	r := newRig(t, 1)
	r.pushed(6000)
	crowd := make([]byte, fractionMax)
	r.change(func(l *ListWriter) {
		for i := range 1500 { // after item 2999, as close as possible
			binary.BigEndian.PutUint32(crowd[fractionMax-digitBytes:], uint32(i+1))
			l.put(mvcc.Element{OrderKey: listMiddle + 2999, Name: crowd, Value: fmt.Appendf(nil, "crowd%d", i)})
		}
	})
	want := slices.Insert(r.itemsAt(r.store.Revision()), 3750, "new")
	n := r.change(func(l *ListWriter) { l.insertAt(3750, []byte("new")) })
	if maxChanges := 1 + 2*2*4*rebalanceRadius; n != maxChanges {
		t.Errorf("%d changes, want %d", n, maxChanges)
	}
	if got := r.itemsAt(r.store.Revision()); !slices.Equal(got, want) {
		t.Errorf("the list is\n%s, want\n%s", got, want)
	}
}

// TestSpread: positions are in order, lie between the two given ones, and have no trailing zeros.
func TestSpread(t *testing.T) {
	rnd := rand.New(rand.NewPCG(1, 1))
	pos := func() mvcc.Element {
		e := mvcc.Element{OrderKey: listMiddle + rnd.Uint64N(3)}
		for range rnd.IntN(4) {
			e.Name = binary.BigEndian.AppendUint32(e.Name, []uint32{0, 1, 2, 1<<32 - 1, rnd.Uint32()}[rnd.IntN(5)])
		}
		e.Name = trimZeroDigits(e.Name)
		return e
	}
	for range 20_000 {
		low, high := pos(), pos()
		if comparePositions(low, high) >= 0 {
			continue
		}
		n := 1 + rnd.IntN(9)
		list := append([]mvcc.Element{low}, spread(low, high, n, 8)...)
		if list = append(list, high); len(list) != n+2 {
			t.Fatalf("%d places between %x and %x, want %d", len(list)-2, low, high, n)
		}
		for i := range list[1:] {
			if comparePositions(list[i], list[i+1]) >= 0 || len(trimZeroDigits(list[i].Name)) != len(list[i].Name) {
				t.Fatalf("%d places between %x and %x: %x", n, low, high, list)
			}
		}
	}
	if got := spread(mvcc.Element{}, mvcc.Element{Name: []byte{0, 0, 0, 0, 0, 0, 0, 9}}, 9, 2); got != nil {
		t.Errorf("nine places in two digits, where eight are free: %x", got)
	}
}

func comparePositions(a, b mvcc.Element) int {
	if a.OrderKey != b.OrderKey {
		return int(int64(a.OrderKey - b.OrderKey))
	}
	return slices.Compare(a.Name, b.Name)
}
