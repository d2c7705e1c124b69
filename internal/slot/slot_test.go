package slot

import (
	"encoding/json"
	"math/rand/v2"
	"testing"
)

func randomSet(rng *rand.Rand) (s Set, model [Count]bool) {
	for range rng.IntN(6) {
		first := rng.IntN(Count)
		last := min(first+rng.IntN(1<<rng.IntN(14)), Count-1)
		s.AddRange(first, last)
		for n := first; n <= last; n++ {
			model[n] = true
		}
	}
	return s, model
}

func TestSetsAndSpansAgainstArrays(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	lists := [2]Spans{{{Last: Count - 1}}, {{Last: Count - 1}}}
	var epochs [Count]uint64
	for epoch := uint64(1); epoch < 40; epoch++ {
		s, model := randomSet(rng)
		var read Set
		if err := read.UnmarshalText([]byte(s.String())); err != nil || read != s {
			t.Fatalf("%s is read as %s, %v", s, read, err)
		}
		lists[epoch%2] = lists[epoch%2].assign(s, Span{Owner: epoch, Epoch: epoch})
		merged, low, seen := lists[0].Merge(lists[1]), s.Lowest(100), 0
		for n, in := range &model {
			if in {
				epochs[n], seen = epoch, seen+1
			}
			if s.Has(n) != in || low.Has(n) != (in && seen <= 100) || merged.At(n).Epoch != epochs[n] {
				t.Fatalf("slot %d of %s: lowest %s, span %v, want epoch %d", n, s, low, merged.At(n), epochs[n])
			}
		}
		if !merged.valid() || merged.Of(epoch) != s || s.Len() != seen {
			t.Fatalf("%s, with %d slots, comes to %v", s, seen, merged)
		}
	}
	for _, text := range []string{"16384", "2-1", "1,", "-1", "a", "1-2-3"} {
		if new(Set).UnmarshalText([]byte(text)) == nil {
			t.Errorf("%q is taken for slots", text)
		}
	}
}

// cluster returns the tables of shards 1 to n. The first has all slots.
func cluster(t testing.TB, n uint64) []*Table {
	must := func(table *Table, c Change) *Table {
		next, err := table.Apply(&c, ApplyContext{})
		if err != nil {
			t.Fatal(err)
		}
		return next
	}
	list := []*Table{must(nil, Change{Op: CreateCluster, Shard: 1})}
	for id := uint64(2); id <= n; id++ {
		list[0] = must(list[0], Change{Op: AddShard, Shard: id})
	}
	for id := uint64(2); id <= n; id++ {
		list = append(list, must(nil, Change{Op: JoinCluster, Shard: id, Table: list[0]}))
	}
	return list
}

func TestShardsMax(t *testing.T) {
	table := cluster(t, 1)[0]
	for id := uint64(2); id <= ShardsMax+1; id++ {
		var err error
		if table, err = table.Apply(&Change{Op: AddShard, Shard: id}, ApplyContext{}); (err != nil) != (id > ShardsMax) {
			t.Fatalf("shard %d: %v", id, err)
		}
	}
}

const modelSlots = 3

// proposal is a proposed change. It may be applied at any later time, and any number of times.
type proposal struct {
	to     int
	change Change
	values [modelSlots]int // for CommitImport: the source's values at HandOff
}

// world has three shards. Each slot has one counter, which its owner keeps incrementing.
type world struct {
	rng       *rand.Rand
	tables    []*Table
	values    [3][modelSlots]int
	proposals []proposal
	done      map[ChangeOp]int
}

// propose does what the jobs of a shard's leader may do.
func (w *world) propose(i int) {
	t, other := w.tables[i], w.rng.IntN(len(w.tables))
	send := func(to int, c Change) { w.proposals = append(w.proposals, proposal{to: to, change: c}) }
	switch n, slots := w.rng.IntN(8), t.Fetchable(uint64(other+1)); {
	case n == 0:
		send(i, Change{Op: RequestSlots, Slots: Range(w.rng.IntN(modelSlots), w.rng.IntN(modelSlots))})
	case n == 1:
		send(i, Change{Op: MergeTable, Table: w.tables[other]})
	case n == 2 && t.Handoff != nil:
		send(int(t.Handoff.Peer-1), Change{
			Op: AbortImport, Number: t.Handoff.Number, Shard: t.Self, Slots: t.Handoff.Slots, Epoch: t.Handoff.Epoch,
		})
	case n == 3:
		send(i, Change{Op: SweepDone, Slots: t.Stale, Count: t.Sweeps})
	case n == 4 && t.Import != nil && other == 0:
		send(i, Change{Op: AbortImport, Number: t.Import.Number})
	case t.Import != nil:
		send(int(t.Import.Peer-1), Change{
			Op: HandOff, Shard: t.Self, Number: t.Import.Number, Slots: t.Import.Slots, Epoch: t.Import.Epoch, Revision: t.Import.Revision,
		})
	case !slots.Empty():
		send(i, Change{Op: BeginImport, Shard: uint64(other + 1), Slots: slots, Epoch: t.Spans.Epoch(slots)})
	}
}

// deliver applies a proposal, and proposes what follows from the reply.
func (w *world) deliver(l proposal) {
	c, old := &l.change, w.tables[l.to]
	t, err := old.Apply(c, ApplyContext{Random: w.rng.Uint64()})
	if err != nil {
		return
	}
	w.tables[l.to] = t
	w.done[c.Op]++
	for n := range modelSlots {
		if c.Op == CommitImport && old.Import.Slots.Has(n) {
			w.values[l.to][n] = l.values[n]
		} else if t.Stale.Has(n) {
			w.values[l.to][n] = 0
		}
	}
	if c.Op == HandOff {
		w.proposals = append(w.proposals, proposal{int(c.Shard - 1), Change{Op: CommitImport, Number: c.Number}, w.values[l.to]})
	} else if c.Op == AbortImport && c.Shard != 0 && t.Spans.Epoch(c.Slots) <= c.Epoch {
		w.proposals = append(w.proposals, proposal{to: int(c.Shard - 1), change: Change{Op: AbortHandoff, Number: c.Number}})
	}
}

// TestMoves loses, delays and repeats changes. No two shards may serve a slot, its owner must have
// every write, and no slot may stay without an owner.
func TestMoves(t *testing.T) {
	const steps, unservedMax = 20_000, 2000
	w := &world{rng: rand.New(rand.NewPCG(3, 4)), tables: cluster(t, 3), done: map[ChangeOp]int{}, proposals: make([]proposal, 1, steps)}
	var written, served [modelSlots]int
	for step := range steps {
		w.propose(w.rng.IntN(3))
		w.deliver(w.proposals[max(0, len(w.proposals)-1-w.rng.IntN(1<<w.rng.IntN(9)))])
		for n := range modelSlots {
			want := written[n]
			for i, table := range w.tables {
				if !table.Serves(n) {
					continue
				}
				if written[n] != want || w.values[i][n] != want {
					t.Fatalf("step %d: shard %d serves slot %d with %d of %d writes: %s",
						step, i+1, n, w.values[i][n], written[n], Encode(w.tables))
				}
				written[n], w.values[i][n], served[n] = want+1, want+1, step
			}
			if step-served[n] > unservedMax {
				t.Fatalf("step %d: nobody serves slot %d: %s", step, n, Encode(w.tables))
			}
		}
	}
	if w.done[CommitImport] < 50 || w.done[AbortHandoff] < 20 {
		t.Errorf("too little has happened: %v", w.done)
	}
}

// FuzzChange: no change makes a table that cannot be read again.
func FuzzChange(f *testing.F) {
	tables := cluster(f, 2)
	for _, op := range []ChangeOp{JoinCluster, MergeTable, RequestSlots, HandOff, ForceRemove, SetAddresses} {
		f.Add(Encode(Change{Op: op, Shard: 2, Table: tables[1], Slots: Range(1, 9), Epoch: 1, Revision: 1}))
	}
	f.Fuzz(func(t *testing.T, text []byte) {
		var c Change
		if json.Unmarshal(text, &c) != nil {
			return
		}
		for _, table := range append(tables, nil) {
			next, _ := table.Apply(&c, ApplyContext{})
			var read *Table
			if err := json.Unmarshal(Encode(next), &read); err != nil || read.Served() != next.Served() {
				t.Errorf("%s: %v", Encode(next), err)
			}
		}
	})
}
