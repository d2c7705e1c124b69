package replica

import (
	"io"
	"iter"
)

// Machine is the state machine of a replica: sm.Machine, or the counting machine of this package's
// tests. Calls of Apply, Sync, Prepare, Recover and Close do not overlap. A SnapshotSource's
// WriteTo runs concurrently with all of them except Close.
type Machine interface {
	// Open opens the machine's own directory and returns the last durable
	// applied index, 0 for a new one. It is called once, before any other method.
	Open(dir string) (applied uint64, err error)
	// Apply applies committed entries in order, each given by its index and its data. The data
	// belong to the log and must not be kept after Apply returns. An error stops the node, since a
	// replica must not skip a committed entry.
	Apply(entries iter.Seq2[uint64, []byte]) error
	// Sync returns when everything applied is durable.
	Sync() error
	// Prepare pins the current state for a snapshot. It is cheap.
	Prepare() (SnapshotSource, error)
	// Recover replaces the state by one that SnapshotSource.WriteTo wrote. It may return an error
	// once stop is closed.
	Recover(r io.Reader, stop <-chan struct{}) error
	// Close flushes and closes.
	Close() error
}

// SnapshotSource is a state pinned by Machine.Prepare.
type SnapshotSource interface {
	// WriteTo writes the pinned state, concurrently with Apply. It may return an error once stop is
	// closed.
	WriteTo(w io.Writer, stop <-chan struct{}) error
	// Close releases the pinned state. It is called exactly once.
	Close() error
}

// Flusher is implemented by machines that can write their memory to disk without stalling Apply.
// Others are synced before the log is compacted, which does stall it.
type Flusher interface {
	// FlushAsync closes the channel when everything applied before the call is durable.
	FlushAsync() (<-chan struct{}, error)
}

// InPlaceRecoverer is implemented by machines that can install a snapshot without disk space for
// two states.
type InPlaceRecoverer interface {
	// RecoverIfFits is called instead of Recover, and calls fits before it writes more bytes. If
	// that says no, or the disk is full, it keeps the old state and fails.
	RecoverIfFits(r io.Reader, stop <-chan struct{}, fits func(bytes int64) bool) error
	// IsNoSpace reports whether RecoverIfFits has failed for that reason.
	IsNoSpace(err error) bool
	// RecoverInPlace is Recover, but deletes the old state first. After a crash or an error, Open
	// may find an empty state.
	RecoverInPlace(r io.Reader, stop <-chan struct{}) error
}

// EntryKeeper is implemented by machines that keep the log's files instead of copying their data.
type EntryKeeper interface {
	// SetEntryLocator is called before Open. During Apply, locate returns the file and the offset
	// that hold the data of the current entry, or false. Those bytes never change. But they may not
	// be synced yet, and the log may remove its name of the file at any time.
	SetEntryLocator(locate func(index uint64) (path string, offset int64, ok bool))
}

// Footprinter is implemented by machines that can tell which keys an entry may change before they
// apply it: see Replica.IsCurrentFor.
type Footprinter interface {
	// Footprint calls touch with each such key, whatever its database, or touchPrefix with a prefix
	// of it. It returns a time beyond which the entry does not advance log time. If known is false,
	// the entry may change anything. It runs concurrently with the other methods, and must not
	// block.
	Footprint(entry []byte, touch func(key []byte), touchPrefix func(db uint32, prefix []byte)) (logTimeMillis int64, known bool)
}

// Previewer is implemented by a Footprinter that wants to see the entries which reads may pass.
type Previewer interface {
	// Preview is called like Footprint, for each entry whose footprint is known, before any read
	// passes it. It may see an entry twice, or one that is never committed.
	Preview(index uint64, entry []byte)
}
