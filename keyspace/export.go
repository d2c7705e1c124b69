package keyspace

import (
	"bytes"
	"errors"
	"fmt"
	"io"

	"github.com/redoubt-db/redoubt/internal/slot"
	"github.com/redoubt-db/redoubt/mvcc"
	"github.com/redoubt-db/redoubt/rdb"
)

// Limits on what one step of an export reads under the lock.
const (
	exportKeys      = 200
	exportBytesMax  = 16 << 10 // for one string; a longer one is read separately
	exportStepBytes = 1 << 20  // for all strings of a step
)

// ErrFieldDeadlines means that fields of a hash have deadlines, which files of Redis 7.0 cannot
// hold.
var ErrFieldDeadlines = errors.New("keyspace: fields with deadlines in an export for Redis 7.0")

// An Export writes all databases, as of the end of one revision, to an RDB file. It visits the keys
// in the order of their names' hashes, as a content hash does, so it does not have to remember
// which keys it has written. For keys that have changed in the meantime it reads the old version.
//
//	Step, under the lock          copies small values, notes the names of large ones
//	Write, between locks          encodes and writes, reads cold values from disk
//
// If the revision is compacted before the export ends, the export fails with mvcc.ErrCompacted.
type Export struct {
	space        *Space
	rev          uint64
	out          *rdb.Writer
	remainingDBs []mvcc.DatabaseBinding
	view         View // of the first database in remainingDBs
	dbStarted    bool // the header of that database was written
	cursor       uint64
	foreign      *slot.Set // slots whose keys belonged to other shards at rev; may be nil

	small      []exportedValue
	large      [][]byte // keys
	smallBytes int      // memory used by small
}

// exportedValue is a key with one value, which is in memory or on disk.
type exportedValue struct {
	typ      mvcc.Type
	name     []byte
	value    []byte
	deadline int64
	cold     mvcc.Item
}

// ExportOptions describe the file to write.
type ExportOptions struct {
	// write the format of Redis 7.4, which has field deadlines; otherwise that of 7.0, where they
	// cause ErrFieldDeadlines
	FieldDeadlines bool
	NoKeys         bool
	Aux            func(rev uint64) []string // auxiliary fields: names and values alternate
}

// Export begins an export of the newest revision to w. It needs the store's read lock. For a key on
// a shared lease, it writes the lease's deadline at the moment when the key is written.
func (s *Space) Export(w io.Writer, o ExportOptions) (*Export, error) {
	rev := s.Store.Revision()
	mv, err := s.Store.At(rev)
	if err != nil {
		return nil, err
	}
	version := rdb.Version
	if o.FieldDeadlines {
		version = rdb.VersionFields
	}
	x := &Export{space: s, foreign: s.foreign, rev: rev, out: rdb.NewWriter(w, version, o.Aux(rev)...)}
	for _, l := range s.texts.libs {
		if err := x.out.Function([]byte(l.Code)); err != nil {
			return nil, err
		}
	}
	if !o.NoKeys {
		x.remainingDBs = mv.Databases()
	}
	return x, nil
}

// Revision returns the revision that is written.
func (x *Export) Revision() uint64 { return x.rev }

// Step reads some keys and reports whether those were the last. It needs the store's read lock.
// Call Write after each Step.
func (x *Export) Step() (done bool, err error) {
	x.small, x.large, x.smallBytes = x.small[:0], x.large[:0], 0
	if len(x.remainingDBs) == 0 {
		return true, nil
	}
	if !x.dbStarted {
		if err := x.beginDatabase(); err != nil {
			return false, err
		}
	}
	if err := x.view.mv.Err(); err != nil {
		return false, err
	}
	x.cursor = x.view.mv.Scan(x.view.ks, x.cursor, exportKeys, x.collect)
	if x.cursor == 0 {
		x.remainingDBs, x.dbStarted = x.remainingDBs[1:], false
	}
	return false, nil
}

// beginDatabase starts the next database. It writes the current number of keys, because counting
// them at the old revision would take a scan. Readers of the file use the number only to reserve
// memory.
func (x *Export) beginDatabase() (err error) {
	db := x.remainingDBs[0].Database
	if x.view, err = x.space.At(db, x.rev); err != nil {
		return err
	}
	x.view.MayPause, x.dbStarted = true, true
	now := x.space.Store.View()
	if keys := now.Len(x.view.ks); keys > 0 {
		volatile := 0
		if q := x.space.keyDeadlines.queues[x.view.ks]; q != nil {
			volatile = q.Len()
		}
		x.out.Database(int(db), keys, min(volatile, keys))
	}
	return nil
}

func (x *Export) collect(it mvcc.Item) {
	if x.foreign != nil && x.foreign.HasKey(it.Key) {
		return
	}
	if !it.Type.HasValue() || !it.Cold && len(it.Value) > exportBytesMax || x.smallBytes > exportStepBytes {
		x.large = append(x.large, bytes.Clone(it.Key))
		return
	}
	e := exportedValue{typ: it.Type, name: bytes.Clone(it.Key), deadline: x.view.Deadline(it)}
	if it.Cold {
		e.cold, e.cold.Key = it, e.name
	} else {
		e.value = bytes.Clone(it.Value)
	}
	x.smallBytes += len(e.name) + len(e.value)
	x.small = append(x.small, e)
}

// Write writes what the last Step has found. It briefly takes the store's read lock where
// necessary.
func (x *Export) Write() error {
	for i := range x.small {
		e := &x.small[i]
		if e.cold.Cold {
			value, err := x.view.mv.Load(e.cold)
			if err != nil {
				return err
			}
			e.value = value
		}
		if err := x.writeKey(e.name, types[e.typ].dumpValue(e.value), e.deadline); err != nil {
			return err
		}
		*e = exportedValue{}
	}
	for _, name := range x.large {
		if err := x.writeLarge(name); err != nil {
			return err
		}
	}
	return nil
}

func (x *Export) writeKey(name []byte, v *rdb.Value, deadline int64) error {
	err := x.out.Key(rdb.Key{DB: int(x.view.db), Name: name, Deadline: deadline, Value: v})
	if errors.Is(err, rdb.ErrVersion) {
		return fmt.Errorf("key %q: %w", name, ErrFieldDeadlines)
	}
	return err
}

// writeLarge writes one large key. It pins the collection, so the elements stay unchanged while
// they are written without the lock.
func (x *Export) writeLarge(name []byte) error {
	defer x.view.Release()
	v, deadline, err := x.readLarge(name)
	if err != nil || v == nil {
		return err
	}
	return x.writeKey(name, v, deadline)
}

// readLarge returns the value of a key, or nil if the key does not exist.
func (x *Export) readLarge(name []byte) (v *rdb.Value, deadline int64, err error) {
	x.space.Store.RLock()
	defer x.space.Store.RUnlock()
	if err := x.view.mv.Err(); err != nil {
		return nil, 0, err
	}
	it, ok := x.view.mv.Lookup(x.view.ks, name)
	if !ok {
		return nil, 0, nil
	}
	it.Key, deadline = name, x.view.Deadline(it)
	if it.Type.HasValue() && !it.Cold {
		return types[it.Type].dumpValue(x.view.text(it).Bytes()), deadline, nil
	}
	if it.Type.HasValue() {
		var stored []byte
		if x.view.Unlocked(func() { stored, err = x.view.mv.Load(it) }); err != nil {
			return nil, 0, err
		}
		return types[it.Type].dumpValue(stored), deadline, nil
	}
	c, err := x.view.pinCollection(it)
	if err != nil {
		return nil, 0, err
	}
	return x.view.dumpCollection(it, c), deadline, nil
}

// Close ends the file. Call it after the last Write.
func (x *Export) Close() error { return x.out.Close() }
