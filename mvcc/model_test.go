package mvcc

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"testing"
)

// The model keeps everything as full copies: one state after each main revision.

type modelVersion struct {
	attr        KeyAttrs
	value       string
	create, mod Revision
	row         Revision // of the key itself: mod without the changes of elements since
	version     uint64
	dead        bool
}

type modelState struct {
	bound map[uint32]KeyspaceID
	keys  map[KeyspaceID]map[string][]modelVersion // every version that ever existed, oldest first
	made  uint32
}

func (m *modelState) clone() *modelState {
	c := &modelState{maps.Clone(m.bound), map[KeyspaceID]map[string][]modelVersion{}, m.made}
	for ks, keys := range m.keys {
		c.keys[ks] = map[string][]modelVersion{}
		for k, list := range keys {
			c.keys[ks][k] = slices.Clip(list)
		}
	}
	return c
}

func (m *modelState) keyspace(db uint32) KeyspaceID {
	if ks := m.bound[db]; ks != 0 {
		return ks
	}
	return KeyspaceID(db + 1)
}

func (m *modelState) get(ks KeyspaceID, key string) (v modelVersion, ok bool) {
	if list := m.keys[ks][key]; len(list) > 0 && !list[len(list)-1].dead {
		return list[len(list)-1], true
	}
	return v, false
}

func (m *modelState) live(ks KeyspaceID) []string {
	var out []string
	for k := range m.keys[ks] {
		if _, ok := m.get(ks, k); ok {
			out = append(out, k)
		}
	}
	slices.Sort(out)
	return out
}

func (m *modelState) add(ks KeyspaceID, key string, v modelVersion) {
	if m.keys[ks] == nil {
		m.keys[ks] = map[string][]modelVersion{}
	}
	m.keys[ks][key] = append(m.keys[ks][key], v)
}

func (m *modelState) put(ks KeyspaceID, key string, a KeyAttrs, value string, rev Revision) {
	v := modelVersion{attr: a, value: value, create: rev, mod: rev, row: rev, version: 1}
	if old, ok := m.get(ks, key); ok {
		v.create, v.version = old.create, old.version+1
	}
	m.add(ks, key, v)
}

func must(v modelVersion, ok bool) modelVersion {
	if !ok {
		panic("the model has lost a key")
	}
	return v
}

func (si *sim) checkItem(v View, it Item, key string, want modelVersion) {
	si.t.Helper()
	value, err := v.Load(it)
	if err != nil {
		si.t.Fatalf("load %q at %v: %v", key, it.ModRev, err)
	}
	length := len(want.value)
	if it.Type.HasElements() {
		value, length = si.elements(v.Collection(it), it.Type), 0
	}
	got := modelVersion{it.KeyAttrs, string(value), it.CreateRev, it.ModRev, want.row, it.Version, false}
	if got != want || string(it.Key) != key || it.ValueLen != length {
		si.t.Fatalf("revision %d, key %.20q: got %.20q %+.60v\nwant %+.60v", v.Revision(), key, it.Key, got, want)
	}
}

// checkView compares everything that a view shows with a state of the model.
func (si *sim) checkView(v View, want *modelState) {
	si.t.Helper()
	for db := range uint32(4) {
		ks := v.Keyspace(db)
		if ks != want.keyspace(db) {
			si.t.Fatalf("revision %d: database %d has keyspace %d, want %d", v.Revision(), db, ks, want.keyspace(db))
		}
		keys := want.live(ks)
		if got := v.Len(ks); got != len(keys) {
			si.t.Fatalf("revision %d: database %d has %d keys, want %d", v.Revision(), db, got, len(keys))
		}
		for _, key := range simKeys {
			it, ok := v.Lookup(ks, []byte(key))
			if w, live := want.get(ks, key); ok != live {
				si.t.Fatalf("revision %d: key %q of %d is there: %v", v.Revision(), key, ks, ok)
			} else if ok {
				si.checkItem(v, it, key, w)
			}
		}
		from := simKeys[si.rnd.IntN(len(simKeys))]
		var got []string
		v.Ascend(ks, []byte(from), func(it Item) bool { got = append(got, string(it.Key)); return true })
		start, _ := slices.BinarySearch(keys, from)
		if !slices.Equal(got, keys[start:]) {
			si.t.Fatalf("revision %d: ascend from %q gives %q, want %q", v.Revision(), from, got, keys[start:])
		}
		si.checkScan(v, ks, keys)
		it, ok := v.Random(ks, si.rnd.Uint64())
		if _, found := slices.BinarySearch(keys, string(it.Key)); ok != (len(keys) > 0) || ok && !found {
			si.t.Fatalf("revision %d: random key %q, %v of %q", v.Revision(), it.Key, ok, keys)
		}
	}
}

func (si *sim) checkScan(v View, ks KeyspaceID, keys []string) {
	si.t.Helper()
	var got []string
	for cursor, first := uint64(0), true; first || cursor != 0; first = false {
		cursor = v.Scan(ks, cursor, 1+si.rnd.IntN(5), func(it Item) { got = append(got, string(it.Key)) })
	}
	slices.Sort(got)
	if !slices.Equal(got, keys) {
		si.t.Fatalf("revision %d: scan gives %q, want %q", v.Revision(), got, keys)
	}
}

// checkAllRevisions compares every revision that can be read, and the histories.
func (si *sim) checkAllRevisions() {
	si.t.Helper()
	si.s.RLock()
	defer si.s.RUnlock()
	compacted, current := si.s.Compacted(), si.s.Revision()
	if want := uint64(len(si.states) - 1); current != want {
		si.t.Fatalf("revision %d, want %d", current, want)
	}
	for _, far := range []uint64{compacted - 1, current + 1} {
		if _, err := si.s.At(far); err == nil && far != compacted-1 || err == nil && compacted > 0 {
			si.t.Fatalf("revision %d of %d..%d can be read", far, compacted, current)
		}
	}
	for main := compacted; main <= current; main++ {
		v, err := si.s.At(main)
		if err != nil {
			si.t.Fatalf("at %d: %v", main, err)
		}
		si.checkView(v, si.states[main])
		sum := contentHash(si.t, si.s, main)
		if was, ok := si.hashes[main]; ok && was != sum {
			si.t.Fatalf("revision %d has content hash %x, had %x", main, sum, was)
		}
		si.hashes[main] = sum
		if parts := partHashes(si.t, si.s, main, uint8(si.rnd.IntN(4)), 1+si.rnd.IntN(20)); parts != sum {
			si.t.Fatalf("revision %d has content hash %x, and parts of %x", main, sum, parts)
		}
	}
	si.checkHistories(compacted, current)
}

func (si *sim) checkHistories(compacted, current uint64) {
	for _, key := range simKeys {
		ks := si.now.keyspace(uint32(si.rnd.IntN(3)))
		from, to := compacted+1+si.rnd.Uint64N(10), current-si.rnd.Uint64N(min(current, 10)+1)
		var want []modelVersion
		for _, v := range si.now.keys[ks][key] {
			if row := v.row; v.dead && v.mod.Main >= from && v.mod.Main <= to || !v.dead && row.Main >= from && row.Main <= to {
				want = append(want, v)
			}
		}
		newest := si.rnd.IntN(2) == 0
		if newest {
			slices.Reverse(want)
		}
		i := 0
		si.s.View().History(ks, []byte(key), from, to, newest, func(v KeyVersion) bool {
			if i == len(want) || v.IsTombstone != want[i].dead || v.IsTombstone && v.ModRev != want[i].mod ||
				!v.IsTombstone && v.ModRev != want[i].row {
				si.t.Fatalf("history of %q, %d..%d: version %d is %v %v", key, from, to, i, v.ModRev, v.IsTombstone)
			}
			if !v.IsTombstone && !v.Type.HasElements() {
				si.checkItem(si.s.View(), v.Item, key, want[i])
			}
			i++
			return true
		})
		if i != len(want) {
			si.t.Fatalf("history of %q, %d..%d has %d versions, want %d", key, from, to, i, len(want))
		}
	}
}

// hashInKeyOrder is the simple model of PartitionHasher.
func hashInKeyOrder(s *Store, main uint64) (uint64, error) {
	view, err := s.At(main)
	if err != nil {
		return 0, err
	}
	h := contentHasher{view: view}
	for _, db := range view.Databases() {
		if sp := view.space(db.Keyspace); sp != nil && err == nil {
			sp.orderedKeys.ascend(nil, func(ref uint32) bool {
				if it, ok := view.see(ref); ok {
					err = h.add(db.Database, it)
				}
				return err == nil
			})
		}
	}
	return h.hashSum, err
}

func contentHash(t testing.TB, s *Store, main uint64) uint64 {
	t.Helper()
	sum, err := hashInKeyOrder(s, main)
	if err != nil {
		t.Fatal(err)
	}
	return sum
}

// checkRows compares the rows on disk with the rows that the index knows.
func (si *sim) checkRows() {
	si.t.Helper()
	if si.s.IsInMemory() {
		checkRetainedValues(si.t, si.s)
		return
	}
	s, want := si.s, map[string]bool{}
	row := func(kind byte, rev Revision) { want[string(appendRowKey(nil, kind, rev))] = true }
	// rows that may exist: the row of an absence is freed before its old version, and startup frees
	// the value of a dropped key early
	may := map[string]bool{}
	value := func(due bool, rev Revision) {
		if may[string(appendRowKey(nil, 'v', rev))] = true; !due {
			row('v', rev)
		}
	}
	for ref := s.cellArena.Next(0); ref != 0; ref = s.cellArena.Next(ref) {
		if c := s.cell(uint32(ref)); c.flags&cellUsed != 0 {
			row('r', c.mod())
			if c.live() && c.large() {
				drop := s.keyspacesByID[KeyspaceID(c.keyspaceID)].droppedAtRev
				value(!drop.IsZero() && drop.Main < s.compactedRev, s.valueRow(c))
			}
		}
	}
	for ref := s.collectionArena.Next(0); ref != 0; ref = s.collectionArena.Next(ref) {
		if k := s.collection(uint32(ref)); k.flags&collUsed != 0 {
			s.elementTrees.Ascend(k.elementTree, 0, func(e *Element) bool { row('r', Revision{e.RevMain, e.RevSub}); return true })
			if Type(k.keyType) == Stream {
				s.elementTrees.Ascend(k.secondaryTree, 0, func(e *Element) bool { row('r', Revision{e.RevMain, e.RevSub}); return true })
			}
			if k.flags&collBaseIsDeletion != 0 {
				base, _ := s.base(k)
				row('r', base)
			}
		}
	}
	for i := range s.oldVersions.len {
		p := s.oldVersion(s.oldVersions.at(i))
		if p.flags&oldIsElement != 0 && p.flags&oldRemoved != 0 {
			row('r', Revision{p.toRevMain, p.toRevSub})
		}
		if p.flags&(oldIsElement|oldAbsent) == oldIsElement|oldAbsent {
			continue
		}
		if p.flags&oldAbsent != 0 {
			may[string(appendRowKey(nil, 'r', p.from()))] = true
			continue
		}
		row('r', p.from())
		if p.flags&(oldOwnsRow|oldIsCollection) == oldOwnsRow {
			value(p.toRevMain <= s.compactedRev, p.row())
		}
	}
	for i := range s.tombstones.len {
		row('r', s.tombstones.at(i).rev())
	}
	for _, g := range s.batch.rowsToDelete { // left by replay
		if g.rowKind == 'r' {
			row('r', g.rev)
		} else {
			value(true, g.rev)
		}
	}
	for _, rev := range s.valueRecords {
		row('r', rev)
	}
	for _, rev := range s.unneededRows {
		row('r', rev)
	}
	for _, list := range s.bindingsByDB {
		for _, b := range list {
			row('r', b.sinceRev)
		}
	}
	var stray []string
	found := func(kind byte, rev Revision) {
		k := string(appendRowKey(nil, kind, rev))
		if !want[k] && !may[k] {
			stray = append(stray, fmt.Sprintf("%c %v", kind, rev))
		}
		delete(want, k)
	}
	for _, rev := range diskRecords(si.t, s) {
		if c, i := s.chunks.find(rev); c == nil || c.freedRecordBits>>i&1 == 0 {
			found('r', rev)
		}
	}
	values := map[Revision]bool{}
	scanRows(si.t, s, 'v', func(rev Revision, _ []byte) { values[rev] = true; found('v', rev) })
	for _, of := range patchedRows(si.t, s) {
		if !values[of] {
			stray = append(stray, fmt.Sprintf("patches of %v", of))
		}
	}
	for k := range want {
		rev, _ := rowRevision([]byte(k))
		stray = append(stray, fmt.Sprintf("missing %c %v", k[0], rev))
	}
	slices.SortFunc(stray, cmp.Compare[string])
	if len(stray) > 0 {
		si.t.Fatalf("rows on disk differ from the index at compacted %d: %v", s.compactedRev, stray)
	}
}
