package keyspace

import (
	"bytes"
	"encoding/binary"
	"maps"
	"slices"
	"sync"

	"github.com/redoubt-db/redoubt/mvcc"
	"github.com/redoubt-db/redoubt/search"
)

// Each node builds the data structures of the search indexes for itself, in the background. Apply
// only logs the names of the documents that change. UpdateIndexes reads those documents as they are
// by then, and removes their names from the log. A search uses an index for all keys except those
// in the log, which it reads at its own revision: see indexer_search.go.
//
// The change feed has the same names, but it ends at the compacted revision. Under eviction that is
// only moments ago, so an index that followed the feed would keep starting again.

// Limits of indexing.
const (
	changeLogBytesMax = 32 << 20 // beyond this, all indexes are built again
	changesPerUpdate  = 1024     // names that one call of UpdateIndexes takes from the log
	batchesPerUpdate  = 16       // of documents that it reads for new indexes
)

// IndexLimits limit the memory of a node's indexes. An index that would exceed them is not kept.
type IndexLimits struct {
	BytesMax int64 // of all indexes
	// ResidentBytesMax is not 0 if the data may be larger than memory. While an index is built, all
	// indexes then have to fit into it together with the data that cannot be offloaded.
	ResidentBytesMax int64
}

// buildBytesMax returns what all indexes may take while one is built.
func (l IndexLimits) buildBytesMax(m mvcc.DataMemory) int64 {
	if l.ResidentBytesMax == 0 {
		return l.BytesMax
	}
	return min(l.BytesMax, l.ResidentBytesMax-max(m.UsedBytes-m.OffloadableBytes-m.HistoryBytes-m.SearchBytes, 0))
}

// indexer is the node's state of all search indexes. Apply uses it under the store's exclusive
// lock. All others need the store's read lock and mu.
type indexer struct {
	mu sync.Mutex
	indexedState
	lastLogged  []byte  // the last name in changeLog, unless an update may have read that key since
	definitions Indexes // for which byDefinition was made
	hasWork     bool    // an index is not built yet, or has garbage
	limits      IndexLimits
}

// indexedState is a value that stays valid without any lock.
type indexedState struct {
	keyspace     mvcc.KeyspaceID // that is indexed; 0 for none, and then the other fields are not valid
	changeLog    []byte          // names, each after its length as a uvarint
	byDefinition map[string]localIndex
}

// localIndex is this node's state of one index. It does not keep the parsed definition, which may
// be many times as large as the stored one.
type localIndex struct {
	name     string // of an index with this definition
	inverted search.Inverted
	state    search.State
	prefixes []string // disjoint and in order

	// revision is at least that of each change that has been applied to inverted and is no longer
	// in the log.
	revision uint64

	// While it is built: the prefixes that remain, and the next key. Earlier keys are indexed.
	unscanned []string
	next      []byte

	// If it is too large: the limits and the number of keys at that time.
	limitsThen IndexLimits
	keysThen   int
}

func (ix *indexer) state() indexedState {
	ix.mu.Lock()
	defer ix.mu.Unlock()
	return ix.indexedState
}

// noteChange logs a change in the indexed keyspace. A change that is rolled back stays in the log,
// which does no harm.
func (ix *indexer) noteChange(c *mvcc.Change) {
	isDocument := func(t mvcc.Type) bool { return t == mvcc.Hash || t == mvcc.JSON }
	switch {
	case !isDocument(c.NewAttrs.Type) && !isDocument(c.OldAttrs.Type):
	case ix.lastLogged != nil && bytes.Equal(ix.lastLogged, c.Key):
	case len(ix.changeLog)+len(c.Key) > changeLogBytesMax:
		ix.indexedState, ix.lastLogged = indexedState{}, nil
	default:
		ix.changeLog = appendLoggedKey(ix.changeLog, c.Key)
		ix.lastLogged = ix.changeLog[len(ix.changeLog)-len(c.Key):]
	}
}

func appendLoggedKey(log, key []byte) []byte {
	return append(binary.AppendUvarint(log, uint64(len(key))), key...)
}

// loggedKeys returns up to n names from the start of a log, and how many bytes they take.
func loggedKeys(log []byte, n int) (keys [][]byte, size int) {
	for size < len(log) && len(keys) < n {
		length, start := binary.Uvarint(log[size:])
		start += size
		size = start + int(length)
		keys = append(keys, log[start:size:size])
	}
	return keys, size
}

func sortedSet(keys [][]byte) [][]byte {
	slices.SortFunc(keys, bytes.Compare)
	return slices.CompactFunc(keys, bytes.Equal)
}

// covered returns those of some sorted keys that have a prefix of the index.
func (i *localIndex) covered(sorted [][]byte) (keys [][]byte) {
	for _, prefix := range i.prefixes {
		wanted := []byte(prefix)
		at, _ := slices.BinarySearchFunc(sorted, wanted, bytes.Compare)
		for ; at < len(sorted) && bytes.HasPrefix(sorted[at], wanted); at++ {
			keys = append(keys, sorted[at])
		}
	}
	return keys
}

// IndexesNeedUpdate reports whether UpdateIndexes has anything to do. It needs the store's read
// lock.
func (s *Space) IndexesNeedUpdate(limits IndexLimits) bool {
	ix := &s.indexer
	ix.mu.Lock()
	defer ix.mu.Unlock()
	switch {
	case !slices.Equal(ix.definitions, s.indexes):
		return true
	case len(s.indexes) == 0:
		return ix.keyspace != 0
	}
	return ix.hasWork || len(ix.changeLog) > 0 || ix.keyspace != s.Store.View().Keyspace(0) || ix.limits != limits
}

// UpdateIndexes does a bounded amount of indexing, and reports whether more was due already. It
// also returns the indexes that it has found to be too large. The caller holds the store's read
// lock, which is released most of the time, and calls must not overlap. If stop returns true, the
// work is abandoned.
func (s *Space) UpdateIndexes(limits IndexLimits, stop func() bool) (more bool, tooLarge []string) {
	v := s.View(0, 0, 0, true)
	v.MayReleaseLock, v.historical = true, true // it follows the current state, but ignores deadlines
	defer v.Release()
	u := indexUpdate{documents: Documents{v: &v, seesForeign: true}, revision: v.Revision(), limits: limits, stop: stop,
		buildBytesMax: limits.buildBytesMax(s.Store.DataMemory()), keyCount: v.storeView.Len(v.keyspace), batchesLeft: batchesPerUpdate}
	definitions := s.indexes
	before, definitionsChanged := s.indexer.beginUpdate(v.keyspace, definitions)
	if !v.awaitPublished() { // searches read the change feed up to u.revision
		return false, nil
	}
	changed, size := loggedKeys(before.changeLog, changesPerUpdate)
	u.documents.runUnlocked(func(*Documents) {
		u.indexes = maps.Clone(before.byDefinition)
		if definitionsChanged {
			u.indexes = localIndexesOf(definitions, before.byDefinition)
		}
		u.run(sortedSet(changed))
	})
	if stop() {
		return false, nil
	}
	s.indexer.finishUpdate(&u, size, definitions)
	s.Store.SetSearchMemory(u.bytes())
	return u.any(localIndex.isBuilding) || size < len(before.changeLog), u.tooLarge
}

// beginUpdate starts again if database 0 has another keyspace, or if the log has overflowed.
func (ix *indexer) beginUpdate(ks mvcc.KeyspaceID, definitions Indexes) (before indexedState, definitionsChanged bool) {
	ix.mu.Lock()
	defer ix.mu.Unlock()
	ix.lastLogged = nil
	if ix.keyspace != ks {
		ix.indexedState, ix.hasWork = indexedState{keyspace: ks}, true
	}
	return ix.indexedState, ix.byDefinition == nil || !slices.Equal(ix.definitions, definitions)
}

// finishUpdate publishes the indexes, and removes the bytes that they account for from the log.
func (ix *indexer) finishUpdate(u *indexUpdate, size int, definitions Indexes) {
	ix.mu.Lock()
	defer ix.mu.Unlock()
	ix.definitions = definitions
	ix.limits = u.limits
	ix.hasWork = u.any(localIndex.isBuilding) || u.any(localIndex.hasGarbage)
	if len(definitions) == 0 || ix.keyspace == 0 {
		ix.indexedState = indexedState{}
		ix.lastLogged = nil
		u.indexes = nil
		return
	}
	ix.byDefinition, ix.changeLog = u.indexes, ix.changeLog[size:]
	if len(ix.changeLog) == 0 {
		ix.changeLog = nil
	}
}

// localIndexesOf returns the state for each definition. Equal definitions share one.
func localIndexesOf(rows Indexes, old map[string]localIndex) map[string]localIndex {
	indexes := map[string]localIndex{}
	for _, name := range rows.Names() {
		definition, _ := rows.Definition(name)
		if x, ok := old[definition]; ok {
			x.name = name
			indexes[definition] = x
		} else if x, ok := newLocalIndex(name, definition); ok {
			indexes[definition] = x
		}
	}
	return indexes
}

// newLocalIndex returns false if the definition is damaged. Searches report that.
func newLocalIndex(name, definition string) (localIndex, bool) {
	x, err := search.Decode(name, definition)
	if err != nil {
		return localIndex{}, false
	}
	prefixes := x.DisjointPrefixes()
	return localIndex{name: name, state: search.Building, prefixes: prefixes, unscanned: prefixes, next: []byte(prefixes[0])}, true
}

// indexUpdate is one call of UpdateIndexes.
type indexUpdate struct {
	documents     Documents
	indexes       map[string]localIndex
	revision      uint64 // all later changes stay in the log
	keyCount      int
	limits        IndexLimits
	buildBytesMax int64 // see IndexLimits.buildBytesMax
	batchesLeft   int
	stop          func() bool
	tooLarge      []string
}

func (u *indexUpdate) run(changed [][]byte) {
	total := u.bytes().TotalBytes
	for _, definition := range slices.Sorted(maps.Keys(u.indexes)) {
		x := u.indexes[definition]
		if x.state == search.TooLarge {
			if u.limits == x.limitsThen && u.keyCount >= x.keysThen/2 {
				continue
			}
			x, _ = newLocalIndex(x.name, definition)
		}
		before, _ := x.inverted.Bytes()
		total -= before
		bytesMax := u.limits.BytesMax
		if x.state == search.Building {
			bytesMax = u.buildBytesMax
		}
		if !u.update(&x, definition, x.covered(changed), bytesMax-total) {
			x = localIndex{name: x.name, state: search.TooLarge, limitsThen: u.limits, keysThen: u.keyCount}
			u.tooLarge = append(u.tooLarge, x.name)
		}
		after, _ := x.inverted.Bytes()
		u.indexes[definition], total = x, total+after
	}
}

// update reads the changed documents of an index, and the next ones if it is being built. It
// returns false as soon as the index would take more than bytesMax.
func (u *indexUpdate) update(x *localIndex, definition string, changed [][]byte, bytesMax int64) (fits bool) {
	size, _ := x.inverted.Bytes()
	bytesMax = max(bytesMax, 0)
	newBytesMax := bytesMax // changed documents replace others
	if x.state == search.Building {
		changed, newBytesMax = slices.DeleteFunc(changed, func(key []byte) bool { return bytes.Compare(key, x.next) >= 0 }), bytesMax-size
	}
	if scans := x.state == search.Building && u.batchesLeft > 0; len(changed) == 0 && !scans && !x.inverted.HasGarbage() || u.stop() {
		return size <= bytesMax
	}
	index, err := search.Decode(x.name, definition)
	if err != nil || index.ParsedBytes() > search.DefinitionBytesMax { // release 0.4.0 accepted such definitions
		return false
	}
	d, names, builder := &u.documents, index.StoredNames(), search.NewBuilder(index, u.limits.BytesMax)
	d.typ = DocumentType(index)
	continues := func() bool { return builder.Bytes() <= newBytesMax && !u.stop() }
	add := func(key []byte, values [][]byte) {
		if continues() {
			builder.Add(key, values, d.deadline)
		}
	}
	for keys := range slices.Chunk(changed, documentsPerBatch) {
		if continues() {
			d.Probe(keys, names, add)
		}
	}
	for ; x.state == search.Building && u.batchesLeft > 0 && !builder.HasFullSegment() && continues(); u.batchesLeft-- {
		x.scan(d, names, add)
	}
	if !continues() {
		return false
	}
	x.inverted, x.revision = x.inverted.Update(changed, builder), u.revision
	size, _ = x.inverted.Bytes()
	return size <= bytesMax
}

// scan visits the next batch of documents of an index that is being built.
func (i *localIndex) scan(d *Documents, names []string, visit func(key []byte, values [][]byte)) {
	i.next = d.walkBatch([]byte(i.unscanned[0]), i.next, names, visit)
	if i.next != nil {
		return
	}
	i.unscanned = i.unscanned[1:]
	if len(i.unscanned) == 0 {
		i.state = search.Ready
	} else {
		i.next = []byte(i.unscanned[0])
	}
}

func (i localIndex) isBuilding() bool { return i.state == search.Building }
func (i localIndex) hasGarbage() bool { return i.inverted.HasGarbage() }

func (u *indexUpdate) any(test func(localIndex) bool) bool {
	for _, x := range u.indexes {
		if test(x) {
			return true
		}
	}
	return false
}

func (u *indexUpdate) bytes() (m mvcc.SearchMemory) {
	for _, x := range u.indexes {
		total, live := x.inverted.Bytes()
		counted := search.ExpectedBytes(live)
		m.TotalBytes, m.CountedBytes = m.TotalBytes+total, m.CountedBytes+counted
		if x.isBuilding() {
			m.BuildingBytes += counted
		}
	}
	return m
}
