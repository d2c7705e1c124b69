// Package bloom has the format of Bloom filters, and finds the bits of an item. It knows no keys.
package bloom

import (
	"encoding/binary"
	"errors"
	"math"

	"github.com/redoubt-db/redoubt/internal/exact"
	"github.com/redoubt-db/redoubt/internal/jsondoc"
	"github.com/redoubt-db/redoubt/rdb"
)

// A Bloom filter is a chain of layers. When the last layer is full, a larger one with half the
// error rate is added. Sizes and bits are those of Redis, so filters can be imported and exported.
// The filter is one value, with little-endian numbers:
//
//	options(4) expansion(4)                                                  once
//	bytes(8) bits(8) items(8) error(8) bitsPerItem(8) hashes(4) capacity(8)  for each layer,
//	log2(1), and then that many bytes
//
// The header of a layer has the form that BF.SCANDUMP returns. A new layer is appended, so no byte
// ever moves. The format is on disk, so it never changes.
const (
	HeaderBytes      = 8
	LayerHeaderBytes = 53
	LayerItemsAt     = 16 // offset in the header of a layer
)

// Bits of the options. The numbers are those of Redis.
const (
	ExactSize  = 1 // layers are not rounded up to a power of two
	Hash64     = 4 // required; filters from before 2019 have another hash function
	NonScaling = 8
)

// Limits that Redis reaches as well, because the error rate of a further layer would be 0.
const (
	layersMax = 1100
	hashesMax = 1100
)

// ErrInvalid means that the description of a filter is invalid.
var ErrInvalid = errors.New("keyspace: invalid Bloom filter")

// Info describes a Bloom filter.
type Info struct {
	Options   uint32
	Expansion uint32 // the capacity of a new layer as a multiple of the last one
	Layers    []Layer
}

// Layer describes one layer of a filter.
type Layer struct {
	Bytes, Items, Capacity uint64
	ErrorRate, bitsPerItem float64
	Hashes                 uint32
	log2                   uint8 // if it is not 0, only 2^log2 bits are used
	Offset                 int   // offset of its bits in the value
}

// Scales reports whether the filter adds a layer when it is full.
func (bi *Info) Scales() bool { return bi.Options&NonScaling == 0 }

// Items returns how many items were added.
func (bi *Info) Items() (n uint64) {
	for i := range bi.Layers {
		n += bi.Layers[i].Items
	}
	return n
}

// Size returns the length of the value.
func (bi *Info) Size() int {
	if len(bi.Layers) == 0 {
		return HeaderBytes
	}
	last := &bi.Layers[len(bi.Layers)-1]
	return last.Offset + int(last.Bytes)
}

// add appends a layer. It returns false if the layer is invalid, or the value would be longer than
// bytesMax.
func (bi *Info) add(l Layer, bytesMax int) bool {
	l.Offset = bi.Size() + LayerHeaderBytes
	ok := bi.Options&Hash64 != 0 && len(bi.Layers) < layersMax && l.Bytes > 0 && l.Bytes <= uint64(max(bytesMax-l.Offset, 0)) &&
		l.Hashes > 0 && l.Hashes <= hashesMax && l.ErrorRate > 0 && l.ErrorRate < 1 &&
		l.Capacity > 0 && l.Capacity < 1<<48 && l.Items < 1<<48 && l.log2 < 64 && 1<<l.log2 <= 8*l.Bytes
	if ok {
		bi.Layers = append(bi.Layers, l)
	}
	return ok
}

// Grow appends an empty layer, of the size that Redis computes.
func (bi *Info) Grow(capacity uint64, errorRate float64, bytesMax int) bool {
	const ln2, ln2Squared = 0.693147180559945, 0.480453013918201 // with the digits that Redis uses
	l := Layer{Capacity: capacity, ErrorRate: errorRate, bitsPerItem: -exact.Log(errorRate) / ln2Squared}
	wanted := float64(float64(capacity) * l.bitsPerItem)
	if !(wanted >= 0 && wanted < 8*float64(bytesMax)) {
		return false
	}
	bits := max(uint64(wanted), 1)
	if bi.Options&ExactSize == 0 {
		l.log2 = uint8(max(math.Ilogb(wanted), 0) + 1)
		bits = 1 << l.log2
		l.Capacity += uint64(math.Floor(float64(bits)-wanted) / l.bitsPerItem)
	}
	l.Bytes, l.Hashes = (bits+63)/64*8, uint32(math.Ceil(ln2*l.bitsPerItem))
	return bi.add(l, bytesMax)
}

// AppendHeader appends the start of the stored value.
func (bi *Info) AppendHeader(dst []byte) []byte {
	return binary.LittleEndian.AppendUint32(binary.LittleEndian.AppendUint32(dst, bi.Options), bi.Expansion)
}

// AppendHeader appends what is stored before the bits.
func (l *Layer) AppendHeader(dst []byte) []byte {
	for _, n := range [...]uint64{l.Bytes, 8 * l.Bytes, l.Items, math.Float64bits(l.ErrorRate), math.Float64bits(l.bitsPerItem)} {
		dst = binary.LittleEndian.AppendUint64(dst, n)
	}
	return append(binary.LittleEndian.AppendUint64(binary.LittleEndian.AppendUint32(dst, l.Hashes), l.Capacity), l.log2)
}

func decodeLayer(b []byte) Layer {
	number := func(at int) uint64 { return binary.LittleEndian.Uint64(b[at:]) }
	return Layer{
		Bytes: number(0), Items: number(LayerItemsAt), ErrorRate: math.Float64frombits(number(24)),
		bitsPerItem: math.Float64frombits(number(32)), Hashes: binary.LittleEndian.Uint32(b[40:]), Capacity: number(44), log2: b[52],
	}
}

// ParseHeader reads the start of a stored filter. The result has no layers yet.
func ParseHeader(b []byte) Info {
	return Info{Options: binary.LittleEndian.Uint32(b), Expansion: binary.LittleEndian.Uint32(b[4:])}
}

// ParseLayer appends the stored layer whose header is at the offset Size.
func (bi *Info) ParseLayer(header []byte) {
	l := decodeLayer(header)
	l.Offset = bi.Size() + LayerHeaderBytes
	bi.Layers = append(bi.Layers, l)
}

// ScanHeader returns the first chunk of BF.SCANDUMP: the numbers of items and of layers, and then
// all headers.
func (bi *Info) ScanHeader() []byte {
	b := bi.AppendHeader(binary.LittleEndian.AppendUint32(binary.LittleEndian.AppendUint64(nil, bi.Items()), uint32(len(bi.Layers))))
	for i := range bi.Layers {
		b = bi.Layers[i].AppendHeader(b)
	}
	return b
}

// ParseScanHeader reads what ScanHeader or Redis has written.
func ParseScanHeader(b []byte, bytesMax int) (f Info, err error) {
	const countsBytes = 12
	layers := len(b) - countsBytes - HeaderBytes
	if layers <= 0 || uint64(layers) != uint64(binary.LittleEndian.Uint32(b[8:]))*LayerHeaderBytes {
		return f, ErrInvalid
	}
	f.Options, f.Expansion = binary.LittleEndian.Uint32(b[countsBytes:]), binary.LittleEndian.Uint32(b[countsBytes+4:])
	for b = b[countsBytes+HeaderBytes:]; len(b) > 0; b = b[LayerHeaderBytes:] {
		if l := decodeLayer(b); binary.LittleEndian.Uint64(b[8:]) != 8*l.Bytes || !f.add(l, bytesMax) {
			return f, ErrInvalid
		}
	}
	return f, nil
}

// Dump converts a stored filter for an RDB file.
func Dump(stored []byte) *rdb.Value {
	f := ParseHeader(stored)
	for f.Size() < len(stored) {
		f.ParseLayer(stored[f.Size():])
	}
	d := &rdb.BloomValue{Options: f.Options, Expansion: f.Expansion}
	for _, l := range f.Layers {
		d.Layers = append(d.Layers, rdb.BloomLayer{
			Capacity: l.Capacity, Items: l.Items, ErrorRate: l.ErrorRate, BitsPerItem: l.bitsPerItem, Hashes: l.Hashes, Log2: l.log2,
			Bits: stored[l.Offset : l.Offset+int(l.Bytes)],
		})
	}
	return &rdb.Value{Type: rdb.Bloom, Bloom: d}
}

// Restore is the inverse of Dump, for a value of up to bytesMax.
func Restore(w *jsondoc.Work, d *rdb.Value, bytesMax int) ([]byte, error) {
	f := Info{Options: d.Bloom.Options, Expansion: d.Bloom.Expansion}
	for _, l := range d.Bloom.Layers {
		if !f.add(Layer{
			Bytes: uint64(len(l.Bits)), Items: l.Items, Capacity: l.Capacity, ErrorRate: l.ErrorRate, bitsPerItem: l.BitsPerItem,
			Hashes: l.Hashes, log2: l.Log2,
		}, bytesMax) {
			return nil, ErrInvalid
		}
	}
	if w.Allocate(f.Size()); w.Err() != nil {
		return nil, w.Err()
	}
	stored := f.AppendHeader(make([]byte, 0, f.Size()))
	for i := range f.Layers {
		stored = append(f.Layers[i].AppendHeader(stored), d.Bloom.Layers[i].Bits...)
	}
	return stored, nil
}
