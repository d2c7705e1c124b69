package lease

import (
	"cmp"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
)

// pair is a deadline and an id of the dumb queue, a slice that is sorted when asked.
type pair struct {
	deadline int64
	id       uint64
}

func TestQueueAgainstSlice(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	q := NewQueue[uint32]()
	anyDeadline := func() int64 { return r.Int64N(7) + (r.Int64N(7)-1)*(1<<32-3) } // on both sides of the ends of epochs
	var slow []pair
	for range 5000 {
		p := pair{anyDeadline(), r.Uint64N(20)}
		slow = slices.DeleteFunc(slow, func(o pair) bool { return o == p })
		if r.IntN(2) == 0 {
			q.Add(p.deadline, uint32(p.id))
			slow = append(slow, p)
		} else {
			q.Remove(p.deadline, uint32(p.id))
		}
		slices.SortFunc(slow, func(a, b pair) int {
			return cmp.Or(cmp.Compare(a.deadline, b.deadline), cmp.Compare(a.id, b.id))
		})
		if q.Len() != len(slow) {
			t.Fatalf("Len() = %d, want %d", q.Len(), len(slow))
		}
		if next, ok := q.Next(); ok != (len(slow) > 0) || ok && next != slow[0].deadline {
			t.Fatalf("Next() = %d, %v, want the first of %v", next, ok, slow)
		}
		now, limit := anyDeadline(), 1+r.IntN(1000)
		var got, want []pair
		q.Due(now, func(deadline int64, id uint32) bool {
			got = append(got, pair{deadline, uint64(id)})
			return len(got) < limit
		})
		for _, p := range slow {
			if p.deadline <= now && len(want) < limit {
				want = append(want, p)
			}
		}
		if !slices.Equal(got, want) {
			t.Fatalf("Due(%d) = %v, want %v", now, got, want)
		}
	}
}

// TestLargeQueueAgainstMap: a queue with several levels, which grows, is moved to later deadlines
// and shrinks to nothing, by turns in order and not.
func TestLargeQueueAgainstMap(t *testing.T) {
	r := rand.New(rand.NewPCG(5, 6))
	q, slow := NewQueue[uint32](), map[uint32]int64{}
	const ids = 30_000
	now := int64(0)
	check := func() {
		t.Helper()
		var got, want []pair
		for id, deadline := range slow {
			want = append(want, pair{deadline, uint64(id)})
		}
		slices.SortFunc(want, func(a, b pair) int {
			return cmp.Or(cmp.Compare(a.deadline, b.deadline), cmp.Compare(a.id, b.id))
		})
		q.Due(1<<62, func(deadline int64, id uint32) bool {
			got = append(got, pair{deadline, uint64(id)})
			return true
		})
		if !slices.Equal(got, want) || q.Len() != len(want) {
			t.Fatalf("%d of %d deadlines, which differ from those of the map", q.Len(), len(want))
		}
		if next, ok := q.Next(); ok != (len(want) > 0) || ok && next != want[0].deadline {
			t.Fatalf("Next() = %d, %v with %d deadlines", next, ok, len(want))
		}
	}
	move := func(id uint32, deadline int64) {
		if old, found := slow[id]; found {
			q.Remove(old, id)
		}
		q.Add(deadline, id)
		slow[id] = deadline
	}
	for round := range 4 {
		for i := range 2 * ids {
			now += int64(i % 2)
			id := r.Uint32N(ids)
			switch round % 2 {
			case 0:
				move(id, now+60_000)
			default:
				move(id, r.Int64N(1000)<<(16*(round-1))) // in one epoch, and later in a thousand
			}
		}
		check()
		left := len(slow) / 50 * (round % 3)
		for _, id := range slices.Sorted(maps.Keys(slow)) {
			if len(slow) == left {
				break
			}
			q.Remove(slow[id], id)
			delete(slow, id)
		}
		check()
	}
}

// BenchmarkQueueMove moves one of 100,000 deadlines to the end, as EXPIRE does.
func BenchmarkQueueMove(b *testing.B) {
	q, at := NewQueue[uint32](), make([]int64, 100_000)
	for i := range at {
		at[i] = int64(i / 100)
		q.Add(at[i], uint32(i))
	}
	seed, now := uint64(1), int64(1000)
	for i := 0; b.Loop(); i++ {
		seed = seed*6364136223846793005 + 1442695040888963407
		id := uint32(seed >> 33 % uint64(len(at)))
		q.Remove(at[id], id)
		at[id] = now + int64(i/100)
		q.Add(at[id], id)
	}
}

// hanging is an attachment of the dumb table.
type hanging struct {
	id         uint64
	group, ref uint32
}

func TestAttachmentsAgainstMap(t *testing.T) {
	r := rand.New(rand.NewPCG(3, 4))
	table, slow := NewTable(), map[hanging]bool{}
	for range 5000 {
		h := hanging{r.Uint64N(4), r.Uint32N(3), r.Uint32N(10)}
		switch r.IntN(20) {
		case 0:
			table.Drop(h.group)
			for o := range slow {
				if o.group == h.group {
					delete(slow, o)
				}
			}
		case 1, 2, 3, 4, 5, 6, 7, 8:
			table.Detach(h.id, h.group, h.ref)
			delete(slow, h)
		default:
			table.Attach(h.id, h.group, h.ref)
			slow[h] = true
		}
		var want, groups []uint32
		inGroup := 0
		for o := range slow {
			groups = append(groups, o.group)
			if o.id == h.id {
				want = append(want, o.ref)
				if o.group == h.group {
					inGroup++
				}
			}
		}
		got := table.Refs(h.id)
		slices.Sort(got)
		slices.Sort(want)
		slices.Sort(groups)
		if !slices.Equal(got, want) || table.Attached(h.id, h.group) != inGroup {
			t.Fatalf("Refs(%d) = %v, Attached = %d, want %v, %d", h.id, got, table.Attached(h.id, h.group), want, inGroup)
		}
		if got := table.Groups(); !slices.Equal(got, slices.Compact(groups)) {
			t.Fatalf("Groups() = %v, want %v", got, groups)
		}
	}
}

func TestPutMovesDeadline(t *testing.T) {
	table := NewTable()
	table.Put(7, 100, 1100)
	table.Put(3, 50, 1050)
	table.Put(7, 100, 1020)
	if next, ok := table.Next(); next != 1020 || !ok {
		t.Errorf("Next() = %d, %v, want 1020", next, ok)
	}
	var due []uint64
	table.Due(1050, func(l *Lease) bool { due = append(due, l.ID); return true })
	if !slices.Equal(due, []uint64{7, 3}) {
		t.Errorf("Due(1050) = %v, want 7 3", due)
	}
	table.Delete(7)
	table.Delete(7)
	if table.Lookup(7) != nil || !slices.Equal(table.IDs(), []uint64{3}) || table.Len() != 1 {
		t.Errorf("after Delete(7) there are %v", table.IDs())
	}
	if next, _ := table.Next(); next != 1050 {
		t.Errorf("Next() = %d, want 1050", next)
	}
}

// TestEndedLeaseIsNeverDue: a lease that was renewed and then revoked leaves no deadline behind,
// for which Due would find no lease.
func TestEndedLeaseIsNeverDue(t *testing.T) {
	table := NewTable()
	table.Put(7, 100, 1100)
	table.Put(7, 100, 1150) // KEEPALIVE
	table.Delete(7)
	if next, ok := table.Next(); ok {
		t.Errorf("Next() = %d without a lease", next)
	}
	table.Due(2000, func(l *Lease) bool { t.Errorf("Due(2000) finds %v", l); return true })
}
