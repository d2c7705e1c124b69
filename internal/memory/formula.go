package memory

// This file has the formula by which operators size a node. The server's warnings use it, and
// formula_test.go compares the manuals and the Helm chart with it.

// Formula gives the memory of a process whose data has reached maxmemory. `go run ./bench sizing`
// measures it.
type Formula struct {
	Percent   int64 // of maxmemory
	BaseBytes int64
}

// The formulas for three kinds of data. Values of other sizes cannot reuse the memory of evicted
// ones until that is defragmented, and a bulk load is faster than defragmentation.
var (
	StableSizes             = Formula{115, 80 << 20}
	ChangingSizes           = Formula{135, 100 << 20}
	ChangingSizesInBulkLoad = Formula{165, 100 << 20}
)

// What a process needs in addition to a Formula.
const (
	ConnectionBytes    = 32 << 10
	TLSConnectionBytes = 96 << 10
	OverloadBytes      = 100 << 20
	// LargeValueCopies is how many times the size of its largest value every member needs, for the
	// Raft log and for Pebble's batches, memtables and flushes.
	LargeValueCopies = 12
	// InFlightCopies is how many times the size of all large values in flight a member needs on
	// top of that, if its own clients send them.
	InFlightCopies = 5
)

// ProcessBytes returns the memory to allow for a maxmemory.
func (f Formula) ProcessBytes(maxmemory int64) int64 { return maxmemory/100*f.Percent + f.BaseBytes }

// Maxmemory returns the largest maxmemory for a process with that much memory, or 0 if none fits.
func (f Formula) Maxmemory(processBytes int64) int64 {
	return max(0, processBytes-f.BaseBytes) / f.Percent * 100
}
