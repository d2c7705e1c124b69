//go:build unix

package mvcc

import (
	"bytes"
	"encoding/binary"
	"os"
	"strconv"
	"syscall"
	"testing"
)

// BenchmarkOverwriteCompacting overwrites random keys as a server with pipelines does: in large
// batches, with a bounded history and compaction that keeps up. Look at its cpu-ns/op, which
// includes Pebble's own goroutines and is reliable on a busy machine.
func BenchmarkOverwriteCompacting(b *testing.B) {
	keys, history := benchNumber("REDOUBT_BENCH_KEYS", 100_000), benchNumber("REDOUBT_BENCH_HISTORY", 1_000_000)
	batch := benchNumber("REDOUBT_BENCH_BATCH", 512)
	s := openBench(b, b.TempDir())
	defer s.Close()
	load(b, s, keys)
	w := overwriter{s: s, batch: batch, history: uint64(history), value: bytes.Repeat([]byte("w"), 64)}
	for i := range keys {
		w.keys = append(w.keys, benchKey(nil, i))
	}
	w.run(b, history)
	b.ResetTimer()
	before := cpuNanos(b)
	w.run(b, b.N)
	b.ReportMetric(float64(cpuNanos(b)-before)/float64(b.N), "cpu-ns/op")
	b.ReportMetric(float64(s.DiskUsed())/(1<<20), "disk-MB")
}

type overwriter struct {
	s         *Store
	batch     int
	history   uint64
	keys      [][]byte
	value     []byte
	iteration uint64
	owed      int
}

func (o *overwriter) run(b *testing.B, n int) {
	s := o.s
	for n > 0 {
		batch := s.Begin()
		s.Lock()
		for range min(o.batch, n) {
			tx := batch.Tx()
			binary.LittleEndian.PutUint64(o.value, o.iteration)
			tx.Put(1, o.keys[splitMix(o.iteration)%uint64(len(o.keys))], KeyAttrs{Type: String}, o.value)
			tx.Commit()
			o.iteration++
			o.owed++
			n--
		}
		if o.owed >= 1024 && s.currentRev > o.history {
			tx := batch.Tx()
			tx.Compact(s.currentRev - o.history)
			tx.Commit()
			tx = batch.Tx()
			tx.CompactStep(2 * o.owed)
			tx.Commit()
			o.owed = 0
		}
		s.Unlock()
		if err := batch.Commit(s.Applied() + 1); err != nil {
			b.Fatal(err)
		}
	}
}

func benchNumber(name string, otherwise int) int {
	if n, err := strconv.Atoi(os.Getenv(name)); err == nil {
		return n
	}
	return otherwise
}

func cpuNanos(b *testing.B) int64 {
	var r syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &r); err != nil {
		b.Fatal(err)
	}
	return r.Utime.Nano() + r.Stime.Nano()
}
