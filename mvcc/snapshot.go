package mvcc

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash"
	"io"

	"github.com/cespare/xxhash/v2"
)

// A snapshot on the wire is snapshotMagic, then every row of the store in order: length and bytes
// of the key, length and bytes of the value. At the end come a zero in place of a key's length and
// the xxhash64 of everything before it.
const (
	snapshotMagic   = "redoubt snapshot\x01" // ends with the version of the format
	snapshotKeyMax  = 64 << 10
	snapshotRowMax  = 1 << 30
	snapshotStopRow = 1024    // rows between two checks of stop
	snapshotBuffer  = 2 << 20 // bytes; the second half is for the row that fills the first
	restoreBatch    = 8 << 20 // bytes gathered for one batch
	readPiece       = 1 << 20 // memory for a value grows by this much, and only as its bytes arrive
)

// Errors of snapshots.
var (
	// ErrStopped means that stop was closed.
	ErrStopped = errors.New("mvcc: stopped")
	// ErrSnapshot means that the stream is not a whole snapshot.
	ErrSnapshot = errors.New("mvcc: damaged snapshot")
	// ErrNoSpace means that RestoreIfFits has given up.
	ErrNoSpace = errors.New("mvcc: the disk has no space for the snapshot")
)

// Snapshot has every row as of one moment.
type Snapshot struct {
	pebbleSnapshot rowSnapshot
	o              *Options
	logFiles       *logFiles
}

// Snapshot returns what is committed to Pebble now. It is cheap and needs no lock, but it keeps
// deleted rows on disk until Close. It fails for a scratch store.
func (s *Store) Snapshot() (*Snapshot, error) {
	if s.scratch != nil {
		return nil, ErrNeedsRealStore
	}
	return &Snapshot{s.logFiles.pinSnapshot(s.db), &s.o, s.logFiles}, nil
}

// Close releases the rows.
func (sn *Snapshot) Close() {
	if sn.logFiles != nil {
		sn.logFiles.unpinSnapshot(sn.pebbleSnapshot)
	}
	if err := sn.pebbleSnapshot.Close(); err != nil {
		panic(fmt.Sprintf("mvcc: close snapshot: %v", err))
	}
}

// WriteTo writes the snapshot. It returns ErrStopped if stop is closed before the end.
func (sn *Snapshot) WriteTo(w io.Writer, stop <-chan struct{}) error {
	return sn.write(w, stop, func(key, value []byte) ([]byte, bool) { return value, true })
}

// write writes the rows that keep selects, with the values that keep returns.
//
// An iterator keeps all of Pebble's files of its time, with their garbage, in addition to the
// copies that compactions make for the snapshot. So none is open while a slow w takes the buffer.
func (sn *Snapshot) write(w io.Writer, stop <-chan struct{}, keep func(key, value []byte) ([]byte, bool)) (err error) {
	defer sn.o.reportBlobDamage(&err)
	sum := xxhash.New()
	buf := bufio.NewWriterSize(io.MultiWriter(w, sum), snapshotBuffer)
	buf.WriteString(snapshotMagic)
	for next := []byte{0}; next != nil; {
		if next, err = sn.fill(buf, next, stop, keep); err == nil && next != nil {
			err = buf.Flush()
		}
		if err != nil {
			return err
		}
	}
	buf.WriteByte(0)
	if err := buf.Flush(); err != nil {
		return err
	}
	_, err = w.Write(binary.BigEndian.AppendUint64(nil, sum.Sum64()))
	return err
}

// fill writes the rows from a key on, until half of buf is used. It returns the key of the next
// row, or nil after the last one.
func (sn *Snapshot) fill(buf *bufio.Writer, from []byte, stop <-chan struct{},
	keep func(key, value []byte) ([]byte, bool)) (next []byte, err error) {
	it, err := sn.pebbleSnapshot.NewIter(nil)
	if err != nil {
		return nil, err
	}
	defer it.Close()
	values := valueReader{files: sn.logFiles}
	defer values.close()
	rows, written := 0, 0
	for ok := it.SeekGE(from); ok; ok = it.Next() {
		isFull := written >= buf.Size()/2
		if rows++; (isFull || rows%snapshotStopRow == 0) && closed(stop) {
			return nil, ErrStopped
		} else if isFull {
			return bytes.Clone(it.Key()), nil
		}
		value, err := values.current(it)
		if err != nil {
			return nil, err
		}
		if value, wanted := keep(it.Key(), value); wanted {
			if err := writeRow(buf, it.Key(), value); err != nil {
				return nil, err
			}
			written += len(it.Key()) + len(value)
		}
	}
	return nil, it.Error()
}

func writeRow(w *bufio.Writer, key, value []byte) error {
	var head [binary.MaxVarintLen64]byte
	w.Write(head[:binary.PutUvarint(head[:], uint64(len(key)))])
	w.Write(key)
	w.Write(head[:binary.PutUvarint(head[:], uint64(len(value)))])
	_, err := w.Write(value) // a writer that failed keeps failing
	return err
}

func closed(stop <-chan struct{}) bool {
	select {
	case <-stop:
		return true
	default:
		return false
	}
}

// Restore builds a store in o.Dir from a stream that WriteTo wrote, and makes it durable. o.Dir
// must not hold a store. After an error the directory has to be deleted. Restore does not read
// beyond the end of the snapshot.
func Restore(o Options, r io.Reader, stop <-chan struct{}) error {
	return RestoreIfFits(o, r, stop, nil)
}

// RestoreIfFits is Restore, but calls fits with the size of each batch, when all earlier ones are
// on disk. It returns ErrNoSpace if that says no, or the disk is full. If fits is nil, it waits
// for space.
func RestoreIfFits(o Options, r io.Reader, stop <-chan struct{}, fits func(bytes int64) bool) (err error) {
	dir, out := o.Dir, &restoreWriter{fits: fits, noSpace: make(chan struct{}, 1), report: o.OnError}
	db, err := openEngine(Options{Dir: dir, FS: o.FS, OnError: out.onError})
	if err != nil {
		return fmt.Errorf("restore %s: %w", dir, err)
	}
	s := &Store{db: db}
	defer func() { err = errors.Join(err, db.Close()) }()
	if empty, err := s.empty(); err != nil || !empty {
		return fmt.Errorf("restore %s: %w", dir, errors.Join(ErrNotStore, err))
	}
	in := &snapshotReader{r: r, checksum: xxhash.New()}
	if err := in.rows(db, out, stop); err != nil {
		return fmt.Errorf("restore %s: %w", dir, err)
	}
	return db.Flush()
}

// snapshotReader reads single bytes where it must, so that it consumes nothing after the snapshot.
// r should be buffered.
type snapshotReader struct {
	r        io.Reader
	checksum hash.Hash64
	byteBuf  [1]byte
	keyBuf   []byte
	valueBuf []byte
}

func (in *snapshotReader) rows(db *rowEngine, out *restoreWriter, stop <-chan struct{}) error {
	magic, err := in.bytes(nil, len(snapshotMagic))
	if err != nil || string(magic) != snapshotMagic {
		return errors.Join(unknownSnapshot(magic), err)
	}
	b := db.NewBatch()
	defer func() { b.Close() }()
	for n := 0; ; n++ {
		if n%snapshotStopRow == 0 && closed(stop) {
			return ErrStopped
		}
		more, err := in.nextRow()
		if err != nil {
			return err
		}
		if !more {
			break
		}
		if rev, err := rowRevision(in.keyBuf); db.memory != nil && err == nil && in.keyBuf[0] == 'v' {
			db.memory.stageCopy(rev, in.valueBuf)
		} else if err := b.Set(in.keyBuf, in.valueBuf, nil); err != nil {
			return err
		}
		if b.Len() >= restoreBatch {
			if err := out.commit(db, b); err != nil {
				return err
			}
			b.Close()
			b = pebbleOf(db).NewBatchWithSize(restoreBatch + readPiece) // growing would copy it, and take twice the memory
		}
	}
	want := in.checksum.Sum64()
	tail, err := in.bytes(nil, 8)
	if err != nil {
		return err
	}
	if got := binary.BigEndian.Uint64(tail); got != want {
		return fmt.Errorf("%w: checksum %x, where its rows have %x", ErrSnapshot, got, want)
	}
	if err := out.commit(db, b); err != nil {
		return err
	}
	return out.awaitFlush()
}

// nextRow reads a row into in.keyBuf and in.valueBuf. It returns false at the end of the rows.
func (in *snapshotReader) nextRow() (bool, error) {
	size, err := in.length(snapshotKeyMax)
	if err != nil || size == 0 {
		return false, err
	}
	if in.keyBuf, err = in.bytes(in.keyBuf, size); err != nil {
		return false, err
	}
	if size, err = in.length(snapshotRowMax); err != nil {
		return false, err
	}
	in.valueBuf, err = in.bytes(in.valueBuf, size)
	return err == nil, err
}

// ReadByte is for binary.ReadUvarint.
func (in *snapshotReader) ReadByte() (byte, error) {
	if _, err := io.ReadFull(in.r, in.byteBuf[:]); err != nil {
		return 0, err
	}
	in.checksum.Write(in.byteBuf[:])
	return in.byteBuf[0], nil
}

func (in *snapshotReader) length(limit uint64) (int, error) {
	n, err := binary.ReadUvarint(in)
	if err != nil {
		return 0, fmt.Errorf("%w: %w", ErrSnapshot, err)
	}
	if n > limit {
		return 0, fmt.Errorf("%w: a length of %d, where %d is the most", ErrSnapshot, n, limit)
	}
	return int(n), nil
}

func (in *snapshotReader) bytes(buf []byte, n int) ([]byte, error) {
	buf = buf[:0]
	for n > 0 {
		piece := min(n, readPiece)
		at := len(buf)
		if cap(buf)-at < piece {
			buf = append(buf, make([]byte, piece)...)
		} else {
			buf = buf[:at+piece]
		}
		if _, err := io.ReadFull(in.r, buf[at:]); err != nil {
			return nil, fmt.Errorf("%w: %w", ErrSnapshot, err)
		}
		n -= piece
	}
	in.checksum.Write(buf)
	return buf, nil
}

// LoadFrom is View.Load for a cold item that was current when the snapshot was taken. Later changes
// and compaction do not affect it. It needs no lock.
func (s *Store) LoadFrom(sn *Snapshot, it Item) ([]byte, error) {
	return s.loadFrom(sn.pebbleSnapshot, it)
}
