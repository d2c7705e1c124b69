package mvcc

// # Structure
//
//	Tx, Batch ----> index (in memory, updated at once, with undo entries)
//	     |            spaces:      keyspace -> tables (hash order) and tree (key order) of handles
//	     |            cells:       handle -> newest version and key; value in its own slot, or cold
//	     |            oldVersions: cell -> superseded versions, newest first; revisions only, no content
//	     +--------> Pebble batch at Commit: c (chunk of records), v (large value), l (lease), m (metadata)
//	                     |                  r (single record: from a small batch, or from a cleaned chunk)
//	                     +- chunks (in memory): which revisions are in which chunk, and which are dead
//
// A view at R sees the cell's version if its mod <= R, and otherwise the old version that covers R,
// whose content is read from its record. Everything that the index refers to is in Pebble or still
// in memory: a record is removed in the same batch that removes it from the index, and a value is
// never offloaded before its batch is committed. A record removed from a chunk stays on disk until
// the chunk is deleted, and startup frees it again: see chunks.go.
//
// Revisions, rows, keyspace ids and hashes depend only on the log, so they are equal on all
// replicas. Handles (KeyHandle), the set of values in memory, and the amount of garbage differ;
// nothing that reaches the log, the disk or a reply may depend on them. CompactStep with the same
// budget may free less on one replica than on another that started later, but the views are the
// same.
//
// # Collections
//
// Hash fields, set and zset members, list items and stream entries belong to a key as follows:
//
//   - A collection's id is the revision that created it. On disk, the put record of its key has the
//     id as its value. In memory, the key's cell holds a handle of the collection instead. DEL,
//     RENAME, MOVE and FLUSHDB touch only the key and take O(1) time, because elements refer to the
//     id. SetAttr and Move work as they do for strings.
//   - An element's record (put or removed) names the collection and holds the number of the change,
//     which is part of the key's version. The newest record of a collection stays on disk, even if
//     it is a removal, since startup may find nothing else with the key's mod revision and version:
//     see collection.rebase.
//   - Memory holds the live elements in ranked trees (by hash of the name, by score, by position),
//     and one list per collection, newest first, with the old versions of all elements that were
//     superseded or removed. The state at R is built from both: see collection.
//   - A collection whose key is deleted is retained by the key's old version. When compaction frees
//     that version, the collection is queued (markUnreachable) and emptied in steps. So on disk,
//     the rows of elements may outlive those of their key. Startup queues such a collection again:
//     see element_replay.go.
