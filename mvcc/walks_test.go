package mvcc

import (
	"slices"
	"strings"
	"testing"
)

// TestWalksAgainstModel compares the special walks of a store with the model, at every revision.
func TestWalksAgainstModel(t *testing.T) {
	si := newSim(t, 1)
	for range 30 {
		si.grow(15)
		for main := si.s.Compacted(); main <= si.s.Revision(); main++ {
			for db := range uint32(3) {
				si.checkStrings(main, db)
				si.checkBindings(main, db)
			}
		}
		si.checkNextKey()
		si.checkOffloadPrefix()
	}
}

func (si *sim) checkStrings(main uint64, db uint32) {
	v, state := must2(si.s.At(main)), si.states[main]
	ks, from, to := state.keyspace(db), simKeys[si.rnd.IntN(len(simKeys))], simKeys[si.rnd.IntN(len(simKeys))]
	var got, want []string
	for _, key := range slices.Sorted(slices.Values(simKeys)) {
		if version, live := state.get(ks, key); live && version.attr.Type == String && key >= from && (key < to || to == "") {
			want = append(want, key)
		}
	}
	for next := []byte(from); next != nil; {
		before := len(got)
		next = v.Strings(ks, next, []byte(to), 3, func(it *Item) bool { got = append(got, string(it.Key)); return false })
		if len(got) > before+1 {
			si.t.Fatalf("the walk has not stopped at %q", got[before])
		}
	}
	if n, _ := v.CountStrings(ks, []byte(from), []byte(to), 1000); !slices.Equal(got, want) || int(n) != len(want) {
		si.t.Fatalf("revision %d has %d strings from %.10q to %.10q: %.10q, want %.10q", main, n, from, to, got, want)
	}
}

func (si *sim) checkBindings(main uint64, db uint32) {
	for from := si.s.Compacted(); from <= main; from++ {
		got := must2(si.s.At(main)).Bindings(db, from)
		if got[0].Keyspace != si.states[from].keyspace(db) || got[len(got)-1].Keyspace != si.states[main].keyspace(db) {
			si.t.Fatalf("from revision %d to %d, database %d has the bindings %v", from, main, db, got)
		}
	}
}

func (si *sim) checkNextKey() {
	var got []uint32
	for ref := si.s.NextKey(0); ref != 0; ref = si.s.NextKey(ref) {
		got = append(got, uint32(ref))
	}
	want := slices.DeleteFunc(allCells(si.s), func(ref uint32) bool { return !si.s.cell(ref).live() })
	if slices.Sort(want); !slices.Equal(slices.Sorted(slices.Values(got)), want) {
		si.t.Fatalf("NextKey visits %v, want %v", got, want)
	}
}

func (si *sim) checkOffloadPrefix() {
	const prefix = "key:1"
	v, ks, want := si.s.View(), si.now.keyspace(0), map[string]bool{}
	v.Ascend(ks, nil, func(it Item) bool {
		want[string(it.Key)] = it.ValueOnDisk || it.ValueLen > tinyMax && strings.HasPrefix(string(it.Key), prefix)
		return true
	})
	(&Tx{store: si.s}).OffloadPrefix(ks, []byte(prefix))
	v.Ascend(ks, nil, func(it Item) bool {
		if it.ValueOnDisk != want[string(it.Key)] {
			si.t.Fatalf("ValueOnDisk of %.10q is %v", it.Key, it.ValueOnDisk)
		}
		return true
	})
}
