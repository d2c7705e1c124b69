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

func (bl *Bloom) byteAt(at int) byte {
	if b, ok := bl.changed[at]; ok || at >= bl.value.Len() {
		return b
	}
	if bl.value.pinnedValue == nil {
		return bl.value.value[at]
	}
	var b [1]byte
	bl.value.Read(b[:], at)
	return b[0]
}

// Has reports whether an item may have been added.
func (bl *Bloom) Has(item []byte) bool {
	bl.work.chargeRead(2 * len(item))
	return bl.has(hashForBloom(item))
}

func (bl *Bloom) has(h bloomHash) (found bool) {
	tested := 0
	for i := len(bl.Layers) - 1; i >= 0 && !found; i-- {
		for at, mask := range bl.Layers[i].bitsOf(h) {
			tested++
			if found = bl.byteAt(at)&mask != 0; !found {
				break
			}
		}
	}
	bl.work.charge(tested * stepsPerBloomBit)
	return found
}

// locate returns the offset in the value for a position among the bits of all layers, counted in
// bytes, and how many bytes of that layer remain; 0 if the position is in no layer.
func (bi *BloomInfo) locate(position int64) (at, remaining int) {
	for _, l := range bi.Layers {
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
func (bl *Bloom) Chunk(position int64) []byte {
	at, remaining := bl.locate(position)
	remaining = min(remaining, bloomChunkMax)
	if bl.value.view.DeferIfLong(remaining / dumpBytesPerElement) {
		return nil
	}
	bl.work.charge(remaining / bytesCopiedPerStep)
	chunk := make([]byte, remaining)
	bl.value.Read(chunk, at)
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
func (w *BloomWriter) Exists() bool { return len(w.Layers) > 0 }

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
func (w *BloomWriter) Create(o BloomOptions) error {
	w.options, w.Expansion = bloomExactSize|bloomHash64, o.Expansion
	errorRate := min(o.ErrorRate, bloomErrorRateMax)
	if o.NonScaling || o.Expansion == 0 {
		w.options |= bloomNonScaling
	} else {
		errorRate /= 2 // the rates of all layers add up to the requested one
	}
	if !w.grow(o.Capacity, errorRate, w.tx.stringMax()) {
		return ErrBloomSize
	}
	return nil
}

// Add adds an item. It returns false if the item may have been added before. The errors are
// ErrBloomFull and ErrBloomSize; the items that were added before them remain.
func (w *BloomWriter) Add(item []byte) (bool, error) {
	w.work.chargeRead(2 * len(item))
	h := hashForBloom(item)
	if w.has(h) {
		return false, nil
	}
	l := &w.Layers[len(w.Layers)-1]
	if l.Items >= l.Capacity {
		if !w.Scales() {
			return false, ErrBloomFull
		}
		if l.Capacity > 1<<32 || !w.grow(l.Capacity*uint64(w.Expansion), l.ErrorRate/2, w.tx.stringMax()) {
			return false, ErrBloomSize
		}
		l = &w.Layers[len(w.Layers)-1]
	}
	const changedByteCost = 32 // its memory in the map
	w.work.charge(int(l.Hashes) * 2 * stepsPerBloomBit)
	before := len(w.changed)
	for at, mask := range l.bitsOf(h) {
		if at < len(w.copied) {
			w.copied[at] |= mask
		} else if b := w.byteAt(at); b&mask == 0 {
			w.changed[at] = b | mask
		}
	}
	w.tx.storeTx.Allowance().Charge((len(w.changed) - before) * changedByteCost)
	l.Items++
	if len(w.changed)*bytesPerBloomPatch > w.size() {
		w.copyValue()
	}
	return true, nil
}

// bytesPerBloomPatch is the length of a value that costs as much to write as one patch.
const bytesPerBloomPatch = 1 << 10

// Save stores the changes: the whole value if it is short or has changed in many positions, and
// otherwise a patch for each changed byte. The writer must not be used afterwards.
func (w *BloomWriter) Save() {
	newLayers := w.Layers[w.stored:]
	if len(w.changed) == 0 && len(newLayers) == 0 && w.copied == nil {
		return
	}
	if w.size() == len(w.copied) || w.size() < spliceMin+(len(w.changed)+len(newLayers))*bytesPerBloomPatch {
		w.copyValue()
		w.put(w.copied)
		return
	}
	if w.copied != nil { // a long layer was added to it, which is nearly empty
		w.put(w.copied)
	}
	tx := w.tx
	if w.it.ValueLen < spliceMin { // only a long value can be patched
		start := tx.copyForEdit(w.it, spliceMin)
		w.appendHeader(start[:0])
		w.put(start)
	}
	if w.it.ValueLen < w.size() { // the zeros before it take no memory
		tx.patchValue(w.key, &w.it, w.size()-1, []byte{0})
	}
	for i := range newLayers {
		tx.patchValue(w.key, &w.it, newLayers[i].at-layerHeaderBytes, newLayers[i].appendHeader(nil))
	}
	if w.stored > 0 {
		l := &w.Layers[w.stored-1]
		tx.patchValue(w.key, &w.it, l.at-layerHeaderBytes+layerItemsAt, binary.LittleEndian.AppendUint64(nil, l.Items))
	}
	for _, at := range slices.Sorted(maps.Keys(w.changed)) {
		tx.patchValue(w.key, &w.it, at, []byte{w.changed[at]})
	}
}

// copyValue makes copied the whole value, with all changes so far.
func (w *BloomWriter) copyValue() {
	if size := w.size(); size > len(w.copied) {
		w.work.chargeRead(size)
		w.tx.storeTx.Allowance().Charge(size - len(w.copied))
		if w.copied == nil {
			w.copied = w.tx.copyForEdit(w.it, size)
		} else {
			w.copied = extendedCopy(w.copied, size)
		}
	}
	w.appendHeader(w.copied[:0])
	for i := range w.Layers {
		w.Layers[i].appendHeader(w.copied[:w.Layers[i].at-layerHeaderBytes])
	}
	for at, b := range w.changed {
		w.copied[at] = b
	}
	clear(w.changed)
	w.value, w.stored = StringReader{value: w.copied}, len(w.Layers)
}

func (w *BloomWriter) put(value []byte) {
	w.tx.Put(w.key, mvcc.KeyAttrs{Type: mvcc.Bloom, DeadlineMillis: w.it.DeadlineMillis, LeaseID: w.it.LeaseID}, value)
	w.it, _ = w.tx.storeTx.Lookup(w.tx.keyspace, w.key)
}

// LoadHeader creates an empty filter from the result of ScanHeader. The error is ErrBloomData.
func (w *BloomWriter) LoadHeader(header []byte) (err error) {
	if w.BloomInfo, err = parseScanHeader(header, w.tx.stringMax()); err == nil {
		w.Save()
	}
	return err
}

// LoadChunk stores a result of Chunk in an existing filter.
func (w *BloomWriter) LoadChunk(position int64, chunk []byte) error {
	switch at, remaining := w.locate(position); {
	case remaining == 0:
		return ErrBloomOffset
	case len(chunk) > remaining:
		return ErrBloomChunk
	case len(chunk) == 0:
	case w.tx.shouldSplice(&w.it):
		w.tx.patchValue(w.key, &w.it, at, chunk)
	default:
		value := w.tx.copyForEdit(w.it, w.it.ValueLen)
		copy(value[at:], chunk)
		w.put(value)
	}
	return nil
}
