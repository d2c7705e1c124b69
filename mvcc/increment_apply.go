package mvcc

import (
	"bufio"
	"cmp"
	"errors"
	"fmt"
	"io"
	"math"
	"strings"

	"github.com/cespare/xxhash/v2"
	"github.com/cockroachdb/pebble/v2"
)

// Increments have every version of every key, and opening a store needs memory for each old
// version. A day of changes would not fit. So an IncrementRestorer opens the store from time to
// time, and frees the old versions. It keeps only the history that the original store had at the
// end. Once it has reached the beginning of that history, no further round would free anything.
//
//	final compacted revision 70:   base@10 ... round@15 ... round@45 ... round@72 ... end@100
const (
	roundCostMin      = 64 << 20 // bytes of history between two compactions; half of the index if that is more
	shortRoundDivisor = 4        // for the first round, which has the base's history too, and for the last one
	oldVersionCost    = 64       // bytes of memory for an old version
	valueCostDivisor  = 16       // large values take no memory, but their disk space is freed in the same rounds
	freedPerBatch     = 64 << 10

	// incrementBatchBytes fits into a memtable. Pebble would keep a larger batch in memory as a
	// memtable of its own, with a sorted index.
	incrementBatchBytes = 1 << 20
)

// WholeIncrement is the revision with which IncrementRestorer.Apply omits nothing.
const WholeIncrement = math.MaxUint64

// IncrementRestorer applies increments to a store that is not open.
type IncrementRestorer struct {
	o                    Options
	db                   *rowEngine // nil between a compaction and the next increment
	bytesSinceCompaction int64      // of the changes since the last compaction
	compactAfterBytes    int64
	finalCompactedRev    uint64
	revision             uint64 // after the last increment; 0 before the first
	roundsDone           bool   // all further changes are history that stays
}

// NewRestorer returns an IncrementRestorer for the store in o.Dir. It has to be closed.
// finalCompactedRev is the compacted revision at the end of the last increment that will be
// applied.
func NewRestorer(o Options, finalCompactedRev uint64) *IncrementRestorer {
	return &IncrementRestorer{o: Options{
		Dir: o.Dir, FS: o.FS, OnError: o.OnError, StartupLoadBytesMax: 1, RestoreRoundBytes: o.RestoreRoundBytes,
	},
		compactAfterBytes: cmp.Or(o.RestoreRoundBytes, roundCostMin/shortRoundDivisor), finalCompactedRev: finalCompactedRev}
}

// Apply applies the increment that begins at the store's revision, and reads in to its end. After
// an error the directory has to be deleted.
//
// Unless upTo is WholeIncrement, later records are omitted, and no further increment may follow.
// Rows without revisions cannot be cut like that. Leases are then added and not removed, so that
// keys keep theirs. The caller's m rows stay as they were before the increment, except for those
// that takesNewer selects.
func (r *IncrementRestorer) Apply(in io.Reader, upTo uint64, takesNewer func(name string) bool) (err error) {
	if err := r.endRoundIfDue(); err != nil {
		return fmt.Errorf("compact the restored store: %w", err)
	}
	if r.db == nil {
		if r.db, err = openEngine(r.o); err != nil {
			return err
		}
	}
	a := incrementApplier{IncrementRestorer: r, stopAtRev: upTo, takesNewerMetaRow: takesNewer, batch: r.db.NewBatch()}
	defer func() { err = errors.Join(err, a.batch.Close()) }()
	rows := &snapshotReader{r: bufio.NewReaderSize(in, 64<<10), checksum: xxhash.New()}
	if err := a.begin(rows); err != nil {
		return err
	}
	for {
		more, err := rows.nextRow()
		if err != nil {
			return err
		}
		if !more {
			break
		}
		if err := a.applyRow(rows.keyBuf, rows.valueBuf); err != nil {
			return fmt.Errorf("%w: row %.40x: %w", ErrSnapshot, rows.keyBuf, err)
		}
		if a.batch.Len() >= incrementBatchBytes {
			if err := a.batch.Commit(pebble.NoSync); err != nil {
				return err
			}
			a.batch.Reset()
		}
	}
	if _, err := rows.ReadByte(); err != io.EOF {
		return cmp.Or(err, fmt.Errorf("%w: an increment has trailing bytes", ErrSnapshot))
	}
	if !a.sawStateRow {
		return fmt.Errorf("%w: an increment has no state", ErrSnapshot)
	}
	return a.batch.Commit(pebble.NoSync)
}

// Close makes the store durable.
func (r *IncrementRestorer) Close() error {
	if r.db == nil {
		return nil
	}
	db := r.db
	r.db = nil
	return errors.Join(db.Flush(), db.Close())
}

func (r *IncrementRestorer) endRoundIfDue() error {
	if r.roundsDone {
		return nil
	}
	limit := r.compactAfterBytes
	r.roundsDone = r.revision >= r.finalCompactedRev
	if r.roundsDone {
		limit /= shortRoundDivisor
	}
	if r.bytesSinceCompaction <= limit {
		return nil
	}
	return r.freeHistory()
}

// freeHistory removes the versions below the store's compacted revision.
func (r *IncrementRestorer) freeHistory() error {
	if err := r.Close(); err != nil {
		return err
	}
	s, err := Open(r.o)
	if err != nil {
		return err
	}
	for freed := freedPerBatch; freed >= freedPerBatch && err == nil; {
		b := s.Begin()
		s.Lock()
		tx := b.Tx()
		freed = tx.CompactStep(freedPerBatch)
		tx.Commit()
		s.Unlock()
		err = b.Commit(s.Applied())
	}
	r.bytesSinceCompaction, r.compactAfterBytes = 0, cmp.Or(r.o.RestoreRoundBytes, max(roundCostMin, s.IndexMemory()/2))
	return errors.Join(err, s.Close())
}

// incrementApplier applies one increment.
type incrementApplier struct {
	*IncrementRestorer
	fromRev, toRev    uint64 // the revisions before and after the whole increment
	stopAtRev         uint64
	takesNewerMetaRow func(name string) bool
	batch             rowBatch
	sawStateRow       bool
}

// begin reads the magic and the header.
func (a *incrementApplier) begin(rows *snapshotReader) error {
	magic, err := rows.bytes(nil, len(incrementMagic))
	if err != nil {
		return err
	}
	if last := len(magic) - 1; string(magic[:last]) == incrementMagic[:last] && magic[last] > incrementMagic[last] {
		return ErrNewerFormat
	}
	more, err := rows.nextRow()
	if err != nil {
		return err
	}
	d := decoder{input: rows.valueBuf}
	a.fromRev, a.toRev = d.number(math.MaxInt64), d.number(math.MaxInt64)
	hasAllRows := d.byte() == 1
	if string(magic) != incrementMagic || !more || string(rows.keyBuf) != string(rowHeader) || d.malformed || a.toRev < a.fromRev {
		return fmt.Errorf("%w: an increment has no header", ErrSnapshot)
	}
	st, err := decodeStateRow(getCopy(a.db, []byte("m"+metaState)))
	switch {
	case err != nil:
		return err
	case st.revision != a.fromRev || a.stopAtRev < a.fromRev:
		return fmt.Errorf("%w: the store is at revision %d, and the increment begins at %d", ErrSnapshot, st.revision, a.fromRev)
	case hasAllRows && a.stopAtRev == WholeIncrement:
		return a.batch.DeleteRange([]byte("l"), []byte("n"), nil)
	}
	return nil
}

func (a *incrementApplier) applyRow(key, value []byte) error {
	switch key[0] {
	case 'c', 'v':
		return a.applyVersioned(key, value, key)
	case 'p':
		if len(key) != patchKeyLen {
			return errRecord
		}
		return a.applyVersioned(key, value, key[rowKeyLen-1:])
	case 'l':
		if len(key) != 9 {
			return errRecord
		}
		return a.batch.Set(key, value, nil)
	case 'm':
		return a.applyMeta(key, value)
	case rowDeleted:
		if len(value) == 0 || value[0] != 'l' && value[0] != 'm' {
			return errRecord
		}
		if a.stopAtRev != WholeIncrement {
			return nil
		}
		return a.batch.Delete(value, nil)
	}
	return ErrNewerFormat
}

// applyVersioned applies a row whose revision is that of revisionKey.
func (a *incrementApplier) applyVersioned(key, value, revisionKey []byte) error {
	rev, err := rowRevision(revisionKey)
	if err != nil || rev.Main <= a.fromRev || rev.Main > a.toRev {
		return errRecord
	}
	if rev.Main > a.stopAtRev {
		return nil
	}
	if key[0] != 'c' {
		a.bytesSinceCompaction += int64(len(value) / valueCostDivisor)
		return a.batch.Set(key, value, nil)
	}
	r := readChunk(rev, value)
	for record, ok := r.next(); ok; record, ok = r.next() {
		a.bytesSinceCompaction += oldVersionCost + int64(len(record))
	}
	if r.err() != nil || r.rev.Main > a.toRev {
		return errRecord
	}
	if r.rev.Main > a.stopAtRev {
		if value, err = truncateChunk(rev, value, a.stopAtRev); err != nil {
			return err
		}
	}
	return a.batch.Set(key, value, nil)
}

func (a *incrementApplier) applyMeta(key, value []byte) error {
	switch name := string(key[1:]); {
	case name == "":
		return errRecord
	case name == metaState:
		var st storeStateRow
		if st.decode(value) != nil || st.revision != a.toRev || st.compactedRev > a.fromRev {
			return errRecord
		}
		st.revision, a.sawStateRow = min(st.revision, a.stopAtRev), true
		st.compactedRev = max(st.compactedRev, min(a.finalCompactedRev, st.revision))
		a.revision, value = st.revision, st.append(nil)
	case a.stopAtRev != WholeIncrement && !strings.HasPrefix(name, "\x00") && !a.takesNewerMetaRow(name):
		return nil
	}
	return a.batch.Set(key, value, nil)
}
