package mvcc

import (
	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
)

// Options say where a store lives and what it may use. The zero value of each field but Dir is a default.
type Options struct {
	Dir           string
	FS            vfs.FS        // nil is the disk
	CacheBytes    int64         // Pebble's block cache; 0 is cacheBytesDefault
	MemTableBytes uint64        // 0 is memTableBytesDefault
	OpenFiles     int           // about how many files Pebble keeps open; 0 is its own default
	Logger        pebble.Logger // Pebble's own log; nil drops it

	// Trouble gets the errors of Pebble's own goroutines, and runs on them. Pebble repeats a flush that found no room, but what is not flushed
	// is not durable. Nil ignores the errors.
	Trouble func(error)
	// Gaps is told about a copy of a long value on Go's heap, of which that many bytes take no memory. It may be nil.
	Gaps func(value []byte, bytes int)
	// BeginTable is called before each table is written, on the goroutine that writes it. It may block, for example to delay the next try after
	// Trouble. If it is nil, nothing waits.
	BeginTable func()
	// Damaged gets the path of a file whose bytes are not those that were written. It may run on any goroutine. The read that found the damage
	// fails as well, so nobody gets a wrong answer. But Pebble repeats a compaction of such a file for ever, so the store must not be used any
	// more. Nil ignores it.
	Damaged func(path string, err error)
	// Heavy is called when a flush or a compaction begins, and when it ends, on Pebble's goroutines. It may block for as long as it takes to
	// make room for that work. Nil ignores it.
	Heavy func(begins bool)

	// Ahead is called before anything that was applied is written to disk. It returns when the log with these entries is on its own disk, and
	// Pebble waits until then. Nil means that the log is always on disk before its entries are applied.
	Ahead func()

	// Seed keys the hash of names in a new store. An existing store keeps the seed that it was made with. The exception is a store with Anew to
	// which nothing was ever applied, since it has never served a client.
	Seed uint64
	Anew bool

	// MaxMemory bounds the values that start-up loads into memory: 0 is no bound.
	MaxMemory int64

	// PastBytes limits the memory of one collection as of the past: see View.Hold. 0 means pastBytesDefault.
	PastBytes int64

	// Run runs job(0..n-1), side by side if it can, and returns when all are done. Start-up uses it. If it is nil, the jobs run one after the
	// other. The store itself starts no goroutine.
	Run func(n int, job func(i int))

	// Background starts work that nobody waits for: giving the memory of a very long value back to
	// the system. If it is nil, the caller does that work, with the lock held.
	Background func(work func())

	// HeapMemory keeps slabs on Go's heap, where the race detector and tests can watch them.
	HeapMemory bool

	chunkRecords, chunkLeast, chunkMin, lingerMin int // 0 means the value in chunks.go; tests make them small
	rowsAtOnce                                    int // likewise in batch.go
}

// DatabaseBinding is a database number with its keyspace.
type DatabaseBinding struct {
	Database uint32
	Keyspace Keyspace
}

// Version is one version in the history of a key.
type Version struct {
	Item
	Tombstone bool // the key was deleted at Mod; of the rest of Item only the key is set
}

// HistoryStats say how much of the past is kept.
type HistoryStats struct {
	Versions int    // superseded versions and tombstones kept
	Bytes    int64  // estimate of what they take on disk
	Oldest   uint64 // oldest main revision that can be read
}

// MemoryStats are bytes of memory in use, by purpose.
type MemoryStats struct {
	Records  int64 // key records with the names, and the heads of collections
	Values   int64 // values in memory, and the long strings of elements; Cool can drop the values
	Elements int64 // of collections
	Warm     int64 // part of Elements: leaves with values that Cool can drop
	History  int64 // superseded versions, and the queues of garbage
	Tree     int64 // ordered index
	Table    int64 // hash index
	Chunks   int64 // where records are on disk
	Slack    int64 // allocated from the system and not in use
	Engine   int64 // Pebble's block cache, and its memtables as far as they were written to
	Reserved int64 // the rest of the memtables: reserved addresses without memory, not in Total
	Total    int64
	Heap     int64 // part of Total that lies on Go's heap: all or part of Tree, Table, Elements, History and Chunks
}
