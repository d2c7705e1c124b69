package mvcc

import (
	"errors"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// changeSim is a sim that notes the changes of each request, as apply passes them to its listener.
type changeSim struct {
	*sim
	noted []string // every change that the log is to show, in order
	revs  []Revision
	bound map[uint32]KeyspaceID
	seen  map[KeyspaceID]bool // that a database was bound to
}

// request has one new request applied.
func (cs *changeSim) request() {
	before := cs.s.currentRev
	cs.sim.grow(1)
	if cs.s.currentRev == before {
		return
	}
	first := true
	for _, c := range cs.s.batch.tx.changes {
		db := uint32(math.MaxUint32)
		for d := range uint32(4) {
			if ks, ok := cs.bound[d]; ok && ks == c.Keyspace || !ok && originalKeyspace(d) == c.Keyspace {
				db = d
			}
		}
		if c.Kind == ChangeBind {
			cs.bound[c.Database] = c.Keyspace
			db = c.Database
			old := c.Keyspace < firstFlushSpace || cs.seen[c.Keyspace] // so two databases are exchanged, which is one change
			cs.seen[c.Keyspace] = true
			if old {
				if first = !first; !first {
					continue
				}
			}
		}
		if !c.IsStreamMeta {
			cs.note(c.Rev, c.Kind, db, c.Key, c.ElementName)
		}
	}
}

func (cs *changeSim) note(rev Revision, kind ChangeKind, db uint32, key, name []byte) {
	cs.revs = append(cs.revs, rev)
	cs.noted = append(cs.noted, noteOf(rev, kind, db, key, name))
}

func noteOf(rev Revision, kind ChangeKind, db uint32, key, name []byte) string {
	return fmt.Sprintf("%v %d @%d %.20q %q", rev, kind, db, key, name)
}

// check reads the change feed from any position, in steps of any size.
func (cs *changeSim) check() {
	cs.t.Helper()
	compacted, current := cs.s.Compacted(), cs.s.Revision()
	after := Revision{compacted + cs.rnd.Uint64N(current-compacted+1), math.MaxUint32}
	if cs.rnd.IntN(3) == 0 {
		after.Sub = cs.rnd.Uint32N(4)
	}
	first, _ := slices.BinarySearchFunc(cs.revs, after, func(a, b Revision) int {
		if a.Compare(b) <= 0 {
			return -1
		}
		return 1
	})
	var got []string
	r := ChangeReader{Store: cs.s, WithOldValues: cs.rnd.IntN(2) == 0}
	at, then := after, rebuildFrom(cs.states[after.Main])
	for at != (Revision{current, math.MaxUint32}) {
		to, err := r.Read(at, 1+cs.rnd.IntN(40), 1+cs.rnd.IntN(5000), func(l *FeedChange) error {
			got = append(got, noteOf(l.Rev, l.Kind, l.Database, l.Key, l.Element.Name))
			if after.Sub == math.MaxUint32 {
				then.apply(l, &r)
			}
			return nil
		})
		if errors.Is(err, ErrCompacted) && after.Main == compacted && first < len(cs.revs) && cs.revs[first].Main == compacted {
			return // a part of the compacted revision is wanted
		}
		if err != nil || to < at.Main {
			cs.t.Fatalf("changes behind %v of %d..%d: up to %d, %v", at, compacted, current, to, err)
		}
		at = Revision{to, math.MaxUint32}
	}
	if want := cs.noted[first:]; !slices.Equal(got, want) {
		for i := range max(len(got), len(want)) {
			if i >= len(got) || i >= len(want) || got[i] != want[i] {
				cs.t.Fatalf("change %d behind %v, with %d compacted, is\n%v, want\n%v",
					i, after, compacted, got[min(i, len(got)):], want[min(i, len(want)):])
			}
		}
	}
	if after.Sub == math.MaxUint32 {
		if want := rebuildFrom(cs.states[current]); then.String() != want.String() {
			cs.t.Fatalf("rebuilt from %d to %d:\n%s\nwant\n%s", after.Main, current, then, want)
		}
	}
}

// rebuilt is the data as a consumer of the change feed reconstructs it: the keys of each database.
type rebuilt struct {
	dbs   map[uint32]map[string]rebuiltKey
	moved rebuiltKey
}

type rebuiltKey struct {
	value    string
	elements map[string]string // nil for a string
}

func rebuildFrom(s *modelState) *rebuilt {
	r := &rebuilt{dbs: map[uint32]map[string]rebuiltKey{}}
	for db := range uint32(4) {
		r.dbs[db] = map[string]rebuiltKey{}
		for _, key := range s.live(s.keyspace(db)) {
			v, _ := s.get(s.keyspace(db), key)
			k := rebuiltKey{value: v.value}
			if v.attr.Type.HasElements() {
				k = rebuiltKey{elements: map[string]string{}}
				for line := range strings.Lines(v.value) {
					if !strings.HasPrefix(line, metaMark) {
						pos, value, _ := strings.Cut(line, " = ")
						k.elements[pos] = value
					}
				}
			}
			r.dbs[db][key] = k
		}
	}
	return r
}

func (r *rebuilt) String() string {
	var b strings.Builder
	for db := range uint32(4) {
		for _, key := range slices.Sorted(maps.Keys(r.dbs[db])) {
			k := r.dbs[db][key]
			fmt.Fprintf(&b, "%d %.20q %d:%x\n", db, key, len(k.value), k.value[:min(8, len(k.value))])
			for _, pos := range slices.Sorted(maps.Keys(k.elements)) {
				fmt.Fprintf(&b, "\t%s = %s", pos, k.elements[pos])
			}
		}
	}
	return b.String()
}

func (r *rebuilt) apply(l *FeedChange, reader *ChangeReader) {
	keys, key := r.dbs[l.Database], string(l.Key)
	if reader.WithOldValues && l.Kind == ChangePut && l.Attr.Type == String && l.ExistedBefore && keys[key].elements == nil &&
		string(l.OldValue) != keys[key].value {
		panic(fmt.Sprintf("%v: %q was %q, and the log says %q", l.Rev, key, keys[key].value, l.OldValue))
	}
	switch l.Kind {
	case ChangePut:
		switch k := keys[key]; {
		case l.IsPartialWrite:
			whole := append([]byte(k.value), make([]byte, l.FullValueLen-len(k.value))...)
			copy(whole[l.PartialOffset:], l.Value)
			keys[key] = rebuiltKey{value: string(whole)}
		case l.AttrOnly:
		case l.Attr.Type == String:
			keys[key] = rebuiltKey{value: string(l.Value)}
		case l.NewCollection:
			keys[key] = rebuiltKey{elements: map[string]string{}}
		case l.RenamedFromKey != nil:
			keys[key] = r.moved
		}
	case ChangeDelete:
		if l.MovedToOtherKey {
			r.moved = keys[key]
		}
		delete(keys, key)
	case ChangeBind:
		if l.DatabaseFlushed {
			clear(keys)
		} else {
			r.dbs[l.Database], r.dbs[l.FromDatabase] = r.dbs[l.FromDatabase], keys
		}
	default:
		e := l.Element
		pos, value, _ := strings.Cut(elementLine(l.Attr.Type, &e), " = ")
		switch {
		case l.Kind == ChangeElementPut:
			keys[key].elements[pos] = value
		case l.IsTrim:
			maps.DeleteFunc(keys[key].elements, func(p, _ string) bool { return p == pos || p > pos == l.TrimmedTail })
		default:
			delete(keys[key].elements, pos)
		}
	}
}

// disturb closes, crashes, compacts, or moves the store to another directory.
func (cs *changeSim) disturb() {
	switch cs.rnd.IntN(4) {
	case 0:
		if err := cs.s.Close(); err != nil {
			cs.t.Fatal(err)
		}
		cs.open()
	case 1:
		if err := cs.s.Flush(); err != nil {
			cs.t.Fatal(err)
		}
		for range cs.rnd.IntN(20) {
			cs.request()
		}
		clone := cs.fs.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: cs.rnd.IntN(100), RNG: rand.New(rand.NewPCG(cs.rnd.Uint64(), 3))})
		if err := cs.s.Close(); err != nil {
			cs.t.Fatal(err)
		}
		cs.fs = clone
		cs.open()
		cs.catchUp()
	case 2:
		cs.age()
	case 3:
		cs.compactAll()
	}
}

// TestChangesAgainstModel: every change above the compacted revision is in the change feed once and
// in order, regardless of compaction, chunk cleaning and restarts. Applying the changes in order
// reproduces the data.
func TestChangesAgainstModel(t *testing.T) {
	for seed := range uint64(3) {
		t.Run(fmt.Sprint("seed", seed), func(t *testing.T) {
			m := &changeSim{sim: newSim(t, 100+seed), bound: map[uint32]KeyspaceID{}, seen: map[KeyspaceID]bool{}}
			for range 10 {
				for range 40 {
					m.request()
					if m.rnd.IntN(5) == 0 {
						m.check()
					}
				}
				m.disturb()
				m.check()
			}
		})
	}
}

// A swap has two records, and a reader that resumes in its revision must still pair them.
func TestChangesResumeAmongSwaps(t *testing.T) {
	const steps = 4
	for flushes := range 1 << steps { // a bit for each step that is a flush
		s, err := Open(Options{Dir: "store", FS: vfs.NewMem()})
		check(t, err)
		start := apply(t, s, func(tx *Tx) {
			for db := range uint32(2 * steps) {
				tx.Put(tx.Keyspace(db), []byte("key"), KeyAttrs{}, nil)
			}
		})
		apply(t, s, func(tx *Tx) {
			for step := range uint32(steps) {
				if flushes>>step&1 == 1 {
					tx.Flush(2 * step)
				} else {
					tx.Swap(2*step, 2*step+1)
				}
			}
		})
		read := func(after Revision) (revs []Revision, changes []string) {
			r := ChangeReader{Store: s}
			_, err := r.Read(after, math.MaxInt, math.MaxInt, func(l *FeedChange) error {
				revs = append(revs, l.Rev)
				changes = append(changes, fmt.Sprint(l.Rev, l.Database, l.FromDatabase, l.DatabaseFlushed))
				return nil
			})
			check(t, err)
			return revs, changes
		}
		revs, all := read(EndOf(start))
		if len(all) != steps {
			t.Fatalf("flushes %04b: the changes are %q", flushes, all)
		}
		for i, rev := range revs {
			if _, got := read(rev); !slices.Equal(got, all[i+1:]) {
				t.Errorf("flushes %04b: after %v come %q, want %q", flushes, rev, got, all[i+1:])
			}
		}
		check(t, s.Close())
	}
}
