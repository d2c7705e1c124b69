package mvcc

// How the parts hang together
//
//	Tx, Batch ----> index (memory, at once, with undo notes)
//	     |            spaces: keyspace -> table (hash order) and tree (key order) of handles
//	     |            cells:  handle -> newest version and key; value in a slot of its own, or cold
//	     |            pasts:  cell -> superseded versions, newest first; where from and to are, not what
//	     +--------> Pebble batch at Commit: c (chunk of records), v (large value), l (lease), m (facts)
//	                     |                  r (record of its own: of a small batch, or cleaned out of a chunk)
//	                     +- chunks (memory): which revisions are in which chunk, and which of them are dead
//
// View at R: the cell's version if its mod <= R, else the past that holds R, whose content is read from its record. Everything that the index
// names is in Pebble or still in memory: records are removed in the batch in which the index forgets them, and a value is never cooled before
// its batch is committed. A record removed from a chunk lingers on disk until the chunk goes, and a start frees it once more: see chunks.go.
//
// Revisions, rows, keyspace ids and hashes follow from the log alone, so they are equal on all replicas. Handles (Ref), the set of values in
// memory, and the amount of garbage differ; nothing that reaches the log, disk or a reply may depend on them. CompactStep with the same budget
// may free less on one replica than on another that started later, but the views are the same.
//
// # Collections
//
// Hash fields, set and zset members, list items and stream entries hang below a key like this:
//
//   - A collection's id is the revision that created it. On disk, the put of its key has the id for a value. In
//     memory, the key's cell holds a handle on the collection instead. DEL, RENAME, MOVE and FLUSHDB touch the key alone;
//     the elements follow the id, in O(1) for any number of them. SetAttr and Move work unchanged.
//   - An element's record (put or removed) names the collection and has the number of the change, which is part of the
//     key's version. The newest record of a collection stays, even a removal, since a start may find nothing
//     else that tells the key's mod revision and version: see collection.rebase.
//   - Memory has the live elements, in ranked trees (by hash of the name, by score, by place), and one list for each
//     collection, newest first, with the pasts of all elements that were superseded or removed. The state at R is
//     made of both: see collection.
//   - A collection whose key is deleted goes with the past that holds it: when compaction frees that past, the collection
//     is handed over (letGo) and emptied in steps. So rows of elements may outlive those of their key on disk. A start
//     hands such a collection over again: see element_replay.go.
