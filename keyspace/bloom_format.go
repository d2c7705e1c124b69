package keyspace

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
	bloomHeaderBytes = 8
	layerHeaderBytes = 53
	layerItemsAt     = 16 // offset in the header of a layer
)

// Bits of the options. The numbers are those of Redis.
const (
	bloomExactSize  = 1 // layers are not rounded up to a power of two
	bloomHash64     = 4 // required; filters from before 2019 have another hash function
	bloomNonScaling = 8
)

// Limits that Redis reaches as well, because the error rate of a further layer would be 0.
const (
	bloomLayersMax = 1100
	bloomHashesMax = 1100
)

// ErrBloomData means that the description of a filter is invalid.
var ErrBloomData = errors.New("keyspace: invalid Bloom filter")

// BloomInfo describes a Bloom filter.
type BloomInfo struct {
	options   uint32
	Expansion uint32 // the capacity of a new layer as a multiple of the last one
	Layers    []BloomLayer
}

// BloomLayer describes one layer of a filter.
type BloomLayer struct {
	Bytes, Items, Capacity uint64
	ErrorRate, bitsPerItem float64
	Hashes                 uint32
	log2                   uint8 // if it is not 0, only 2^log2 bits are used
	at                     int   // offset of its bits in the value
}

// Scales reports whether the filter adds a layer when it is full.
func (bi *BloomInfo) Scales() bool { return bi.options&bloomNonScaling == 0 }

// Items returns how many items were added.
func (bi *BloomInfo) Items() (n uint64) {
	for i := range bi.Layers {
		n += bi.Layers[i].Items
	}
	return n
}

// size returns the length of the value.
func (bi *BloomInfo) size() int {
	if len(bi.Layers) == 0 {
		return bloomHeaderBytes
	}
	last := &bi.Layers[len(bi.Layers)-1]
	return last.at + int(last.Bytes)
}

// add appends a layer. It returns false if the layer is invalid, or the value would be longer than
// bytesMax.
func (bi *BloomInfo) add(l BloomLayer, bytesMax int) bool {
	l.at = bi.size() + layerHeaderBytes
	ok := bi.options&bloomHash64 != 0 && len(bi.Layers) < bloomLayersMax && l.Bytes > 0 && l.Bytes <= uint64(max(bytesMax-l.at, 0)) &&
		l.Hashes > 0 && l.Hashes <= bloomHashesMax && l.ErrorRate > 0 && l.ErrorRate < 1 &&
		l.Capacity > 0 && l.Capacity < 1<<48 && l.Items < 1<<48 && l.log2 < 64 && 1<<l.log2 <= 8*l.Bytes
	if ok {
		bi.Layers = append(bi.Layers, l)
	}
	return ok
}

// grow appends an empty layer, of the size that Redis computes.
func (bi *BloomInfo) grow(capacity uint64, errorRate float64, bytesMax int) bool {
	const ln2, ln2Squared = 0.693147180559945, 0.480453013918201 // with the digits that Redis uses
	l := BloomLayer{Capacity: capacity, ErrorRate: errorRate, bitsPerItem: -exact.Log(errorRate) / ln2Squared}
	wanted := float64(float64(capacity) * l.bitsPerItem)
	if !(wanted >= 0 && wanted < 8*float64(bytesMax)) {
		return false
	}
	bits := max(uint64(wanted), 1)
	if bi.options&bloomExactSize == 0 {
		l.log2 = uint8(max(math.Ilogb(wanted), 0) + 1)
		bits = 1 << l.log2
		l.Capacity += uint64(math.Floor(float64(bits)-wanted) / l.bitsPerItem)
	}
	l.Bytes, l.Hashes = (bits+63)/64*8, uint32(math.Ceil(ln2*l.bitsPerItem))
	return bi.add(l, bytesMax)
}

func (bi *BloomInfo) appendHeader(dst []byte) []byte {
	return binary.LittleEndian.AppendUint32(binary.LittleEndian.AppendUint32(dst, bi.options), bi.Expansion)
}

func (l *BloomLayer) appendHeader(dst []byte) []byte {
	for _, n := range [...]uint64{l.Bytes, 8 * l.Bytes, l.Items, math.Float64bits(l.ErrorRate), math.Float64bits(l.bitsPerItem)} {
		dst = binary.LittleEndian.AppendUint64(dst, n)
	}
	return append(binary.LittleEndian.AppendUint64(binary.LittleEndian.AppendUint32(dst, l.Hashes), l.Capacity), l.log2)
}

func decodeLayer(b []byte) BloomLayer {
	number := func(at int) uint64 { return binary.LittleEndian.Uint64(b[at:]) }
	return BloomLayer{
		Bytes: number(0), Items: number(layerItemsAt), ErrorRate: math.Float64frombits(number(24)),
		bitsPerItem: math.Float64frombits(number(32)), Hashes: binary.LittleEndian.Uint32(b[40:]), Capacity: number(44), log2: b[52],
	}
}

// readBloomInfo reads the headers of a stored filter.
func readBloomInfo(value StringReader) (f BloomInfo) {
	var b [layerHeaderBytes]byte
	value.Read(b[:bloomHeaderBytes], 0)
	f.options, f.Expansion = binary.LittleEndian.Uint32(b[:]), binary.LittleEndian.Uint32(b[4:])
	for at := bloomHeaderBytes; at < value.Len(); at = f.size() {
		value.Read(b[:], at)
		l := decodeLayer(b[:])
		l.at = at + layerHeaderBytes
		f.Layers = append(f.Layers, l)
	}
	return f
}

// ScanHeader returns the first chunk of BF.SCANDUMP: the numbers of items and of layers, and then
// all headers.
func (bi *BloomInfo) ScanHeader() []byte {
	b := bi.appendHeader(binary.LittleEndian.AppendUint32(binary.LittleEndian.AppendUint64(nil, bi.Items()), uint32(len(bi.Layers))))
	for i := range bi.Layers {
		b = bi.Layers[i].appendHeader(b)
	}
	return b
}

// parseScanHeader reads what ScanHeader or Redis has written.
func parseScanHeader(b []byte, bytesMax int) (f BloomInfo, err error) {
	const countsBytes = 12
	layers := len(b) - countsBytes - bloomHeaderBytes
	if layers <= 0 || uint64(layers) != uint64(binary.LittleEndian.Uint32(b[8:]))*layerHeaderBytes {
		return f, ErrBloomData
	}
	f.options, f.Expansion = binary.LittleEndian.Uint32(b[countsBytes:]), binary.LittleEndian.Uint32(b[countsBytes+4:])
	for b = b[countsBytes+bloomHeaderBytes:]; len(b) > 0; b = b[layerHeaderBytes:] {
		if l := decodeLayer(b); binary.LittleEndian.Uint64(b[8:]) != 8*l.Bytes || !f.add(l, bytesMax) {
			return f, ErrBloomData
		}
	}
	return f, nil
}

func dumpBloom(stored []byte) *rdb.Value {
	f := readBloomInfo(StringReader{value: stored})
	d := &rdb.BloomValue{Options: f.options, Expansion: f.Expansion}
	for _, l := range f.Layers {
		d.Layers = append(d.Layers, rdb.BloomLayer{
			Capacity: l.Capacity, Items: l.Items, ErrorRate: l.ErrorRate, BitsPerItem: l.bitsPerItem, Hashes: l.Hashes, Log2: l.log2,
			Bits: stored[l.at : l.at+int(l.Bytes)],
		})
	}
	return &rdb.Value{Type: rdb.Bloom, Bloom: d}
}

func restoreBloom(w *jsondoc.Work, d *rdb.Value) ([]byte, error) {
	f := BloomInfo{options: d.Bloom.Options, Expansion: d.Bloom.Expansion}
	for _, l := range d.Bloom.Layers {
		if !f.add(BloomLayer{
			Bytes: uint64(len(l.Bits)), Items: l.Items, Capacity: l.Capacity, ErrorRate: l.ErrorRate, bitsPerItem: l.BitsPerItem,
			Hashes: l.Hashes, log2: l.Log2,
		}, dumpBytesMax) {
			return nil, ErrBloomData
		}
	}
	if w.Allocate(f.size()); w.Err() != nil {
		return nil, w.Err()
	}
	stored := f.appendHeader(make([]byte, 0, f.size()))
	for i := range f.Layers {
		stored = append(f.Layers[i].appendHeader(stored), d.Bloom.Layers[i].Bits...)
	}
	return stored, nil
}
