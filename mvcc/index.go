package mvcc

import (
	"fmt"

	"github.com/google/btree"
)

// index is everything that a store keeps in memory: the cells of every keyspace with their old
// versions, the bindings of databases, and the compaction queues. Tx and replay change it through
// the same methods; Tx can also undo its changes.
type index struct {
	heap
	hash   hasher
	spaces map[Keyspace]*space
	nodes  *btree.FreeListG[uint32]

	bound       map[uint32][]binding // by database, ascending; a database that was never bound has its original keyspace
	flushSpaces uint32               // number of keyspaces created by flushes
	filling     *names               // non-nil only while a new store is being filled
	scratch     *ScratchStore        // nil for a real store

	oldVersions  queue[uint32]            // all old versions, ordered by to
	tombs        queue[tombstone]         // every tombstone whose row is on disk, in order
	drops        queue[drop]              // dropped keyspaces that are not freed yet, in order
	binds        queue[oldBinding]        // superseded bindings whose row is on disk, in order
	toOffload    queue[Keyspace]          // dropped keyspaces whose values are still in memory
	offloadFrom  []byte                   // the key at which offloadSpace continues in the first of them
	unreachable  queue[uint32]            // collections that no view reaches, to be emptied
	deletedColls queue[deletedCollection] // collections that only history retains, in order of deletion
	stale        []Revision               // rows that startup found and that nothing needs

	dropped              int    // keys in dropped keyspaces,
	dropElements         int    // and elements of their collections, counted as offloadSpace visits them
	historyDiskBytes     int64  // estimated size on disk of the rows of old versions
	deletedElements      uint64 // elements of all collections ever deleted,
	deletedElementsFreed uint64 // and of those that compaction has passed
	unreachableElements  int    // elements of the collections in unreachable; one that is in a second tree too counts twice

	// Estimated bytes of memory that only history retains:
	deletedBytes      int64 // all collections ever deleted,
	deletedBytesFreed int64 // and those that compaction has passed;
	unreachableBytes  int64 // collections in unreachable;
	droppedBytes      int64 // values and collections of dropped keyspaces
}

// space has the keys of one keyspace.
type space struct {
	id    Keyspace
	table *table
	tree  *tree
	live  int
	drop  Revision // when the keyspace was dropped; zero while it is in use

	elements int   // of its collections, as far as they were counted since the keyspace was dropped
	bytes    int64 // the keyspace's part of droppedBytes
}

// binding is a database's keyspace from a revision on.
type binding struct {
	from Revision
	ks   Keyspace
}

type tombstone struct {
	rev Revision
	ref uint32
}

type drop struct {
	rev Revision
	ks  Keyspace
}

type oldBinding struct {
	to, from Revision
	database uint32
}

// firstFlushSpace is the first keyspace id that a flush creates. Smaller ids are the original ones:
// database n has keyspace n+1 until it is bound to another one, which needs no row.
const firstFlushSpace = 1 << 31

func newIndex(seed uint64, o *Options) *index {
	return &index{
		heap: newHeap(o), hash: newHasher(seed),
		spaces: map[Keyspace]*space{}, bound: map[uint32][]binding{},
		nodes: btree.NewFreeListG[uint32](btree.DefaultFreeListSize),
	}
}

func originalKeyspace(db uint32) Keyspace {
	if db >= firstFlushSpace-1 {
		panic(fmt.Sprintf("mvcc: database %d, where %d is the last", db, firstFlushSpace-2))
	}
	return Keyspace(db + 1)
}

// ensureSpace returns the keys of the keyspace, and makes the keyspace if there is none.
func (x *index) ensureSpace(ks Keyspace) *space {
	sp := x.spaces[ks]
	if sp == nil {
		if ks == 0 {
			panic("mvcc: a change in keyspace 0, which is none")
		}
		sp = &space{id: ks, table: newTable(x.tables), tree: newTree(&x.heap, x.nodes)}
		x.spaces[ks] = sp
	}
	return sp
}

// find returns the cell of a key, which may be a tombstone.
func (x *index) find(ks Keyspace, key []byte) (uint32, *cell) {
	if sp := x.spaces[ks]; sp != nil {
		if ref := sp.table.find(&x.heap, x.hash.name(key), key); ref != 0 {
			return ref, x.cell(ref)
		} else if ref = x.onMiss(sp, key); ref != 0 {
			return ref, x.cell(ref)
		}
	}
	return 0, nil
}

// retireVersion supersedes the cell's version.
func (x *index) retireVersion(ref uint32, c *cell, to Revision, ownsRow bool) {
	if x.scratch != nil {
		return
	}
	if ownsRow && c.collection() {
		x.noteCollectionDeleted(c.handle(), to)
	}
	c.history = x.supersede(ref, c, to, ownsRow)
	x.oldVersions.push(c.history)
	x.historyDiskBytes += unpackSize(x.oldVersion(c.history).size)
}

// makeTombstone turns the cell into a tombstone. The caller must have freed its value or saved it
// elsewhere.
func (x *index) makeTombstone(sp *space, ref uint32, c *cell, rev Revision) {
	c.flags = c.flags&^(cellCold|cellLease) | cellTombstone
	c.value, c.valueLen, c.lease, c.version = 0, 0, 0, 0
	c.modMain, c.modSub = rev.Main, rev.Sub
	if x.scratch == nil {
		x.tombs.push(tombstone{rev, ref})
	}
	sp.live--
}

// nextVersion makes the cell's next version. It is the first of a generation if the cell is new or
// a tombstone.
func (x *index) nextVersion(sp *space, c *cell, rev Revision, a Attr) {
	if c.modMain == 0 || !c.live() {
		c.flags &^= cellTombstone
		c.createMain, c.createSub, c.version = rev.Main, rev.Sub, 0
		sp.live++
	}
	c.version++
	c.modMain, c.modSub = rev.Main, rev.Sub
	c.setAttr(a)
}

// removeCell removes a cell altogether.
func (x *index) removeCell(sp *space, ref uint32, c *cell) {
	sp.table.remove(x.hash.name(x.key(c)), ref)
	sp.tree.remove(ref)
	x.freeCell(ref)
}

// keyspace returns the keyspace to which a database is bound at main.
func (x *index) keyspace(db uint32, main uint64) Keyspace {
	list := x.bound[db]
	for i := len(list) - 1; i >= 0; i-- {
		if list[i].from.Main <= main {
			return list[i].ks
		}
	}
	if x.scratch != nil {
		x.ensureSpace(originalKeyspace(db)) // lookups reach onMiss only if the keyspace exists
	}
	return originalKeyspace(db)
}

// bind binds a database to a keyspace. If dropped is not 0, it drops that keyspace.
func (x *index) bind(db uint32, ks, dropped Keyspace, rev Revision) {
	if list := x.bound[db]; len(list) > 0 {
		x.binds.push(oldBinding{rev, list[len(list)-1].from, db})
	}
	x.bound[db] = append(x.bound[db], binding{rev, ks})
	if dropped != 0 {
		x.markDropped(x.ensureSpace(dropped), rev)
	}
}

func (x *index) markDropped(sp *space, rev Revision) {
	sp.drop = rev
	sp.bytes = x.estimateSpaceBytes(sp)
	x.droppedBytes += sp.bytes
	x.dropped += sp.live
	x.drops.push(drop{rev, sp.id})
	x.toOffload.push(sp.id)
}

// unbind undoes the newest bind.
func (x *index) unbind(db uint32, dropped Keyspace) {
	list := x.bound[db][:len(x.bound[db])-1]
	if x.bound[db] = list; len(list) > 0 {
		x.binds.popBack()
	} else {
		delete(x.bound, db)
	}
	if dropped != 0 {
		sp := x.spaces[dropped]
		sp.drop = Revision{}
		x.releaseDroppedBytes(sp, sp.bytes)
		x.dropped -= sp.live
		x.drops.popBack()
		x.toOffload.popBack()
	}
}
