package mvcc

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"maps"
	"math"
	"slices"

	"github.com/cockroachdb/pebble/v2"
)

// SnapshotInfo describes a snapshot, according to its state row.
type SnapshotInfo struct {
	AppliedIndex uint64 // index of the last entry in it
	Revision     uint64 // its newest main revision
	CompactedRev uint64 // views below are refused
}

// Info reads the description of the snapshot.
func (sn *Snapshot) Info() (SnapshotInfo, error) {
	st, err := sn.state()
	return SnapshotInfo{st.appliedIndex, st.revision, st.compactedRev}, err
}

func (sn *Snapshot) state() (storeStateRow, error) { return decodeStateRow(sn.Meta(metaState)) }

// decodeStateRow takes a row that may be nil, as it is before anything was applied.
func decodeStateRow(row []byte, readErr error) (st storeStateRow, err error) {
	if row == nil || readErr != nil {
		return st, readErr
	}
	err = st.decode(row)
	return st, err
}

// WriteAt is WriteTo as of an earlier main revision: later records are omitted. The view at main is
// still complete, since only compaction removes superseded records, and main must not be below the
// compacted revision. Data without a revision, such as shared leases, is written as of the
// snapshot.
func (sn *Snapshot) WriteAt(main uint64, w io.Writer, stop <-chan struct{}) error {
	st, err := sn.state()
	switch {
	case err != nil:
		return err
	case main < st.compactedRev:
		return ErrCompacted
	case main > st.revision:
		return ErrFuture
	}
	st.revision = main
	cut := &snapshotCut{mainRev: main, stateRow: st.append(nil)}
	return writeSnapshot(w, stop, func(out *bufio.Writer) error { return sn.rows.writeAll(out, stop, cut) })
}

// snapshotCut is the end of a snapshot at a main revision.
type snapshotCut struct {
	mainRev  uint64
	stateRow []byte
}

// filter reports whether a row is written, and with which value. A nil cut leaves all as they are.
func (c *snapshotCut) filter(key, value []byte) ([]byte, bool) {
	switch {
	case c == nil:
	case string(key) == "m"+metaState:
		return c.stateRow, true
	case isTransientRow(key):
		return nil, false
	case len(key) == rowKeyLen && (key[0] == 'r' || key[0] == 'v' || key[0] == 'c'):
		rev, err := rowRevision(key)
		if err == nil && rev.Main <= c.mainRev && key[0] == 'c' {
			value, err = truncateChunk(rev, value, c.mainRev)
		}
		return value, err != nil || rev.Main <= c.mainRev
	case len(key) == patchKeyLen && key[0] == 'p':
		return value, binary.BigEndian.Uint64(key[rowKeyLen:]) <= c.mainRev
	}
	return value, true
}

// ErrRevisionMax means that fewer revisions are left than ResetForNewLog was asked to skip.
var ErrRevisionMax = errors.New("mvcc: there are not so many revisions left")

// ResetForNewLog makes the store in o.Dir the base of a new log, of which nothing is applied yet.
// The store must not be open. change may edit the caller's own m rows. The update is atomic, and
// durable when ResetForNewLog returns.
//
// The new log might assign revisions that clients have seen in the old log to different changes.
// So, if bump is not 0, the store skips that many revisions and is compacted up to there. Then no
// client can ask for revision 5 of the old log and get that of the new one.
//
//	current 7, compacted 2, bump 100: current and compacted 107, and the next change is 108
func ResetForNewLog(o Options, bump uint64, change func(meta map[string][]byte) error) error {
	db, err := openEngine(Options{Dir: o.Dir, FS: o.FS, OnError: o.OnError})
	if err == nil {
		err = errors.Join(resetForNewLog(db, bump, change), db.Close())
	}
	if err != nil {
		return fmt.Errorf("reset %s for a new log: %w", o.Dir, err)
	}
	return nil
}

func resetForNewLog(db *rowEngine, bump uint64, change func(meta map[string][]byte) error) error {
	s := &Store{db: db, metaRows: map[string][]byte{}}
	st, fresh, err := s.loadMeta()
	if err != nil {
		return err
	}
	if fresh {
		return ErrNotStore
	}
	if err := s.dropUnfinished(st.revision); err != nil { // after the bump, the next startup would not find them
		return err
	}
	meta := maps.Clone(s.metaRows)
	maps.DeleteFunc(meta, func(name string, _ []byte) bool { return name[0] == 0 })
	names := slices.Sorted(maps.Keys(meta))
	if err := change(meta); err != nil {
		return err
	}
	st.appliedIndex = 0
	if bump > 0 {
		if bump > math.MaxInt64-st.revision { // clients read revisions as signed numbers
			return ErrRevisionMax
		}
		st.revision += bump
		st.compactedRev = st.revision
	}
	b := db.NewBatch()
	err = b.Set([]byte("m"+metaState), st.append(nil), nil)
	for _, name := range names {
		err = errors.Join(err, b.Delete([]byte("m"+name), nil))
	}
	for _, name := range slices.Sorted(maps.Keys(meta)) {
		err = errors.Join(err, b.Set([]byte("m"+name), meta[name], nil))
	}
	if err := errors.Join(err, b.Commit(pebble.NoSync), b.Close()); err != nil {
		return err
	}
	return db.Flush()
}
