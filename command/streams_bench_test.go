package command

import (
	"strconv"
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/resp"
)

// queueBench runs what the workers of a queue send, with many requests in a batch as under load.
type queueBench struct {
	*bench
	table    *Table
	now      int64
	requests int
	applied  uint64
}

func newQueueBench(b *testing.B, entries int) *queueBench {
	q := &queueBench{bench: newBench(b, "PING"), table: NewTable(Families()...), now: 1}
	for i := range entries {
		q.run(b, "XADD s * user "+strconv.Itoa(i)+" page p"+strconv.Itoa(i)+" ms "+strconv.Itoa(i%1000))
	}
	q.run(b, "XGROUP CREATE s g 0")
	return q
}

func (q *queueBench) run(b *testing.B, line string) string {
	argv := [][]byte{}
	for word := range strings.FieldsSeq(line) {
		argv = append(argv, []byte(word))
	}
	return string(q.send(b, argv))
}

func (q *queueBench) send(b *testing.B, argv [][]byte) []byte {
	spec := q.table.resolve(argv)
	tx := q.space.Begin(q.batch, q.now, 1)
	q.write.Reset(argv, tx, resp.RESP2)
	reply, err := spec.Write(&q.write)
	if err != nil {
		b.Fatalf("%q: %v", argv, err)
	}
	q.buf = reply.Append(q.buf[:0], resp.RESP2)
	tx.Commit()
	if q.requests++; q.requests%benchBatch == 0 {
		q.applied++
		if err := q.batch.Commit(q.applied); err != nil {
			b.Fatal(err)
		}
		q.now++
		q.batch = q.store.Begin()
	}
	return q.buf
}

// BenchmarkQueue: 50 workers take and acknowledge entries, 16 at a time in a pipeline.
func BenchmarkQueue(b *testing.B) {
	const workers, pipeline = 50, 16
	q := newQueueBench(b, 200_000)
	var take, ack [workers][][]byte
	for w := range workers {
		take[w] = [][]byte{[]byte("XREADGROUP"), []byte("GROUP"), []byte("g"), []byte("w" + strconv.Itoa(w)), []byte("COUNT"), []byte("1"),
			[]byte("STREAMS"), []byte("s"), []byte(">")}
		ack[w] = [][]byte{[]byte("XACK"), []byte("s"), []byte("g"), nil}
	}
	var ids [workers][pipeline][]byte
	b.ReportAllocs()
	b.ResetTimer()
	for i := 0; i < b.N; {
		for w := range workers {
			for p := range pipeline {
				reply := q.send(b, take[w])
				if len(reply) < 10 {
					b.Fatal("no entries are left")
				}
				id := strings.Split(string(reply), "\r\n")[7]
				ids[w][p] = []byte(id)
			}
		}
		for w := range workers {
			for p := range pipeline {
				ack[w][3] = ids[w][p]
				if string(q.send(b, ack[w])) != ":1\r\n" {
					b.Fatalf("XACK %s = %s", ids[w][p], q.buf)
				}
				i++
			}
		}
	}
}

func BenchmarkXAdd(b *testing.B) {
	q := newQueueBench(b, 10)
	argv := [][]byte{[]byte("XADD"), []byte("s"), []byte("*"), []byte("user"), []byte("123456"), []byte("page"), []byte("p123456"),
		[]byte("ms"), []byte("456")}
	b.ReportAllocs()
	for b.Loop() {
		q.send(b, argv)
	}
}
