package subscribers

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/redoubt-db/redoubt/mvcc"
)

// model is a Table without rows.
type model struct {
	epochs map[uint64]uint64
	counts map[uint64]map[Topic]uint32
}

func (m model) apply(r Report) bool {
	switch {
	case r.Op == Begin:
		m.epochs[r.NodeID], m.counts[r.NodeID] = r.Epoch, map[Topic]uint32{}
	case m.epochs[r.NodeID] != r.Epoch:
		return false
	case r.Op == Update:
		m.epochs[r.NodeID] = NextEpoch(r.Epoch)
	default:
		delete(m.epochs, r.NodeID)
		delete(m.counts, r.NodeID)
	}
	for _, c := range r.Counts {
		m.counts[r.NodeID][c.Topic] = c.Subscribers
	}
	return true
}

func (m model) count(kind Kind, name string) (n int64) {
	for _, counts := range m.counts {
		n += int64(counts[Topic{kind, name}])
	}
	return n
}

func TestTableAgreesWithModelAcrossRestarts(t *testing.T) {
	random, names := rand.New(rand.NewPCG(1, 1)), []string{"a", "a*", "ab", "b"}
	m, disk, index := model{map[uint64]uint64{}, map[uint64]map[Topic]uint32{}}, vfs.NewMem(), uint64(0)
	check := func(err error) {
		if t.Helper(); err != nil {
			t.Fatal(err)
		}
	}
	for range 30 {
		store, err := mvcc.Open(mvcc.Options{FS: disk, Dir: "data"})
		check(err)
		table, err := Load(store)
		check(err)
		for range 10 {
			r := Report{Op: []Op{Begin, Update, Update, Update, End}[random.IntN(5)], NodeID: random.Uint64N(3)}
			if r.Epoch = m.epochs[r.NodeID]; r.Epoch == 0 || random.IntN(5) == 0 {
				r.Epoch = random.Uint64() | 1
			}
			for r.Op != End && random.IntN(5) > 0 {
				r.Counts = append(r.Counts, Count{Topic{Kind(random.IntN(int(Kinds))), names[random.IntN(len(names))]}, random.Uint32N(3)})
			}
			r, err := Decode(r.Encode())
			check(err)
			batch := store.Begin()
			if got, want := table.Apply(batch, r), m.apply(r); got != want || !maps.Equal(table.Epochs(), m.epochs) {
				t.Fatalf("Apply(%v) = %v with epochs %v, want %v with %v", r, got, table.Epochs(), want, m.epochs)
			}
			index++
			check(batch.Commit(index))
			got := fmt.Sprint(table.Receivers([]byte("ab"), false), table.Receivers([]byte("ab"), true))
			want := fmt.Sprint(m.count(Channel, "ab")+m.count(Pattern, "ab")+m.count(Pattern, "a*"), m.count(ShardChannel, "ab"))
			for kind := range Kinds {
				got += fmt.Sprint(table.Names(kind, []byte("a*")))
				want += fmt.Sprint(slices.DeleteFunc(slices.Clone(names[:3]), func(name string) bool { return m.count(kind, name) == 0 }))
			}
			if got != want {
				t.Fatalf("after report %d, the receivers and names are %s, want %s", index, got, want)
			}
		}
		check(store.Flush())
		check(store.Close())
	}
}

func TestMapIsCopiedWhenAnEighthRemains(t *testing.T) {
	for peak, want := range map[int][]int{shrinkLenMin - 1: nil, 8 * shrinkLenMin: {shrinkLenMin}, shrinkLenMin: {shrinkLenMin / 8}} {
		table, begin := Table{members: map[uint64]*memberCounts{}}, Report{Op: Begin}
		for i := range peak + 1 { // the peak is recorded after the first deletion
			begin.Counts = append(begin.Counts, Count{Topic{Channel, fmt.Sprint(i)}, 1})
		}
		table.update(begin)
		var copiedLens []int
		for _, c := range begin.Counts {
			before := reflect.ValueOf(table.members[0].counts[Channel])
			table.update(Report{Op: Update, Counts: []Count{{Topic: c.Topic}}})
			if after := reflect.ValueOf(table.members[0].counts[Channel]); after.Pointer() != before.Pointer() {
				copiedLens = append(copiedLens, after.Len())
			}
		}
		if !slices.Equal(copiedLens, want) {
			t.Errorf("a map of %d names is copied at the lengths %v, want %v", peak, copiedLens, want)
		}
	}
}
