package mvcc

import (
	"bufio"
	"bytes"
	"errors"

	"github.com/cockroachdb/pebble/v2"
)

// diskSnapshot is the snapshotRows of a store on disk.
type diskSnapshot struct{ pebbleRecords }

func (s *Store) snapshotOnDisk() diskSnapshot {
	return diskSnapshot{pebbleRecords{s, s.logFiles.pinSnapshot(s.db)}}
}

func (sn diskSnapshot) Close() error {
	sn.store.logFiles.unpinSnapshot(sn.rowSnapshot)
	return sn.rowSnapshot.Close()
}

func (sn diskSnapshot) dropBase() {}

func (sn diskSnapshot) hasBase() bool { return true }

func (sn diskSnapshot) readMeta(name string) ([]byte, error) {
	return getCopy(sn.rowSnapshot, []byte("m"+name))
}

func (sn diskSnapshot) eachUnversioned(fn func(key, value []byte) error) error {
	return eachPebbleRow(sn.rowSnapshot, "l", "n", fn)
}

func (sn diskSnapshot) load(it Item) ([]byte, error) { return sn.store.loadFrom(sn.rowSnapshot, it) }

// writeAll writes the rows in the order of their keys.
//
// An iterator keeps all of Pebble's files of its time, with their garbage, in addition to the
// copies that compactions make for the snapshot. So none is open while a slow writer takes the
// buffer.
func (sn diskSnapshot) writeAll(out *bufio.Writer, stop <-chan struct{}, cut *snapshotCut) (err error) {
	defer sn.store.o.reportBlobDamage(&err)
	for next := []byte{0}; next != nil; {
		if next, err = sn.fill(out, next, stop, cut); err == nil && next != nil {
			err = out.Flush()
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// fill writes the rows from a key on, until half of buf is used. It returns the key of the next
// row, or nil after the last one.
func (sn diskSnapshot) fill(buf *bufio.Writer, from []byte, stop <-chan struct{}, cut *snapshotCut) (next []byte, err error) {
	it, err := sn.NewIter(nil)
	if err != nil {
		return nil, err
	}
	defer it.Close()
	values := valueReader{files: sn.store.logFiles}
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
		if value, wanted := cut.filter(it.Key(), value); wanted {
			if err := writeRow(buf, it.Key(), value); err != nil {
				return nil, err
			}
			written += len(it.Key()) + len(value)
		}
	}
	return nil, it.Error()
}

func (sn diskSnapshot) writeValues(out *bufio.Writer, from, to uint64) (err error) {
	defer sn.store.o.reportBlobDamage(&err)
	it, err := sn.NewIter(&pebble.IterOptions{
		LowerBound: appendRowKey(nil, 'v', Revision{Main: from + 1}), UpperBound: appendRowKey(nil, 'v', Revision{Main: to + 1}),
	})
	if err != nil {
		return err
	}
	values := valueReader{files: sn.store.logFiles}
	defer values.close()
	for ok := it.First(); ok && err == nil; ok = it.Next() {
		var value []byte
		if value, err = values.current(it); err == nil {
			err = writeRow(out, it.Key(), value)
		}
	}
	return errors.Join(err, it.Close())
}
