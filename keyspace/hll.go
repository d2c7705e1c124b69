package keyspace

import (
	"strconv"
	"sync/atomic"

	"github.com/redoubt-db/redoubt/keyspace/internal/hll"
	"github.com/redoubt-db/redoubt/mvcc"
)

// A HyperLogLog is a string in Redis' own format, byte for byte, so that GET, SETRANGE, DUMP and
// other servers find what they expect.
//
// The one difference is the cache of the count in its header. In Redis, PFCOUNT fills it, and is
// therefore a write. Here PFCOUNT is a read, answered by any node without a log entry. It uses a
// valid cache that came with the value, but never writes one. Each node has an hllCountCache.

// Errors for strings that are not HyperLogLogs.
var (
	// ErrNotHLL means that the string does not have the header of a HyperLogLog.
	ErrNotHLL = hll.ErrNotHLL
	// ErrHLLCorrupted means that the header is right, but the registers are damaged.
	ErrHLLCorrupted = hll.ErrCorrupted
)

// hllSparseBytesMax is the directive that limits the length of a sparse HyperLogLog. A longer one
// becomes dense.
const hllSparseBytesMax = "hll-sparse-max-bytes"

// hllSparseMax returns the value of that directive.
func (s *Space) hllSparseMax() int64 {
	if n, err := strconv.ParseInt(s.groupDirectives[hllSparseBytesMax], 10, 64); err == nil {
		return n
	}
	return hll.SparseBytesMaxDefault
}

// HLL returns the HyperLogLog at key; false if there is none. It is valid until the key's next
// change.
func (tx *Tx) HLL(key []byte) (hll.HLL, bool, error) {
	it, ok, err := tx.str(key)
	if err != nil || !ok {
		return nil, false, err
	}
	h, err := hll.Parse(tx.Value(it))
	return h, err == nil, err
}

// AddHLL adds elements to the HyperLogLog at key, which begins empty. It returns false if that
// changed nothing.
func (tx *Tx) AddHLL(key []byte, elements [][]byte) (bool, error) {
	it, h, err := tx.hllCopy(key)
	if err != nil {
		return false, err
	}
	changed, limit := it.ValueLen == 0, tx.space.hllSparseMax()
	for _, element := range elements {
		i, rank := hll.Rank(element)
		raised := false
		tx.stepMeter.chargeSparseSearch(h)
		if h, raised, err = h.Raise(i, rank, limit); err != nil {
			return false, err
		}
		changed = changed || raised
	}
	if changed {
		h.InvalidateCount()
		tx.putChanged(key, it, h)
		tx.Notify(ClassString, "pfadd", key)
	}
	return changed, nil
}

// hllCopy returns a copy of the HyperLogLog at key for changes, and its item. If there is none, the
// copy is empty.
func (tx *Tx) hllCopy(key []byte) (mvcc.Item, hll.HLL, error) {
	it, ok, err := tx.str(key)
	if err != nil {
		return it, nil, err
	}
	if !ok {
		return mvcc.Item{}, hll.Empty(), nil
	}
	if _, err := hll.Parse(tx.Value(it)); err != nil {
		return it, nil, err
	}
	tx.ChargeCopy(it.ValueLen - hll.DenseBytes) // a corrupted value may have any length
	return it, hll.HLL(tx.copyForEdit(it, it.ValueLen)), nil
}

// MergeHLLs makes dest the union of the HyperLogLogs at dest and at keys. It is dense if one of
// them is.
func (tx *Tx) MergeHLLs(dest []byte, keys [][]byte) error {
	var union hll.Union
	dense := false
	for _, key := range append([][]byte{dest}, keys...) {
		tx.stepMeter.chargeRead(hllReadCostBytes)
		s, ok, err := tx.ReadString(key)
		if err != nil {
			return err
		}
		if !ok {
			continue
		}
		h, err := hll.Parse(s)
		if err != nil {
			return err
		}
		tx.stepMeter.chargeBudgeted(2 * len(h)) // its registers are read, and raised in the result
		dense = dense || !h.Sparse()
		if !union.Merge(h) {
			return ErrHLLCorrupted
		}
	}
	it, h, err := tx.hllCopy(dest)
	if err != nil {
		return err
	}
	if dense {
		if h, err = h.Dense(); err != nil {
			return err
		}
	}
	limit := tx.space.hllSparseMax()
	for i, rank := range &union {
		if rank == 0 {
			continue
		}
		if !h.Sparse() {
			h.SetRegisters(&union) // which includes those of dest
			break
		}
		tx.stepMeter.chargeSparseSearch(h)
		if h, _, err = h.Raise(i, rank, limit); err != nil {
			return err
		}
	}
	h.InvalidateCount()
	tx.putEdited(dest, it, h)
	tx.Notify(ClassString, "pfadd", dest) // the name that Redis uses for PFADD and PFMERGE
	return nil
}

// MakeHLLDense turns the HyperLogLog at key into its dense form. It returns false if it was dense,
// or does not exist.
func (tx *Tx) MakeHLLDense(key []byte) (bool, error) {
	h, ok, err := tx.HLL(key)
	if err != nil || !ok || !h.Sparse() {
		return false, err
	}
	if h, err = h.Dense(); err != nil {
		return false, err
	}
	it, _, _ := tx.str(key)
	tx.putEdited(key, it, h)
	return true, nil
}

// CountHLLs estimates how many different elements the HyperLogLogs at keys have counted together.
func (v *View) CountHLLs(keys [][]byte) (int64, error) {
	if len(keys) == 1 {
		h, ok, err := v.hll(keys[0])
		if err != nil || !ok {
			return 0, err
		}
		return v.space.hllCounts.count(v, keys[0], h)
	}
	var union hll.Union
	for _, key := range keys {
		h, ok, err := v.hll(key)
		if err != nil {
			return 0, err
		}
		if ok && !union.Merge(h) {
			return 0, ErrHLLCorrupted
		}
	}
	return union.Count(), nil
}

// hllCountCache has the counts of recently read HyperLogLogs, by the revision that wrote them.
type hllCountCache [1021]atomic.Pointer[hllCount]

type hllCount struct {
	rev   mvcc.Revision
	count int64
}

// count is h.Count for the value that a view has at key.
func (c *hllCountCache) count(v *View, key []byte, h hll.HLL) (int64, error) {
	if v.pinnedKeys != nil || v.space.scratch != nil {
		return h.Count()
	}
	it, ok := v.storeView.Lookup(v.keyspace, key)
	if !ok || it.ModRev.Main > v.space.Store.Revision() { // after a rollback, a revision is used again
		return h.Count()
	}
	slot := &c[(it.ModRev.Main+uint64(it.ModRev.Sub)<<32)%uint64(len(c))]
	if known := slot.Load(); known != nil && known.rev == it.ModRev {
		return known.count, nil
	}
	n, err := h.Count()
	if err == nil {
		slot.Store(&hllCount{it.ModRev, n})
	}
	return n, err
}

// hllReadCostBytes is the number of bytes that reading a HyperLogLog is charged as, because its
// registers are read one by one.
const hllReadCostBytes = 64 << 10

// hll returns the HyperLogLog at key. If this view may not load the value, it sets Need and treats
// the key as absent.
func (v *View) hll(key []byte) (hll.HLL, bool, error) {
	v.stepMeter.chargeRead(hllReadCostBytes)
	s, ok, err := v.String(key)
	if err != nil || !ok || s == nil && v.unmetNeed&NeedDisk != 0 {
		return nil, false, err
	}
	if len(s) > textQuickMax && !v.mayReadDisk { // a corrupted value may have any length
		v.unmetNeed |= NeedLong
		return nil, false, nil
	}
	h, err := hll.Parse(s)
	v.stepMeter.chargeBudgeted(len(h))
	return h, err == nil, err
}

// chargeSparseSearch charges for finding a register, which scans half of a sparse HyperLogLog on
// average.
func (m stepMeter) chargeSparseSearch(h hll.HLL) {
	if h.Sparse() {
		m.chargeBudgeted(len(h) / 2)
	}
}

// SelfTestHLL checks the arithmetic of HyperLogLogs, for PFSELFTEST.
func SelfTestHLL(seed uint64) error {
	random := rng{seed}
	return hll.SelfTest(random.next)
}
