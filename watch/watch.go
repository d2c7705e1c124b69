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

// Change is one change of a Block. Its encoded fields are in the Block's Text, in three parts:
// Head, Body and Old. A client gets one, two or all of the parts.
type Change struct {
	Rev           mvcc.Revision
	Database      uint32
	OtherDatabase uint32 // the other database, if Swap is set
	Swap          bool
	WholeDatabase bool // the change names no key: it may affect all keys of the database,
	AllDatabases  bool // or of all databases

	KeyAt, KeyEnd          uint32 // offsets of the key, within the part Head
	Head, Body, Old        uint32 // offsets of the parts: what changed, how it changed, and the previous value
	End                    uint32 // offset of the end of the part Old
	HeadFields, BodyFields uint32 // number of fields in Head and in Body
	OldFields              uint32 // number of fields in Old
}

// Block holds all changes of consecutive revisions, in order. It does not change once it is in a
// Ring.
type Block struct {
	After        mvcc.Revision // the block begins with the first change after this revision
	To           uint64        // the block ends with the last change of this main revision
	HasOldValues bool          // the block includes previous values
	List         []Change
	Text         []byte
}

// Size returns about how much memory the block takes.
func (b *Block) Size() int { return len(b.Text) + len(b.List)*changeSize + blockSize }

const (
	changeSize = 72 // bytes of a Change
	blockSize  = 128
)

// ChangesAfter returns the changes of the block after a revision.
func (b *Block) ChangesAfter(rev mvcc.Revision) []Change {
	return b.List[sort.Search(len(b.List), func(i int) bool { return b.List[i].Rev.Compare(rev) > 0 }):]
}

// Ring holds the newest changes of the feed without a gap, up to Capacity bytes. Clients that need
// older changes read the store. Any goroutine may use a Ring.
type Ring struct {
	Capacity int // bytes

	mu     sync.Mutex
	blocks []*Block
	size   int
	end    uint64
}

// Reset empties the ring. The next block must begin after the main revision end.
func (r *Ring) Reset(end uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.blocks, r.size, r.end = nil, 0, end
}

// End returns the main revision after which the next block must begin.
func (r *Ring) End() uint64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.end
}

// Add appends a block, which must directly follow the last one. If the ring then exceeds Capacity,
// Add removes the oldest blocks. It removes the new block too if that block alone exceeds Capacity.
func (r *Ring) Add(b *Block) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if b.After != (mvcc.Revision{Main: r.end, Sub: math.MaxUint32}) {
		panic("watch: a block behind " + b.After.String() + " does not follow the last one")
	}
	r.blocks, r.end = append(r.blocks, b), b.To
	r.size += b.Size()
	gone := 0
	for ; r.size > r.Capacity; gone++ {
		r.size -= r.blocks[gone].Size()
		r.blocks[gone] = nil
	}
	r.blocks = r.blocks[gone:]
}

// Find returns the block with the first change after a revision. It returns nil if the ring does
// not have that change, or if needOldValues is set and the block has no previous values.
func (r *Ring) Find(after mvcc.Revision, needOldValues bool) *Block {
	r.mu.Lock()
	defer r.mu.Unlock()
	i := sort.Search(len(r.blocks), func(i int) bool {
		b := r.blocks[i]
		return b.To > after.Main || b.To == after.Main && after.Sub != math.MaxUint32
	})
	if i == len(r.blocks) || r.blocks[i].After.Compare(after) > 0 || needOldValues && !r.blocks[i].HasOldValues {
		return nil
	}
	return r.blocks[i]
}
