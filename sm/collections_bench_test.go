//go:build linux

package sm

import (
	"fmt"
	"runtime"
	"slices"
	"strconv"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/mvcc"
	"github.com/redoubt-db/redoubt/resp"
)

// Benchmarks of commands on collections, as redis-benchmark sends them. They measure the cost of a
// request between the log and its reply, including Pebble's memtable. SET is included for
// comparison.
//
//   - cpu-ns/op is the CPU time of the thread that applies. Other load on the machine affects it
//     less than wall time.
//   - mid-ns/op is the same for the median batch, which excludes batches that hit fresh memory or
//     the garbage collector.
//   - low-ns/op is the same for the fastest tenth. Use it to compare two builds on a busy machine.

const (
	benchBatch = 500 // requests per entry during setup
	benchKeys  = 100_000
)

// benchBatches are the requests per measured entry: those of 50 clients, and of 50 with 16 in
// flight.
var benchBatches = []int{50, 800}

// bench is a Machine on a disk, to which batches are applied.
type bench struct {
	b             *testing.B
	m             *Machine
	local         LocalBatch
	index, number uint64
	body, sealed  []byte
	count         int
	made          uint64 // number of new names generated
	digits        [12]byte
}

func newBench(b *testing.B) *bench {
	w := &bench{b: b, index: 1}
	w.m = New(Options{
		CommandTable:   command.NewTable(command.Families()...),
		StoreOptions:   mvcc.Options{KeyHashSeed: 1},
		FindLocalBatch: func(uint64, uint64, uint64) *LocalBatch { return &w.local },
	})
	if _, err := w.m.Open(b.TempDir()); err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() { w.m.Close() })
	if err := w.m.Apply(sequence(entry{1, AppendIncarnate(nil, testNode, 1)})); err != nil {
		b.Fatal(err)
	}
	return w
}

func (be *bench) add(args ...[]byte) {
	be.body = AppendCommand(be.body, 0, args)
	be.local.Ops = append(be.local.Ops, LocalOp{Kind: OpRequest, Proto: resp.RESP2})
	be.count++
}

func (be *bench) flush() {
	if be.count == 0 {
		return
	}
	be.index, be.number = be.index+1, be.number+1
	be.sealed = SealBatch(be.sealed[:0], BatchHeader{
		Node: testNode, Incarnation: 1, Number: be.number, Now: int64(be.number), Seed: be.number, Count: be.count,
	}, be.body)
	if err := be.m.Apply(sequence(entry{be.index, be.sealed})); err != nil {
		be.b.Fatal(err)
	}
	if i := slices.Index(be.local.EncodedReplies, '-'); i == 0 {
		be.b.Fatalf("%q", be.local.EncodedReplies[:min(len(be.local.EncodedReplies), 200)])
	}
	be.body, be.count = be.body[:0], 0
	be.local.Reset()
}

// paddedName returns a prefix and a twelve-digit number, as redis-benchmark has after key: and
// element:.
func (be *bench) paddedName(prefix string, n uint64) []byte {
	for i := len(be.digits) - 1; i >= 0; i-- {
		be.digits[i] = '0' + byte(n%10)
		n /= 10
	}
	return append([]byte(prefix), be.digits[:]...)
}

// fill applies n commands that words makes.
func (be *bench) fill(n int, words func(i int) [][]byte) {
	for i := range n {
		if be.add(words(i)...); be.count == benchBatch {
			be.flush()
		}
	}
	be.flush()
}

func threadCPU() int64 {
	var t unix.Timespec
	if err := unix.ClockGettime(unix.CLOCK_THREAD_CPUTIME_ID, &t); err != nil {
		panic(err)
	}
	return t.Nano()
}

// benchCommands are the measured commands. Random numbers are those of redis-benchmark's -r.
var benchCommands = []struct {
	name  string
	setup func(w *bench)
	words func(w *bench, n uint64) [][]byte
}{
	{"SET", nil, func(w *bench, n uint64) [][]byte {
		return [][]byte{[]byte("SET"), w.paddedName("key:", n), benchValue}
	}},
	{"MSET", nil, func(w *bench, n uint64) [][]byte {
		args := [][]byte{[]byte("MSET")}
		for i := range uint64(10) {
			args = append(args, w.paddedName("key:", (n*31+i*7919)%benchKeys), benchValue)
		}
		return args
	}},
	{"LPUSH", nil, func(w *bench, n uint64) [][]byte { return [][]byte{[]byte("LPUSH"), []byte("mylist"), benchValue} }},
	{"RPUSH", nil, func(w *bench, n uint64) [][]byte { return [][]byte{[]byte("RPUSH"), []byte("mylist"), benchValue} }},
	{"LPOP", fillList, func(w *bench, n uint64) [][]byte { return [][]byte{[]byte("LPOP"), []byte("mylist")} }},
	{"RPOP", fillList, func(w *bench, n uint64) [][]byte { return [][]byte{[]byte("RPOP"), []byte("mylist")} }},
	{"SADD", nil, func(w *bench, n uint64) [][]byte {
		return [][]byte{[]byte("SADD"), []byte("myset"), w.paddedName("element:", n)}
	}},
	{"SADD, new", nil, func(w *bench, n uint64) [][]byte {
		w.made++
		return [][]byte{[]byte("SADD"), []byte("myset"), w.paddedName("element:", w.made*7919%1_000_000_007)}
	}},
	{"HSET", nil, func(w *bench, n uint64) [][]byte {
		return [][]byte{[]byte("HSET"), []byte("myhash"), w.paddedName("element:", n), benchValue}
	}},
	{"HSET, many", fillHashes, func(w *bench, n uint64) [][]byte {
		return [][]byte{[]byte("HSET"), w.paddedName("key:", n), []byte("field3"), benchValue}
	}},
	{"SPOP", func(w *bench) {
		w.fill(w.b.N+1, func(i int) [][]byte {
			return [][]byte{[]byte("SADD"), []byte("myset"), w.paddedName("element:", uint64(i))}
		})
	}, func(w *bench, n uint64) [][]byte { return [][]byte{[]byte("SPOP"), []byte("myset")} }},
	{"ZADD", nil, func(w *bench, n uint64) [][]byte {
		return [][]byte{[]byte("ZADD"), []byte("myzset"), strconv.AppendUint(nil, uint64(w.number)*7919%benchKeys+uint64(w.count), 10),
			w.paddedName("element:", n)}
	}},
	{"ZPOPMIN", func(w *bench) {
		w.fill(w.b.N+1, func(i int) [][]byte {
			return [][]byte{[]byte("ZADD"), []byte("myzset"), strconv.AppendInt(nil, int64(i*7919%benchKeys), 10),
				w.paddedName("element:", uint64(i))}
		})
	}, func(w *bench, n uint64) [][]byte { return [][]byte{[]byte("ZPOPMIN"), []byte("myzset")} }},
	{"queue of one", nil, func(w *bench, n uint64) [][]byte {
		if w.count%2 == 0 {
			return [][]byte{[]byte("LPUSH"), []byte("mylist"), benchValue}
		}
		return [][]byte{[]byte("RPOP"), []byte("mylist")}
	}},
}

var benchValue = []byte("0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef")

func fillList(w *bench) {
	w.fill(w.b.N+1, func(i int) [][]byte { return [][]byte{[]byte("LPUSH"), []byte("mylist"), benchValue} })
}

func fillHashes(w *bench) {
	w.fill(benchKeys, func(i int) [][]byte {
		args := [][]byte{[]byte("HSET"), w.paddedName("key:", uint64(i))}
		for f := range 10 {
			args = append(args, fmt.Appendf(nil, "field%d", f), []byte("0123456789abcdef"))
		}
		return args
	})
}

func BenchmarkWrites(b *testing.B) {
	for _, c := range benchCommands {
		for _, batch := range benchBatches {
			b.Run(fmt.Sprintf("%s/batch=%d", c.name, batch), func(b *testing.B) {
				w := newBench(b)
				if c.setup != nil {
					c.setup(w)
				} else {
					w.fill(benchKeys, func(i int) [][]byte { return c.words(w, uint64(i)) })
				}
				w.measure(batch, c.words)
			})
		}
	}
}

// measure applies b.N of the commands that words makes, batch of them per entry.
func (be *bench) measure(batch int, words func(w *bench, n uint64) [][]byte) {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	b, seed := be.b, uint64(1)
	var spent []int64 // by each batch
	b.ReportAllocs()
	b.ResetTimer()
	for i := range b.N {
		seed = seed*6364136223846793005 + 1442695040888963407
		be.add(words(be, seed>>33%benchKeys)...)
		if be.count == batch || i == b.N-1 {
			before := threadCPU()
			be.flush()
			spent = append(spent, threadCPU()-before)
		}
	}
	sum := int64(0)
	for _, n := range spent {
		sum += n
	}
	slices.Sort(spent)
	b.ReportMetric(float64(sum)/float64(b.N), "cpu-ns/op")
	b.ReportMetric(float64(spent[len(spent)/2])/float64(min(batch, b.N)), "mid-ns/op")
	b.ReportMetric(float64(spent[len(spent)/10])/float64(min(batch, b.N)), "low-ns/op")
}

// benchReads are the measured reads with large replies.
var benchReads = []struct {
	name  string
	fill  int
	words func(w *bench, i int) [][]byte
	read  []string
}{
	{"GET", 1, func(w *bench, i int) [][]byte { return [][]byte{[]byte("SET"), []byte("k"), benchValue} }, []string{"GET", "k"}},
	{"LRANGE_100", 1000, pushWords, []string{"LRANGE", "mylist", "0", "99"}},
	{"LRANGE_600", 1000, pushWords, []string{"LRANGE", "mylist", "0", "599"}},
	{"HGETALL 1000", 1000, func(w *bench, i int) [][]byte {
		return [][]byte{[]byte("HSET"), []byte("h"), w.paddedName("field:", uint64(i)), []byte("0123456789abcdef")}
	}, []string{"HGETALL", "h"}},
	{"ZRANGE 10000", 10000, zaddWords, []string{"ZRANGE", "z", "0", "-1"}},
	{"ZRANGE 10000 WITHSCORES", 10000, zaddWords, []string{"ZRANGE", "z", "0", "-1", "WITHSCORES"}},
	{"SMEMBERS 10000", 10000, func(w *bench, i int) [][]byte {
		return [][]byte{[]byte("SADD"), []byte("s"), w.paddedName("element:", uint64(i))}
	}, []string{"SMEMBERS", "s"}},
	{"ZRANK 1000000", 1_000_000, zaddWords, []string{"ZRANK", "z", "element:000000123456"}},
}

func pushWords(w *bench, i int) [][]byte {
	return [][]byte{[]byte("RPUSH"), []byte("mylist"), benchValue}
}

func zaddWords(w *bench, i int) [][]byte {
	return [][]byte{[]byte("ZADD"), []byte("z"), strconv.AppendInt(nil, int64(i*7919%1_000_003), 10), w.paddedName("element:", uint64(i))}
}

func BenchmarkReads(b *testing.B) {
	for _, c := range benchReads {
		b.Run(c.name, func(b *testing.B) {
			runtime.LockOSThread()
			defer runtime.UnlockOSThread()
			w := newBench(b)
			w.fill(c.fill, func(i int) [][]byte { return c.words(w, i) })
			var args [][]byte
			for _, s := range c.read {
				args = append(args, []byte(s))
			}
			spec := w.m.o.CommandTable.Lookup(args[0])
			var call command.ReadCall
			var out []byte
			space := w.m.Space()
			b.ReportAllocs()
			before := threadCPU()
			for b.Loop() {
				view := space.View(0, 1000, 1000, true)
				call.Reset(args, &view, resp.RESP2)
				out = w.m.RunRead(&call, spec).Append(out[:0], resp.RESP2)
			}
			if out[0] == '-' {
				b.Fatalf("%q", out)
			}
			b.ReportMetric(float64(threadCPU()-before)/float64(b.N), "cpu-ns/op")
		})
	}
}
