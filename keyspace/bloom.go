package keyspace

import (
	"encoding/binary"
	"errors"
	"iter"
	"maps"
	"slices"

	"github.com/redoubt-db/redoubt/mvcc"
)

// Errors of Bloom filters.
var (
	// ErrBloomFull means that a filter that does not scale has reached its capacity.
	ErrBloomFull = errors.New("keyspace: Bloom filter is full")
	// ErrBloomSize means that a filter would be longer than a string may be.
	ErrBloomSize = errors.New("keyspace: Bloom filter is too large")
	// ErrBloomOffset means that a chunk starts in no layer.
	ErrBloomOffset = errors.New("keyspace: chunk is outside of the Bloom filter")
	// ErrBloomChunk means that a chunk does not end in the layer in which it starts.
	ErrBloomChunk = errors.New("keyspace: chunk is longer than its layer")
)

// stepsPerBloomBit is the cost of testing a bit, which is seldom in the CPU cache.
const stepsPerBloomBit = 10

// bloomHash determines the bits of an item: bit i is a + i*b, modulo the number of bits.
type bloomHash struct{ a, b uint64 }

func hashForBloom(item []byte) bloomHash {
	a := murmur64A(item, 0xc6a4a7935bd1e995)
	return bloomHash{a, murmur64A(item, a)}
}

// bitsOf yields the offset in the value and the mask of each bit of an item.
func (l *BloomLayer) bitsOf(h bloomHash) iter.Seq2[int, byte] {
	return func(yield func(int, byte) bool) {
		bits := 8 * l.Bytes
		if l.log2 != 0 {
			bits = 1 << l.log2
		}
		for i := range uint64(l.Hashes) {
			if bit := (h.a + i*h.b) % bits; !yield(l.at+int(bit/8), 1<<(bit%8)) {
				return
			}
		}
	}
}

// Bloom is a Bloom filter for reading. It is valid as long as its view.
type Bloom struct {
	BloomInfo
	value   StringReader
	changed map[int]byte // bytes that differ from value, by offset; only BloomWriter has any
	work    stepMeter
}

// Bloom returns the filter at key; false if there is none, or if the view has set Need.
func (v *View) Bloom(key []byte) (f Bloom, ok bool, err error) {
	value, ok, err := v.valueOfType(key, mvcc.Bloom)
	if !ok {
		return f, false, err
	}
	f = Bloom{BloomInfo: readBloomInfo(value), value: value, work: v.stepMeter}
	v.stepMeter.chargeWalk(len(f.Layers))
	return f, true, nil
}

func (f *Bloom) byteAt(at int) byte {
	if b, ok := f.changed[at]; ok || at >= f.value.Len() {
		return b
	}
	if f.value.pinnedValue == nil {
		return f.value.value[at]
	}
	var b [1]byte
	f.value.Read(b[:], at)
	return b[0]
}

// Has reports whether an item may have been added.
func (f *Bloom) Has(item []byte) bool {
	f.work.chargeRead(2 * len(item))
	return f.has(hashForBloom(item))
}

func (f *Bloom) has(h bloomHash) (found bool) {
	tested := 0
	for i := len(f.Layers) - 1; i >= 0 && !found; i-- {
		for at, mask := range f.Layers[i].bitsOf(h) {
			tested++
			if found = f.byteAt(at)&mask != 0; !found {
				break
			}
		}
	}
	f.work.charge(tested * stepsPerBloomBit)
	return found
}

// locate returns the offset in the value for a position among the bits of all layers, counted in
// bytes, and how many bytes of that layer remain; 0 if the position is in no layer.
func (f *BloomInfo) locate(position int64) (at, remaining int) {
	for _, l := range f.Layers {
		if position >= 0 && position < int64(l.Bytes) {
			return l.at + int(position), int(l.Bytes) - int(position)
		}
		position -= int64(l.Bytes)
	}
	return 0, 0
}

// bloomChunkMax is the length of the longest chunk of BF.SCANDUMP.
const bloomChunkMax = 4 << 20

// Chunk returns a copy of the bits of one layer, from a position on. It is empty at the end.
func (f *Bloom) Chunk(position int64) []byte {
	at, remaining := f.locate(position)
	remaining = min(remaining, bloomChunkMax)
	if f.value.view.DeferIfLong(remaining / dumpBytesPerElement) {
		return nil
	}
	f.work.charge(remaining / bytesCopiedPerStep)
	chunk := make([]byte, remaining)
	f.value.Read(chunk, at)
	return chunk
}

// BloomWriter changes the filter at a key. Its changes are stored by Save.
type BloomWriter struct {
	Bloom
	tx     *Tx
	key    []byte
	it     mvcc.Item // zero if the key does not exist
	stored int       // number of layers in value

	// A copy of the value, which is changed in place. It is nil until so many bytes have changed
	// that the whole value has to be written. Bytes of later layers are in changed.
	copied []byte
}

// Bloom returns the filter at key, which may be absent, or ErrWrongType.
func (tx *Tx) Bloom(key []byte) (*BloomWriter, error) {
	f := &BloomWriter{tx: tx, key: key, Bloom: Bloom{work: tx.stepMeter, changed: map[int]byte{}}}
	it, ok := tx.Lookup(key)
	if !ok {
		return f, nil
	}
	if it.Type != mvcc.Bloom {
		return nil, ErrWrongType
	}
	f.it, f.value = it, tx.text(it)
	f.BloomInfo = readBloomInfo(f.value)
	f.stored = len(f.Layers)
	tx.stepMeter.chargeWalk(f.stored)
	return f, nil
}

// Exists reports whether the filter exists, or was created.
func (f *BloomWriter) Exists() bool { return len(f.Layers) > 0 }

// BloomOptions describe a new filter.
type BloomOptions struct {
	Capacity   uint64
	ErrorRate  float64 // above 0 and below 1
	Expansion  uint32  // 0 means that the filter does not scale
	NonScaling bool
}

// bloomErrorRateMax replaces higher rates, as in Redis.
const bloomErrorRateMax = 0.25

// Create creates a filter that does not exist. The error is ErrBloomSize.
func (f *BloomWriter) Create(o BloomOptions) error {
	f.options, f.Expansion = bloomExactSize|bloomHash64, o.Expansion
	errorRate := min(o.ErrorRate, bloomErrorRateMax)
	if o.NonScaling || o.Expansion == 0 {
		f.options |= bloomNonScaling
	} else {
		errorRate /= 2 // the rates of all layers add up to the requested one
	}
	if !f.grow(o.Capacity, errorRate, f.tx.stringMax()) {
		return ErrBloomSize
	}
	return nil
}

// Add adds an item. It returns false if the item may have been added before. The errors are
// ErrBloomFull and ErrBloomSize; the items that were added before them remain.
func (f *BloomWriter) Add(item []byte) (bool, error) {
	f.work.chargeRead(2 * len(item))
	h := hashForBloom(item)
	if f.has(h) {
		return false, nil
	}
	l := &f.Layers[len(f.Layers)-1]
	if l.Items >= l.Capacity {
		if !f.Scales() {
			return false, ErrBloomFull
		}
		if l.Capacity > 1<<32 || !f.grow(l.Capacity*uint64(f.Expansion), l.ErrorRate/2, f.tx.stringMax()) {
			return false, ErrBloomSize
		}
		l = &f.Layers[len(f.Layers)-1]
	}
	const changedByteCost = 32 // its memory in the map
	f.work.charge(int(l.Hashes) * 2 * stepsPerBloomBit)
	before := len(f.changed)
	for at, mask := range l.bitsOf(h) {
		if at < len(f.copied) {
			f.copied[at] |= mask
		} else if b := f.byteAt(at); b&mask == 0 {
			f.changed[at] = b | mask
		}
	}
	f.tx.storeTx.Allowance().Charge((len(f.changed) - before) * changedByteCost)
	if l.Items++; len(f.changed)*bytesPerBloomPatch > f.size() {
		f.copyValue()
	}
	return true, nil
}

// bytesPerBloomPatch is the length of a value that costs as much to write as one patch.
const bytesPerBloomPatch = 1 << 10

// Save stores the changes: the whole value if it is short or has changed in many positions, and
// otherwise a patch for each changed byte. The writer must not be used afterwards.
func (f *BloomWriter) Save() {
	newLayers := f.Layers[f.stored:]
	if len(f.changed) == 0 && len(newLayers) == 0 && f.copied == nil {
		return
	}
	if f.size() == len(f.copied) || f.size() < spliceMin+(len(f.changed)+len(newLayers))*bytesPerBloomPatch {
		f.copyValue()
		f.put(f.copied)
		return
	}
	if f.copied != nil { // a long layer was added to it, which is nearly empty
		f.put(f.copied)
	}
	tx := f.tx
	if f.it.ValueLen < spliceMin { // only a long value can be patched
		start := tx.copyForEdit(f.it, spliceMin)
		f.appendHeader(start[:0])
		f.put(start)
	}
	if f.it.ValueLen < f.size() { // the zeros before it take no memory
		tx.patchValue(f.key, &f.it, f.size()-1, []byte{0})
	}
	for i := range newLayers {
		tx.patchValue(f.key, &f.it, newLayers[i].at-layerHeaderBytes, newLayers[i].appendHeader(nil))
	}
	if f.stored > 0 {
		l := &f.Layers[f.stored-1]
		tx.patchValue(f.key, &f.it, l.at-layerHeaderBytes+layerItemsAt, binary.LittleEndian.AppendUint64(nil, l.Items))
	}
	for _, at := range slices.Sorted(maps.Keys(f.changed)) {
		tx.patchValue(f.key, &f.it, at, []byte{f.changed[at]})
	}
}

// copyValue makes copied the whole value, with all changes so far.
func (f *BloomWriter) copyValue() {
	if size := f.size(); size > len(f.copied) {
		f.work.chargeRead(size)
		f.tx.storeTx.Allowance().Charge(size - len(f.copied))
		if f.copied == nil {
			f.copied = f.tx.copyForEdit(f.it, size)
		} else {
			f.copied = extendedCopy(f.copied, size)
		}
	}
	f.appendHeader(f.copied[:0])
	for i := range f.Layers {
		f.Layers[i].appendHeader(f.copied[:f.Layers[i].at-layerHeaderBytes])
	}
	for at, b := range f.changed {
		f.copied[at] = b
	}
	clear(f.changed)
	f.value, f.stored = StringReader{value: f.copied}, len(f.Layers)
}

func (f *BloomWriter) put(value []byte) {
	f.tx.Put(f.key, mvcc.KeyAttrs{Type: mvcc.Bloom, DeadlineMillis: f.it.DeadlineMillis, LeaseID: f.it.LeaseID}, value)
	f.it, _ = f.tx.storeTx.Lookup(f.tx.keyspace, f.key)
}

// LoadHeader creates an empty filter from the result of ScanHeader. The error is ErrBloomData.
func (f *BloomWriter) LoadHeader(header []byte) (err error) {
	if f.BloomInfo, err = parseScanHeader(header, f.tx.stringMax()); err == nil {
		f.Save()
	}
	return err
}

// LoadChunk stores a result of Chunk in an existing filter.
func (f *BloomWriter) LoadChunk(position int64, chunk []byte) error {
	switch at, remaining := f.locate(position); {
	case remaining == 0:
		return ErrBloomOffset
	case len(chunk) > remaining:
		return ErrBloomChunk
	case len(chunk) == 0:
	case f.tx.shouldSplice(&f.it):
		f.tx.patchValue(f.key, &f.it, at, chunk)
	default:
		value := f.tx.copyForEdit(f.it, f.it.ValueLen)
		copy(value[at:], chunk)
		f.put(value)
	}
	return nil
}
