package raftlog

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"
)

// written returns a disk with a log of several segments, and its content. It was not closed, so the
// last record is one of entries.
func written(t *testing.T, seed uint64, acts int) (*testDisk, *model) {
	t.Helper()
	r, m, d := newRandom(seed), newModel(), newDisk()
	l := openOn(t, d)
	for range acts {
		a := r.next(m)
		if err := a.run(l); err != nil {
			t.Fatal(err)
		}
		a.note(m)
	}
	l.runInBackground = func(func()) {} // no segment follows the last record
	last := r.saving(r.appending(m))
	if err := last.run(l); err != nil {
		t.Fatal(err)
	}
	last.note(m)
	return d, m
}

// copied returns a disk with the same files, but one of them with other content.
func (d *testDisk) copied(name string, content []byte) *testDisk {
	c := newDisk()
	maps.Copy(c.dirs, d.dirs)
	for p, n := range d.names {
		data := bytes.Clone(n.data)
		if name != "" && strings.HasSuffix(p, name) {
			data = content
		}
		if data != nil {
			c.names[p] = &node{data: data, synced: data}
		}
	}
	return c
}

func newest(d *testDisk) string {
	name := ""
	for n := range d.segments() {
		name = max(name, n)
	}
	return name
}

// recordsOf returns the offsets of the records in a segment, and the end of the last one.
func recordsOf(t *testing.T, content []byte) []int64 {
	t.Helper()
	h, err := decodeSegmentHeader(content)
	if err != nil {
		t.Fatal(err)
	}
	s := &segmentScanner{in: bytes.NewReader(content), fileSize: int64(len(content)), salt: h.salt}
	starts := []int64{segmentHeaderLen}
	for seq := h.previous.lastRecordSeq + 1; ; seq++ {
		rec, v, err := s.check(starts[len(starts)-1], seq)
		if err != nil {
			t.Fatal(err)
		}
		if v != whole {
			return starts
		}
		starts = append(starts, rec.end())
	}
}

// refusedOrWhole opens a damaged log. It must be refused, or be complete.
func refusedOrWhole(d *testDisk, m *model) (refused bool, err error) {
	l, err := Open(d.options())
	if err == nil {
		return false, m.check(l, false)
	}
	if !errors.Is(err, ErrDamaged) {
		return true, fmt.Errorf("refused without a good reason: %w", err)
	}
	return true, nil
}

// spots returns offsets of a segment that a test should change: its header, the headers, first
// items and ends of its records, the bytes behind them, and some others.
func spots(starts []int64, size int, chance *rand.Rand) (at []int) {
	for i := range segmentHeaderLen {
		at = append(at, i)
	}
	for i, start := range starts {
		for n := range 80 {
			at = append(at, int(start)+n)
		}
		for n := range 40 {
			at = append(at, int(start)-1-n)
		}
		if i > 0 {
			for range 10 {
				at = append(at, int(starts[i-1])+chance.IntN(int(start-starts[i-1])))
			}
		}
	}
	at = append(at, chance.IntN(size))
	slices.Sort(at)
	at = slices.Compact(at)
	return slices.DeleteFunc(at, func(i int) bool { return i >= size })
}

// TestFlippedByte changes single bytes of a log, and opens it.
func TestFlippedByte(t *testing.T) {
	chance := rand.New(rand.NewPCG(3, 4))
	for seed := range uint64(3) {
		d, m := written(t, seed, 15)
		for name, n := range d.segments() {
			starts := recordsOf(t, n.data)
			end := starts[len(starts)-1]
			for _, at := range spots(starts, len(n.data), chance) {
				if testing.Short() && chance.IntN(5) > 0 {
					continue
				}
				spoilt := bytes.Clone(n.data)
				spoilt[at] ^= byte(1 + chance.IntN(255))
				refused, err := refusedOrWhole(d.copied(name, spoilt), m)
				if err != nil {
					t.Fatalf("seed %d, byte %d of %s (%d written): %v", seed, at, name, end, err)
				}
				if name == newest(d) && at < int(end) && !refused {
					t.Fatalf("seed %d, byte %d of the %d written to %s: not noticed", seed, at, end, name)
				}
			}
		}
	}
}

// TestLostPage clears pages before the last record.
func TestLostPage(t *testing.T) {
	d, m := written(t, 5, 60)
	for name, n := range d.segments() {
		starts := recordsOf(t, n.data)
		for at := 0; at+512 < int(starts[len(starts)-2]); at += 512 {
			spoilt := bytes.Clone(n.data)
			clear(spoilt[at : at+512])
			if bytes.Equal(spoilt, n.data) {
				continue
			}
			if refused, err := refusedOrWhole(d.copied(name, spoilt), m); !refused || err != nil {
				t.Fatalf("%s: sector at %d cleared: refused %t, %v", name, at, refused, err)
			}
		}
	}
}

// TestTornTail leaves as much of the last record as a power loss may: a prefix followed by the end
// of the file or by zeros, or any subset of its sectors.
func TestTornTail(t *testing.T) {
	chance := rand.New(rand.NewPCG(5, 6))
	for seed := range uint64(8) {
		d, _ := written(t, seed, 10)
		d = d.copied(extentName, nil) // it says that the last record was synced
		name := newest(d)
		content := d.segments()[name].data
		starts := recordsOf(t, content)
		from, to := int(starts[len(starts)-2]), int(starts[len(starts)-1])
		whole, err := Open(Options{FS: d.copied(name, content[:from]), Dir: "/log"})
		if err != nil {
			t.Fatal(err)
		}
		same := func(what string, content []byte) {
			t.Helper()
			l, err := Open(Options{FS: d.copied(name, content), Dir: "/log"})
			if err != nil {
				t.Fatalf("seed %d: record from %d to %d, %s: %v", seed, from, to, what, err)
			}
			if got, want := l.Summary(), whole.Summary(); !reflect.DeepEqual(got, want) {
				t.Fatalf("seed %d: record from %d to %d, %s: %+v, want %+v", seed, from, to, what, got, want)
			}
		}
		for end := from; end < to; end++ {
			if end%sector != 0 && end-from > 60 && to-end > 60 && chance.IntN(200) > 0 {
				continue
			}
			same(fmt.Sprint("cut to ", end), content[:end])
			if (to-end)%sector == 0 || end%sector == 0 {
				torn := bytes.Clone(content)
				clear(torn[end:to])
				same(fmt.Sprint("zeros from ", end), torn)
			}
		}
		for range 60 {
			torn := bytes.Clone(content)
			lost := false
			for at := from &^ (sector - 1); at < to; at += sector {
				a, b := max(at, from), min(at+sector, to)
				if chance.IntN(2) == 0 && !zero(torn[a:b]) {
					clear(torn[a:b])
					lost = true
				}
			}
			if lost {
				same("sectors lost", torn)
			}
		}
	}
}

func TestTruncateAtDamage(t *testing.T) {
	d := newDisk()
	l, holders := openOn(t, d), []logExtent{} // where each entry ends
	for index := range uint64(100) {
		holder := l.active()
		mustSave(t, l, update(1, 0, 0, entryOf(index+1, 1, bytes.Repeat([]byte{1}, 1500))))
		holders = append(holders, holder.extentWith(0))
	}
	for name, n := range d.segments() {
		number, _ := segmentNumber(name)
		starts := recordsOf(t, n.data)
		for _, at := range []int64{-1, 3, starts[0] + 5, starts[len(starts)/2] + 40} {
			var spoilt []byte // -1 removes the file
			if at >= 0 {
				spoilt = bytes.Clone(n.data)
				spoilt[at] ^= 0x10
			}
			want := slices.IndexFunc(holders, func(e logExtent) bool { return e.segmentNumber == number && e.endOffset > at })
			o := d.copied(name, spoilt).options()
			for _, o.TruncateAtDamage = range []bool{true, false} {
				l, err := Open(o)
				if (err != nil) != (want == 0) || err == nil && l.Summary().LastIndex != uint64(want) {
					t.Fatalf("%s, byte %d: %v, want a log of %d entries", name, at, err, want)
				}
			}
		}
	}
}

func TestTruncatedNewestSegment(t *testing.T) {
	for _, mode := range []string{"killed", "closed", "deferring"} {
		for _, size := range []int{100, zeroSkip} {
			d := newDisk()
			o := d.options()
			o.SegmentBytes, o.DeferSyncs = 1<<20, mode == "deferring"
			l, err := Open(o)
			if err != nil {
				t.Fatal(err)
			}
			for index := range uint64(5) {
				mustSave(t, l, update(1, 0, 0, entryOf(index+1, 1, bytes.Repeat([]byte{1}, size))))
			}
			if mode == "closed" && l.Close() != nil {
				t.Fatal("the log was not closed")
			}
			content := d.segments()[newest(d)].data
			starts := recordsOf(t, content)
			for _, end := range starts[:len(starts)-1] {
				rest := bytes.Clone(content[:end])
				if mode == "closed" { // then zeros are noticed too
					rest = append(rest, make([]byte, len(content)-len(rest))...)
				}
				if _, err := Open(d.copied(newest(d), rest).options()); !errors.Is(err, ErrDamaged) {
					t.Errorf("%s, entries of %d bytes, nothing after offset %d: %v", mode, size, end, err)
				}
			}
		}
	}
}

func TestDamagedExtentIsIgnored(t *testing.T) {
	d, m := written(t, 1, 30)
	content := d.names["/log/"+extentName].data
	for at := range content {
		spoilt := bytes.Clone(content)
		spoilt[at] ^= 0x40
		for _, other := range [][]byte{nil, content[:at], spoilt} {
			if refused, err := refusedOrWhole(d.copied(extentName, other), m); refused || err != nil {
				t.Fatalf("% x: refused %t, %v", other, refused, err)
			}
		}
	}
}

// TestMissingSegment removes files of the log.
func TestMissingSegment(t *testing.T) {
	d, m := written(t, 11, 200)
	refusals := 0
	for name := range d.segments() {
		refused, err := refusedOrWhole(d.copied(name, nil), m)
		if err != nil {
			t.Errorf("without %s: %v", name, err)
		}
		if refused {
			refusals++
		}
	}
	if refusals == 0 {
		t.Error("no segment was missed")
	}
}

// TestOtherFiles: a file of another log, and one of a newer format.
func TestOtherFiles(t *testing.T) {
	d, _ := written(t, 1, 100)
	other, _ := written(t, 1, 100)
	name := newest(d)
	if _, err := Open(Options{FS: d.copied(name, other.segments()[name].data), Dir: "/log"}); !errors.Is(err, ErrDamaged) {
		t.Errorf("a segment of another log: %v", err)
	}
	newer := bytes.Clone(d.segments()[name].data)
	newer[8] = format + 1
	sum := headerSum(newer)
	newer[12], newer[13], newer[14], newer[15] = byte(sum), byte(sum>>8), byte(sum>>16), byte(sum>>24)
	if _, err := Open(Options{FS: d.copied(name, newer), Dir: "/log"}); !errors.Is(err, ErrNewer) {
		t.Errorf("a newer format: %v", err)
	}
}

// TestReadOfSpoiltEntry: an entry that is damaged while the log is open is not returned.
func TestReadOfSpoiltEntry(t *testing.T) {
	d := newDisk()
	l := openOn(t, d)
	mustSave(t, l, update(1, 0, 0, entryOf(1, 1, make([]byte, 100))))
	data := d.segments()[newest(d)].data
	data[l.active().endOffset-40] ^= 1
	if _, err := l.Entries(1, 2, 0); !errors.Is(err, ErrDamaged) {
		t.Errorf("a spoilt entry was read: %v", err)
	}
}
