package mvcc

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
)

func scanRows(t testing.TB, s *Store, kind byte, fn func(rev Revision, value []byte)) {
	t.Helper()
	it, err := s.db.NewIter(&pebble.IterOptions{LowerBound: []byte{kind}, UpperBound: []byte{kind + 1}})
	if err != nil {
		t.Fatal(err)
	}
	defer it.Close()
	for ok := it.First(); ok; ok = it.Next() {
		rev, err := rowRevision(it.Key())
		if err != nil {
			t.Fatal(err)
		}
		fn(rev, it.Value())
	}
}

// diskRecords returns the revisions of all records on disk, in order. It also checks that memory
// knows the chunks as they are.
func diskRecords(t testing.TB, s *Store) (out []Revision) {
	t.Helper()
	scanRows(t, s, 'r', func(rev Revision, _ []byte) { out = append(out, rev) })
	var retained []recordChunk
	for i := range s.chunks.list.len {
		if c := s.chunks.list.at(i); c.flags&chunkDeleted == 0 {
			retained = append(retained, c)
		}
	}
	scanRows(t, s, 'c', func(first Revision, row []byte) {
		var b recordBlock
		if err := b.addChunk(first, row); err != nil {
			t.Fatalf("chunk %v: %v", first, err)
		}
		if len(retained) == 0 {
			t.Fatalf("chunk %v is on disk, and memory has no more", first)
		}
		got, want := retained[0], b.chunks[0]
		want.freedRecordBits = got.freedRecordBits
		if retained = retained[1:]; got != want {
			t.Fatalf("chunk %+v is %+v on disk", got, want)
		}
		for r, i := readChunk(first, row), 0; ; i++ {
			if _, ok := r.next(); !ok {
				break
			}
			if at := got.indexOf(r.rev); at != i {
				t.Fatalf("record %v of chunk %+v has place %d, want %d", r.rev, got, at, i)
			}
			out = append(out, r.rev)
		}
	})
	if len(retained) > 0 {
		t.Fatalf("chunk %+v is not on disk", retained[0])
	}
	slices.SortFunc(out, Revision.Compare)
	if n := len(out); len(slices.Compact(out)) != n {
		t.Fatalf("a record is on disk twice: %v", out)
	}
	records, dead := 0, 0
	for i := range s.chunks.list.len {
		if c := s.chunks.list.at(i); c.flags&chunkDeleted == 0 {
			records += int(c.recordCount)
			for i := range c.recordCount {
				dead += int(c.freedRecordBits >> i & 1)
			}
		}
	}
	if records != s.chunks.recordCount || dead != s.chunks.deadRecordCount {
		t.Fatalf("%d records, %d dead, where counts say %+v", records, dead, s.chunks)
	}
	return out
}

func openChunked(t testing.TB, records, minimum int) (*Store, Options) {
	t.Helper()
	o := Options{Dir: "store", FS: vfs.NewMem(), UseGoHeap: true, chunkRecords: records, chunkRecordsMin: minimum}
	s, err := Open(o)
	if err != nil {
		t.Fatal(err)
	}
	return s, o
}

// layoutOf describes the rows on disk: r rows, then chunks with their dead records marked.
func layoutOf(t testing.TB, s *Store) string {
	t.Helper()
	var parts []string
	scanRows(t, s, 'r', func(rev Revision, _ []byte) { parts = append(parts, rev.String()) })
	scanRows(t, s, 'c', func(first Revision, row []byte) {
		var list []string
		for r := readChunk(first, row); ; {
			if _, ok := r.next(); !ok {
				break
			}
			mark := ""
			if c, i := s.chunks.find(r.rev); c.freedRecordBits>>i&1 == 1 {
				mark = "x"
			}
			list = append(list, r.rev.String()+mark)
		}
		parts = append(parts, "["+strings.Join(list, " ")+"]")
	})
	return strings.Join(parts, " ")
}

// together applies several requests as one batch.
func together(t testing.TB, s *Store, requests ...func(*Tx)) {
	t.Helper()
	b := s.Begin()
	s.Lock()
	for _, request := range requests {
		tx := b.Tx()
		request(tx)
		tx.Commit()
	}
	s.Unlock()
	if err := b.Commit(s.Applied() + 1); err != nil {
		t.Fatal(err)
	}
}

func TestChunksGoWhenDead(t *testing.T) {
	s, o := openChunked(t, 3, 1)
	want := func(when, layout string) {
		t.Helper()
		if got := layoutOf(t, s); got != layout {
			t.Errorf("%s: on disk is %s, want %s", when, got, layout)
		}
	}
	together(t, s, put("a", "1"), put("b", "1"), put("c", "1"), put("d", "1"))
	together(t, s, put("a", "2"), put("b", "2"))
	together(t, s, put("a", "3"), put("b", "3"))
	want("written", "[1-0 2-0 3-0] [4-0] [5-0 6-0] [7-0 8-0]")
	compact(t, s, 8)
	want("a chunk in the middle is dead", "[1-0x 2-0x 3-0] [4-0] [7-0 8-0]")
	together(t, s, del("d"), put("e", "1"))
	together(t, s, put("e", "2"), put("a", "4"))
	compact(t, s, 12)
	want("tombstones wait for the front", "[1-0x 2-0x 3-0] [7-0x 8-0] [9-0x 10-0x] [11-0 12-0]")
	s = reopen(t, s, o)
	want("startup finds the dead records again", "[1-0x 2-0x 3-0] [7-0x 8-0] [9-0x 10-0x] [11-0 12-0]")
	s.o.deadRecordsMin = 3
	together(t, s, func(*Tx) {})
	want("the oldest is cleaned", "3-0 [7-0x 8-0] [9-0x 10-0x] [11-0 12-0]")
	s.o.deadRecordsMin = 1
	together(t, s, func(*Tx) {})
	want("what is dead behind it goes too", "3-0 8-0 [11-0 12-0]")
	for key, value := range map[string]string{"a": "4", "b": "3", "c": "1", "d": "", "e": "2"} {
		if it, _ := s.View().Lookup(1, []byte(key)); string(it.Value) != value {
			t.Errorf("%s is %q, want %q", key, it.Value, value)
		}
	}
	s.Close()
}

// A collection that was moved and then lost its key is freed, even if startup finds the key that it
// was moved from, and not the one that it was moved to.
func TestMovedCollectionIsFreed(t *testing.T) {
	s, o := openChunked(t, 2, 1)
	together(t, s, func(tx *Tx) {
		put("anchor", "1")(tx)
		tx.PutElement(tx.Make(1, []byte("a"), KeyAttrs{Type: Set}).KeyHandle, Element{Name: []byte("e")})
	})
	together(t, s, func(tx *Tx) {
		put("anchor2", "1")(tx)
		tx.Move(1, []byte("a"), 1, []byte("b"), KeyAttrs{Type: Set})
	})
	together(t, s, put("b", "a string"))
	compact(t, s, 3)
	const left = "[1-0 1-1x] [2-0 2-1x] [3-0]"
	if got := layoutOf(t, s); got != left {
		t.Fatalf("on disk is %s, want %s", got, left)
	}
	s = reopen(t, s, o)
	defer s.Close()
	together(t, s, func(tx *Tx) { tx.CompactStep(100) })
	if got := layoutOf(t, s); got != left {
		t.Errorf("after a start there is %s on disk, want %s", got, left)
	}
	if n := s.collectionArena.Stats().UsedSlots; n != 0 {
		t.Errorf("%d collections are left", n)
	}
}

// Memory forgets chunks that are gone, even if keys stay in the chunks between them.
func TestGoneChunksAreForgotten(t *testing.T) {
	s, _ := openChunked(t, chunkRecords, 1)
	defer s.Close()
	together(t, s, put("cold", "1"))
	for i := range 5 * deletedChunksMin {
		together(t, s, put("hot", fmt.Sprint(i)), func(tx *Tx) {
			if i%10 == 0 {
				tx.Compact(s.currentRev)
				tx.CompactStep(100)
			}
		})
	}
	if n := s.chunks.list.len; n > 2*deletedChunksMin {
		t.Errorf("memory keeps %d chunks", n)
	}
	diskRecords(t, s)
}

// Small batches make small chunks, which are cleaned before memory has too many of them.
func TestSmallChunksAreCleaned(t *testing.T) {
	s, _ := openChunked(t, chunkRecords, 1)
	defer s.Close()
	s.o.smallChunksMax = 10
	for i := range 100 {
		together(t, s, put(fmt.Sprint(i), "1"))
	}
	if n := s.chunks.list.len; n > 100/chunkRecordsMeanMin+10 {
		t.Errorf("memory keeps %d chunks of 100 records", n)
	}
	if n := len(diskRecords(t, s)); n != 100 {
		t.Errorf("%d records on disk", n)
	}
}

// A long record shares no chunk, and a few records make no chunk unless they shadow others.
func TestRecordsWithoutChunk(t *testing.T) {
	s, _ := openChunked(t, chunkRecords, 2)
	defer s.Close()
	long := strings.Repeat("k", chunkBytes)
	together(t, s, put("a", "1"), put(long, "1"), put("b", "1"), put("c", "1"))
	together(t, s, put("d", "1"))
	together(t, s, del("c"))
	if got := layoutOf(t, s); got != "1-0 2-0 5-0 [3-0 4-0] [6-0]" {
		t.Errorf("on disk is %s", got)
	}
	for main := range uint64(6) {
		if _, err := s.readRecordOf(s.db, Revision{main + 1, 0}); err != nil {
			t.Errorf("record %d: %v", main+1, err)
		}
	}
	for _, rev := range []Revision{{1, 1}, {2, 1}, {0, 7}, {7, 0}, {1 << 60, 0}} {
		if _, err := s.readRecordOf(s.db, rev); err != errNoRow {
			t.Errorf("record %v, which is none: %v", rev, err)
		}
	}
}

// FuzzChunk checks that no input breaks the reader, that accepted input can be written again, and
// that every record is found at its index and can be truncated.
func FuzzChunk(f *testing.F) {
	row := appendToChunk([]byte{chunkFormat}, appendTombstone(nil, 1, []byte("a"), false), false)
	f.Add(uint64(7), uint32(3), row)
	row = appendToChunk(row, appendBind(nil, 3, 1<<31, 4), false)
	row = appendToChunk(row, appendTombstone(nil, 1, []byte("b"), false), true)
	f.Add(uint64(7), uint32(3), row)
	f.Fuzz(func(t *testing.T, main uint64, sub uint32, row []byte) {
		var b recordBlock
		first := Revision{main, sub}
		if b.addChunk(first, row) != nil {
			return
		}
		c := b.chunks[0]
		again, last := []byte{chunkFormat}, first
		for r, i := readChunk(first, row), 0; ; i++ {
			record, ok := r.next()
			if !ok {
				break
			}
			again = appendToChunk(again, record, r.startsNewMainRev)
			if got := c.indexOf(r.rev); got != i {
				t.Fatalf("record %v has place %d, want %d", r.rev, got, i)
			}
			last = r.rev
		}
		if c.indexOf(Revision{last.Main, last.Sub + 1}) >= 0 && last.Sub+1 != 0 || c.indexOf(Revision{last.Main + 1, 0}) >= 0 &&
			last.Main+1 != 0 {
			t.Fatalf("a record behind %v has a place in %+v", last, c)
		}
		cut, err := truncateChunk(first, row, first.Main)
		if err != nil || !bytes.HasPrefix(row, cut) || c.newMainRevBits == 0 != (len(cut) == len(row)) {
			t.Fatalf("%x is cut to %x, %v", row, cut, err)
		}
		var whole recordBlock
		if whole.addChunk(first, again) != nil || whole.chunks[0] != c || !bytes.Equal(whole.buf, b.buf) {
			t.Fatalf("%x is written again as %x", row, again)
		}
	})
}

// TestFindsChunks looks for each revision among many chunks. They have one record or many, some
// revisions span several, and some are in none.
func TestFindsChunks(t *testing.T) {
	r := rand.New(rand.NewPCG(11, 12))
	for range 50 {
		var q chunkDirectory
		where := map[Revision]int{}
		rev, limit := Revision{Main: 1 + r.Uint64N(100)}, 1+r.IntN(chunkRecords)
		for i := range 1 + r.IntN(300) {
			c := recordChunk{firstRevMain: rev.Main, firstRevSub: rev.Sub, recordCount: 1}
			where[rev] = i
			for range r.IntN(limit) {
				next := Revision{rev.Main, rev.Sub + 1}
				if r.IntN(3) > 0 {
					next = Revision{Main: rev.Main + 1}
				}
				if !c.extend(rev, next, []byte{0, kindPut}) {
					t.Fatalf("%v does not follow %v", next, rev)
				}
				rev = next
				where[rev] = i
			}
			q.push(c)
			if rev.Sub++; r.IntN(2) == 0 {
				rev = Revision{Main: rev.Main + 1 + r.Uint64N(1+r.Uint64N(200))}
			}
		}
		for main := range rev.Main + 2 {
			for sub := range uint32(8) {
				rev := Revision{main, sub}
				i, is := where[rev]
				if c, _ := q.find(rev); is != (c != nil) || is && c != q.list.ref(i) {
					t.Fatalf("%v of %d chunks: %+v, want it in chunk %d: %v", rev, q.list.len, c, i, is)
				}
			}
		}
	}
}

// find returns the chunk that holds the record of a revision, and the record's number in it.
func (d *chunkDirectory) find(rev Revision) (*recordChunk, int) {
	return d.containing(rev, d.search([]deletedRow{{'r', rev}})[0])
}
