// Package raftlog stores the Raft log in append-only files. Whatever has to be on disk before
// Raft's next message takes one write and one sync, on the goroutine that saves it.
//
// # Files
//
// A log is a directory of segments, 0000000001.raftlog and so on. Only the last one is written. A
// new segment begins when that one has grown large, and whenever the log is opened. Leading
// segments that hold no live entry are removed. This is a segment:
//
//	0    header of the segment (64 bytes)
//	64   record: all state except entries
//	...  record, record, ... each at a multiple of 32
//	...  zeros, written ahead
//
// For a busy log the next segment is prepared in the background, as a file of zeros that has no
// number yet: spare.raftlog.new.
//
// If the file system supports it, segments are written in blocks with direct I/O (blocks.go); the
// bytes are the same.
//
// All numbers are little endian, and all checksums are CRC32C and never 0. This is the header of
// segment 2, whose first record has number 41:
//
//	52 44 42 54 52 41 46 54                          magic, "RDBTRAFT"
//	01 00 00 00  3a 14 cb d3                         format, checksum of the other 60 bytes
//	02 00 00 00 00 00 00 00                          number of the segment
//	88 77 66 55 44 33 22 11                          salt, random
//	99 00 00 00 00 00 00 00                          salt of segment 1
//	00 10 00 00 00 00 00 00  28 00 00 00 00 00 00 00 segment 1 is valid up to byte 4096, the end of its record 40
//	00 00 00 00 00 00 00 00                          end of the records that it was created with, or 0
//
// A record is saved atomically. This one saves term, vote and commit index and one entry, for
// node 7:
//
//	88 77 66 55 44 33 22 11  29 00 00 00 00 00 00 00 salt of the segment, number of the record: 41
//	59 00 00 00  00 00 00 00  00 00 00 00            89 bytes of items, sectors that are meant to be zero, sync state
//	ef e4 50 9c                                      checksum of these 28 bytes
//	10 00 00 00  01 00 00 00  d2 17 46 3e            item: 16 bytes, kind 1, checksum of length, kind and payload
//	  01 00 00 00 00 00 00 00  07 00 00 00 00 00 00 00  shard 1, node 7
//	18 00 00 00  02 00 00 00  26 d0 12 ef            item: 24 bytes, kind 2
//	  03 00 ...  07 00 ...  29 00 ...                   term 3, vote 7, commit index 41
//	0d 00 00 00  03 00 00 00  ca d3 9c 42            item: 13 bytes, kind 3
//	  02 03 2a ac 02 00 00 00  68 65 6c 6c 6f           type, term 3, index 42, key 300, client, two unused; "hello"
//	00 00 00                                         up to a multiple of 32, less 4
//	5e 0b 80 c0                                      checksum of the checksums of header and items
//
// The other kinds are in format.go. Entries replace the log from their index on; the replaced
// entries stay in their file, and are skipped when the file is read again.
//
// # What a crash leaves
//
// A record is written only after the previous one is synced. So only the last record can be partly
// on disk; it is discarded at the next startup. Damage to an earlier record is detected because a
// later record follows. Damage to the last record is detected because a power loss drops whole
// sectors, which read as zeros; scan.go explains how. A damaged log is rejected, and so is one that
// is shorter than it was (extent.go).
//
// The last record may also be complete but not on disk: the process died before the sync, or the
// sync failed, and the bytes are read from the kernel's memory. So opening a log writes that record
// again, into a new segment whose header says that the previous segment ends before that record.
// From then on the rest of the previous segment is ignored. The following startup leaves the record
// where it now is, since the records that a segment was created with are on disk.
//
// Files get their names only after they are synced, so a name guarantees a complete header and a
// complete first record. Until the name is synced, records also go to the previous segment. A file
// is removed only when the synced state makes it unnecessary, and any removal may be lost.
//
// # What is not synced
//
// A change of only the commit index waits in memory for the next record, unless it passes a
// membership change: see contents.canWait. So does the start of the log, unless segments are
// removed.
//
// With Options.DeferSyncs, records of entries may be synced a moment after they were saved. Each
// record then says how many before it were not yet synced, so that a gap among those is not taken
// for damage. The log ends at the gap. All that is said above of the last record applies to them.
//
// # Where to read on
//
//	save.go     assembles an update into a record
//	commit.go   writes and syncs the record; background_sync.go does so while the machine applies it
//	deferred_sync.go  syncs records later; lost_tail.go notices at startup that some may be lost
//	apply.go    applies the record's items to the in-memory index, which is in contents.go
//	rotate.go   begins the next segment in the background; spare.go prepares its file
//	trim.go     records snapshots and removes segments, while saves continue
//	recover.go  reads the segments at startup; scan.go distinguishes a torn record from a damaged one
//	salvage.go  keeps the intact beginning of a damaged log
//	in_memory.go  keeps entries only in memory, in the blocks of backlog.go
//	read.go     returns entries to Raft; position.go tells the machine where they are stored
package raftlog
