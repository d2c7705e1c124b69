package mvcc

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
)

func newTestMemoryFS(pinnedBytesMax int64) *MemoryFS {
	return NewMemoryFS(func() int64 { return pinnedBytesMax }, nil)
}

// restoreInMemory is restore into a MemoryFS.
func (si *sim) restoreInMemory() {
	sn, err := si.s.Snapshot()
	check(si.t, err)
	si.grow(si.rnd.IntN(60)) // it frees slots that the snapshot reads
	si.compactAll()
	var stream bytes.Buffer
	check(si.t, sn.WriteTo(&stream, nil))
	sn.Close()
	check(si.t, si.s.Close())
	si.o.FS = newTestMemoryFS(1 << 30)
	check(si.t, Restore(si.o, &stream, nil))
	si.s, err = Open(si.o)
	check(si.t, err)
	si.catchUp()
}

// The model also checks that the chain hashes equal those on disk.
func TestStoreInMemoryAgainstModel(t *testing.T) {
	for seed := range uint64(4) {
		m := newSim(t, seed)
		m.grow(50)
		for round := range 8 {
			if round%2 == 0 {
				m.restoreInMemory()
			}
			m.grow(20 + m.rnd.IntN(60))
			m.checkAllRevisions()
			m.checkRows()
			m.part()
		}
		apply(t, m.s, func(tx *Tx) { tx.FlushAll() })
		compact(t, m.s, apply(t, m.s, func(tx *Tx) { tx.Swap(0, 1) }))
		for range 100 {
			apply(t, m.s, func(*Tx) {})
		}
		if used, retired := m.s.valueArena.Stats().UsedBytes, m.s.memoryRows.retiredBytes.Load(); used != 0 || retired != 0 {
			t.Errorf("seed %d: the emptied store has %d bytes of values, of which %d are retired", seed, used, retired)
		}
	}
}

func TestRowsInMemoryEqualPebble(t *testing.T) {
	var engines []*rowEngine
	for _, fs := range []vfs.FS{vfs.NewMem(), newTestMemoryFS(1 << 30)} {
		db, err := openEngine(Options{Dir: "store", FS: fs})
		check(t, err)
		defer db.Close()
		engines = append(engines, db)
	}
	for seed := range uint64(300) {
		var logs [2]string
		for i, db := range engines {
			logs[i] = useRows(t, db, rand.New(rand.NewPCG(seed, 0)))
		}
		if logs[0] != logs[1] {
			t.Fatalf("seed %d: Pebble has\n%s\nand the memory\n%s", seed, logs[0], logs[1])
		}
	}
}

// useRows writes and reads keys with lengths around rowKeyLen, and describes what it has read.
func useRows(t *testing.T, db *rowEngine, rnd *rand.Rand) string {
	key := func() []byte {
		k := append([]byte{'m'}, make([]byte, []int{0, 6, 10, 11, 12}[rnd.IntN(5)])...)
		for range rnd.IntN(4) {
			k = append(k, byte(rnd.IntN(3)))
		}
		return k
	}
	b, bounds := db.NewBatch(), &pebble.IterOptions{LowerBound: key(), UpperBound: key()}
	if bytes.Compare(bounds.LowerBound, bounds.UpperBound) >= 0 {
		bounds = nil
	} else if rnd.IntN(10) == 0 {
		check(t, b.DeleteRange(bounds.LowerBound, bounds.UpperBound, nil))
	}
	for range 10 {
		check(t, errors.Join(b.Set(key(), fmt.Append(nil, rnd.Int()), nil), b.Delete(key(), nil)))
	}
	check(t, errors.Join(db.commit(b), b.Close()))
	it, err := db.NewIter(bounds)
	check(t, err)
	defer it.Close()
	var log strings.Builder
	it.First()
	for range 100 {
		moves := []func() bool{it.First, it.Last, it.Next, it.Next, it.Next, it.Prev,
			func() bool { return it.SeekGE(key()) }, func() bool { return it.SeekLT(key()) }}
		move := rnd.IntN(len(moves))
		if fmt.Fprintln(&log, "move", move); moves[move]() {
			fmt.Fprintf(&log, "%x %s\n", it.Key(), it.Value())
		}
	}
	return log.String()
}

func TestSnapshotInMemoryKeepsLimitedGarbage(t *testing.T) {
	const keys, valueBytes = 1000, 2000
	s, err := Open(Options{Dir: "store", FS: newTestMemoryFS(keys * valueBytes * 3 / 4)})
	check(t, err)
	defer s.Close()
	put := func(from, step int) {
		compact(t, s, apply(t, s, func(tx *Tx) {
			for i := from; i < keys; i += step {
				tx.Put(tx.Keyspace(0), fmt.Append(nil, i), KeyAttrs{}, noise(uint64(i), valueBytes))
			}
		}))
		apply(t, s, func(*Tx) {})
	}
	put(0, 1)
	size := s.DataMemory().Size()
	if size < keys*valueBytes || size > keys*valueBytes*5/4 {
		t.Errorf("%d bytes of values take %d", keys*valueBytes, size)
	}
	sn, err := s.Snapshot()
	check(t, err)
	defer sn.Close()
	for range 5 { // the snapshot keeps only the first versions
		put(0, 2)
	}
	check(t, sn.WriteTo(io.Discard, nil))
	if got := s.DataMemory().Size(); got > size*11/10 {
		t.Errorf("the size has grown from %d to %d", size, got)
	}
	put(1, 2)
	if err := sn.WriteTo(io.Discard, nil); !errors.Is(err, ErrCompacted) {
		t.Errorf("a snapshot beyond its limit: %v, want ErrCompacted", err)
	}
	if used := s.valueArena.Stats().UsedBytes; used > size {
		t.Errorf("values still take %d bytes, want at most %d", used, size)
	}
}

func TestDefragmentMovesRowsInMemory(t *testing.T) {
	s, err := Open(Options{Dir: "store", FS: newTestMemoryFS(1 << 30)})
	check(t, err)
	defer s.Close()
	const keys, valueBytes = 4000, 2000
	apply(t, s, func(tx *Tx) {
		for i := range keys {
			tx.Put(tx.Keyspace(0), fmt.Append(nil, i), KeyAttrs{}, noise(uint64(i), valueBytes))
		}
	})
	compact(t, s, apply(t, s, func(tx *Tx) {
		for i := range keys {
			if i%10 != 0 {
				tx.Delete(tx.Keyspace(0), fmt.Append(nil, i))
			}
		}
	}))
	apply(t, s, func(*Tx) {})
	var before, after bytes.Buffer
	write := func(w io.Writer) {
		sn, err := s.Snapshot()
		check(t, err)
		defer sn.Close()
		check(t, sn.WriteTo(w, nil))
	}
	write(&before)
	mapped := s.valueArena.Stats().MappedBytes
	for done := !s.BeginDefragment(1); !done; {
		_, done = s.Defragment(100, func(_, _ KeyHandle) {})
	}
	if got := s.valueArena.Stats().MappedBytes; got > mapped/2 {
		t.Errorf("values take %d bytes, and took %d", got, mapped)
	}
	if write(&after); !bytes.Equal(before.Bytes(), after.Bytes()) {
		t.Error("the rows have changed")
	}
}
