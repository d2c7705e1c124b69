package keyspace

import (
	"encoding/binary"
	"errors"
	"maps"
	"slices"

	"github.com/redoubt-db/redoubt/internal/jsondoc"
	"github.com/redoubt-db/redoubt/keyspace/internal/bloom"
	"github.com/redoubt-db/redoubt/mvcc"
	"github.com/redoubt-db/redoubt/rdb"
)

// Errors of Bloom filters.
var (
	// ErrBloomData means that the description of a filter is invalid.
	ErrBloomData = bloom.ErrInvalid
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

// Bloom is a Bloom filter for reading. It is valid as long as its view.
type Bloom struct {
	bloom.Info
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
	f = Bloom{Info: readBloomInfo(value), value: value, work: v.stepMeter}
	v.stepMeter.chargeWalk(len(f.Layers))
	return f, true, nil
}

// readBloomInfo reads the headers of a stored filter.
func readBloomInfo(value StringReader) bloom.Info {
	var b [bloom.LayerHeaderBytes]byte
	value.Read(b[:bloom.HeaderBytes], 0)
	f := bloom.ParseHeader(b[:])
	for f.Size() < value.Len() {
		value.Read(b[:], f.Size())
		f.ParseLayer(b[:])
	}
	return f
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
	return bl.has(bloom.HashOf(item))
}

func (bl *Bloom) has(h bloom.Hash) (found bool) {
	tested := 0
	for i := len(bl.Layers) - 1; i >= 0 && !found; i-- {
		for at, mask := range bl.Layers[i].BitsOf(h) {
			tested++
			if found = bl.byteAt(at)&mask != 0; !found {
				break
			}
		}
	}
	bl.work.charge(tested * stepsPerBloomBit)
	return found
}

// bloomChunkMax is the length of the longest chunk of BF.SCANDUMP.
const bloomChunkMax = 4 << 20

// Chunk returns a copy of the bits of one layer, from a position on. It is empty at the end.
func (bl *Bloom) Chunk(position int64) []byte {
	at, remaining := bl.Locate(position)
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
	f.Info = readBloomInfo(f.value)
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
	w.Options, w.Expansion = bloom.ExactSize|bloom.Hash64, o.Expansion
	errorRate := min(o.ErrorRate, bloomErrorRateMax)
	if o.NonScaling || o.Expansion == 0 {
		w.Options |= bloom.NonScaling
	} else {
		errorRate /= 2 // the rates of all layers add up to the requested one
	}
	if !w.Grow(o.Capacity, errorRate, w.tx.stringMax()) {
		return ErrBloomSize
	}
	return nil
}

// Add adds an item. It returns false if the item may have been added before. The errors are
// ErrBloomFull and ErrBloomSize; the items that were added before them remain.
func (w *BloomWriter) Add(item []byte) (bool, error) {
	w.work.chargeRead(2 * len(item))
	h := bloom.HashOf(item)
	if w.has(h) {
		return false, nil
	}
	l := &w.Layers[len(w.Layers)-1]
	if l.Items >= l.Capacity {
		if !w.Scales() {
			return false, ErrBloomFull
		}
		if l.Capacity > 1<<32 || !w.Grow(l.Capacity*uint64(w.Expansion), l.ErrorRate/2, w.tx.stringMax()) {
			return false, ErrBloomSize
		}
		l = &w.Layers[len(w.Layers)-1]
	}
	const changedByteCost = 32 // its memory in the map
	w.work.charge(int(l.Hashes) * 2 * stepsPerBloomBit)
	before := len(w.changed)
	for at, mask := range l.BitsOf(h) {
		if at < len(w.copied) {
			w.copied[at] |= mask
		} else if b := w.byteAt(at); b&mask == 0 {
			w.changed[at] = b | mask
		}
	}
	w.tx.storeTx.Allowance().Charge((len(w.changed) - before) * changedByteCost)
	l.Items++
	if len(w.changed)*bytesPerBloomPatch > w.Size() {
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
	if w.Size() == len(w.copied) || w.Size() < spliceMin+(len(w.changed)+len(newLayers))*bytesPerBloomPatch {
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
		w.AppendHeader(start[:0])
		w.put(start)
	}
	if w.it.ValueLen < w.Size() { // the zeros before it take no memory
		tx.patchValue(w.key, &w.it, w.Size()-1, []byte{0})
	}
	for i := range newLayers {
		tx.patchValue(w.key, &w.it, newLayers[i].Offset-bloom.LayerHeaderBytes, newLayers[i].AppendHeader(nil))
	}
	if w.stored > 0 {
		l := &w.Layers[w.stored-1]
		tx.patchValue(w.key, &w.it, l.Offset-bloom.LayerHeaderBytes+bloom.LayerItemsAt, binary.LittleEndian.AppendUint64(nil, l.Items))
	}
	for _, at := range slices.Sorted(maps.Keys(w.changed)) {
		tx.patchValue(w.key, &w.it, at, []byte{w.changed[at]})
	}
}

// copyValue makes copied the whole value, with all changes so far.
func (w *BloomWriter) copyValue() {
	if size := w.Size(); size > len(w.copied) {
		w.work.chargeRead(size)
		w.tx.storeTx.Allowance().Charge(size - len(w.copied))
		if w.copied == nil {
			w.copied = w.tx.copyForEdit(w.it, size)
		} else {
			w.copied = extendedCopy(w.copied, size)
		}
	}
	w.AppendHeader(w.copied[:0])
	for i := range w.Layers {
		w.Layers[i].AppendHeader(w.copied[:w.Layers[i].Offset-bloom.LayerHeaderBytes])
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
	if w.Info, err = bloom.ParseScanHeader(header, w.tx.stringMax()); err == nil {
		w.Save()
	}
	return err
}

// LoadChunk stores a result of Chunk in an existing filter.
func (w *BloomWriter) LoadChunk(position int64, chunk []byte) error {
	switch at, remaining := w.Locate(position); {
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

func restoreBloom(w *jsondoc.Work, d *rdb.Value) ([]byte, error) {
	return bloom.Restore(w, d, dumpBytesMax)
}
