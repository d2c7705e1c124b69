package keyspace

import (
	"fmt"
	"slices"
	"strconv"
	"testing"

	"github.com/redoubt-db/redoubt/mvcc"
)

// TestTrimOfMany trims lists of many items, by one change for each end or item by item. The same
// items are left in both cases, at present and at each revision.
func TestTrimOfMany(t *testing.T) {
	const n = 5 * bulkTrimMin
	for _, semantics := range []SemanticsVersion{SemanticsOfBounds, SemanticsNewest} {
		for _, keep := range [][2]int{
			{0, 9}, {n - 10, n - 1}, {bulkTrimMin, n - 1 - bulkTrimMin}, {bulkTrimMin - 1, n - bulkTrimMin}, {300, 301}, {0, n - 1},
		} {
			r := newRig(t, 1)
			r.space.SetSemantics(semantics)
			r.pushed(n)
			full, all := r.store.Revision(), r.itemsAt(r.store.Revision())
			changes := r.change(func(l *ListWriter) { l.Trim(int64(keep[0]), int64(keep[1])) })
			trimmed, want := r.store.Revision(), slices.Clone(all[keep[0]:keep[1]+1])
			r.change(func(l *ListWriter) {
				l.Push(Left, []byte("first"))
				l.Push(Right, []byte("last"))
			})
			name := fmt.Sprintf("semantics %d, %v", semantics, keep)
			if gone := n - len(want); semantics == SemanticsOfBounds && changes != gone || semantics == SemanticsNewest &&
				changes > 2*bulkTrimMin {
				t.Errorf("%s: %d changes for %d items", name, changes, gone)
			}
			if got := r.itemsAt(trimmed); !slices.Equal(got, want) {
				t.Errorf("%s: the list is %v", name, got)
			}
			if got := r.itemsAt(full); !slices.Equal(got, all) {
				t.Errorf("%s: the list was %v", name, got)
			}
			if got := r.itemsAt(r.store.Revision()); !slices.Equal(got, slices.Concat([]string{"first"}, want, []string{"last"})) {
				t.Errorf("%s: later the list is %v", name, got)
			}
		}
	}
}

// TestHistoryOfTrim: HISTORY shows the removal of many items at once as one change, with their
// number.
func TestHistoryOfTrim(t *testing.T) {
	r := newRig(t, 1)
	r.space.SetSemantics(SemanticsNewest)
	r.pushed(1000)
	r.change(func(l *ListWriter) { l.Trim(500, -2) })
	r.store.RLock()
	defer r.store.RUnlock()
	v := r.space.View(0, 1000, 1000, true)
	list, ok, err := v.ElementHistory([]byte("l"), HistoryRange{FromRev: r.store.Revision()})
	var got []string
	for _, c := range list {
		got = append(got, strconv.Itoa(c.RemovedCount)+" at "+c.Rev.String()+", version "+strconv.FormatUint(c.KeyVersion, 10))
	}
	if want := []string{"1 at 2-0, version 1002", "500 at 2-1, version 1003"}; err != nil || !ok || !slices.Equal(got, want) {
		t.Errorf("history %q, %v, %v; want %q", got, ok, err, want)
	}
}

// TestStreamTrimOfMany: XTRIM by one change leaves the same entries, counters and last id as XTRIM
// by single entries.
func TestStreamTrimOfMany(t *testing.T) {
	var want string
	for _, semantics := range []SemanticsVersion{SemanticsOfBounds, SemanticsNewest} {
		r := newRig(t, 1)
		r.space.SetSemantics(semantics)
		stream := func(fn func(s *StreamWriter)) {
			r.apply(1000, func(tx *Tx) {
				s, err := tx.Stream([]byte("s"))
				if err != nil {
					t.Fatal(err)
				}
				fn(&s)
			})
		}
		stream(func(s *StreamWriter) {
			for i := range uint64(1000) {
				s.Add(StreamID{i + 1, 0}, [][]byte{[]byte("f"), []byte("v")})
			}
		})
		stream(func(s *StreamWriter) { s.Trim(&StreamTrimOptions{MaxLen: 7}) })
		stream(func(s *StreamWriter) {
			s.Trim(&StreamTrimOptions{MaxLen: 0})
			s.Add(StreamID{2000, 1}, [][]byte{[]byte("f"), []byte("w")})
		})
		got := ""
		for rev := uint64(1); rev <= r.store.Revision(); rev++ {
			v, err := r.space.At(0, rev)
			if err != nil {
				t.Fatal(err)
			}
			c, _, _ := v.Elements([]byte("s"), mvcc.Stream)
			got += fmt.Sprint(c.Len(), " ")
			c.Ascend(0, func(e *mvcc.Element) bool {
				got += fmt.Sprintf("%d-%q ", e.OrderKey, e.Name)
				return e.OrderKey%100 != 0
			})
		}
		if want == "" {
			want = got
		}
		if got != want {
			t.Errorf("semantics %d: %s\nwant %s", semantics, got, want)
		}
	}
}

func TestNewestHistoryOfTrim(t *testing.T) {
	r := newRig(t, 1)
	r.space.SetSemantics(SemanticsNewest)
	for i := range 200 {
		r.change(func(l *ListWriter) {
			for j := range 100 {
				l.Push(Right, fmt.Appendf(nil, "%d-%d", i, j))
			}
		})
	}
	r.change(func(l *ListWriter) { l.Trim(-1000, -1) })
	r.store.RLock()
	defer r.store.RUnlock()
	v := r.space.View(0, 1000, 1000, true)
	list, ok, err := v.ElementHistory([]byte("l"), HistoryRange{NewestFirst: true, VersionsMax: 2})
	if err != nil || !ok || len(list) != 2 || list[0].RemovedCount != 19_000 || string(list[1].Element.Value) != "199-99" {
		t.Errorf("history %+v, %v, %v", list, ok, err)
	}
}
