// Package watch serves the change feed to the clients of a node. One reader reads the newest
// changes once for all clients. Clients with equal requests share one reply. The package knows
// clients only through the interface Client, and does not handle their connections.
package watch

import (
	"math"
	"sort"
	"sync"

	"github.com/redoubt-db/redoubt/mvcc"
)

// Change is one change of a ChangeBlock. Its encoded fields are in the ChangeBlock's EncodedFields,
// in three parts: HeadOffset, BodyOffset and OldValueOffset. A client gets one, two or all of the
// parts.
type Change struct {
	Rev           mvcc.Revision
	Database      uint32
	OtherDatabase uint32 // the other database, if IsDBSwap is set
	IsDBSwap      bool
	WholeDatabase bool // the change names no key: it may affect all keys of the database,
	AllDatabases  bool // or of all databases

	KeyOffset, KeyEndOffset                uint32 // offsets of the key, within the part HeadOffset
	HeadOffset, BodyOffset, OldValueOffset uint32 // offsets of the parts: what changed, how it changed, and the previous value
	EndOffset                              uint32 // offset of the end of the part OldValueOffset
	HeadFieldCount, BodyFieldCount         uint32 // number of fields in HeadOffset and in BodyOffset
	OldValueFieldCount                     uint32 // number of fields in OldValueOffset
}

// ChangeBlock holds all changes of consecutive revisions, in order. It does not change once it is
// in a ChangeRing.
type ChangeBlock struct {
	StartsAfterRev mvcc.Revision // the block begins with the first change after this revision
	LastMainRev    uint64        // the block ends with the last change of this main revision
	HasOldValues   bool          // the block includes previous values
	Changes        []Change
	EncodedFields  []byte
}

// Size returns about how much memory the block takes.
func (b *ChangeBlock) Size() int { return len(b.EncodedFields) + len(b.Changes)*changeSize + blockSize }

const (
	changeSize = 72 // bytes of a Change
	blockSize  = 128
)

// ChangesAfter returns the changes of the block after a revision.
func (b *ChangeBlock) ChangesAfter(rev mvcc.Revision) []Change {
	return b.Changes[sort.Search(len(b.Changes), func(i int) bool { return b.Changes[i].Rev.Compare(rev) > 0 }):]
}

// ChangeRing holds the newest changes of the feed without a gap, up to CapacityBytes bytes. Clients
// that need older changes read the store. Any goroutine may use a ChangeRing.
type ChangeRing struct {
	CapacityBytes int // bytes

	mu          sync.Mutex
	blocks      []*ChangeBlock
	usedBytes   int
	lastMainRev uint64
}

// Reset empties the ring. The next block must begin after the main revision end.
func (r *ChangeRing) Reset(end uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.blocks = nil
	r.usedBytes = 0
	r.lastMainRev = end
}

// End returns the main revision after which the next block must begin.
func (r *ChangeRing) End() uint64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.lastMainRev
}

// Add appends a block, which must directly follow the last one. If the ring then exceeds
// CapacityBytes, Add removes the oldest blocks. It removes the new block too if that block alone
// exceeds CapacityBytes.
func (r *ChangeRing) Add(b *ChangeBlock) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if b.StartsAfterRev != (mvcc.Revision{Main: r.lastMainRev, Sub: math.MaxUint32}) {
		panic("watch: a block after " + b.StartsAfterRev.String() + " does not follow the last one")
	}
	r.blocks, r.lastMainRev = append(r.blocks, b), b.LastMainRev
	r.usedBytes += b.Size()
	gone := 0
	for ; r.usedBytes > r.CapacityBytes; gone++ {
		r.usedBytes -= r.blocks[gone].Size()
		r.blocks[gone] = nil
	}
	r.blocks = r.blocks[gone:]
}

// Find returns the block with the first change after a revision. It returns nil if the ring does
// not have that change, or if needOldValues is set and the block has no previous values.
func (r *ChangeRing) Find(after mvcc.Revision, needOldValues bool) *ChangeBlock {
	r.mu.Lock()
	defer r.mu.Unlock()
	i := sort.Search(len(r.blocks), func(i int) bool {
		b := r.blocks[i]
		return b.LastMainRev > after.Main || b.LastMainRev == after.Main && after.Sub != math.MaxUint32
	})
	if i == len(r.blocks) || r.blocks[i].StartsAfterRev.Compare(after) > 0 || needOldValues && !r.blocks[i].HasOldValues {
		return nil
	}
	return r.blocks[i]
}
