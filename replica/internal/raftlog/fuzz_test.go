package raftlog

import (
	"bytes"
	"encoding/binary"
	"testing"

	"github.com/redoubt-db/redoubt/replica/internal/raftmsg"
)

// FuzzOpen opens a log whose only segment holds arbitrary bytes. The seeds are below 2 KiB, since
// the fuzzer changes every part of them. With seal the checksums are corrected first, so that the
// code behind them is reached too.
func FuzzOpen(f *testing.F) {
	d := newDisk()
	l, err := Open(Options{FS: d, Dir: "/log"})
	if err != nil {
		f.Fatal(err)
	}
	name, empty := newest(d), l.active().endOffset
	half := empty
	for _, step := range []func() error{
		func() error { return l.Bootstrap(false) },
		func() error { return l.Save(update(1, 2, 0, entries(1, 3, 1)...)) },
		func() error { return l.Save(update(1, 2, 2, entries(4, 4, 1)...)) },
		func() error { half = l.active().endOffset; return nil },
		func() error { return l.SaveSnapshot(snapshotOf(2, 1)) },
		func() error { return l.Trim(1) },
		func() error { return l.Save(update(2, 1, 2, entries(3, 5, 2)...)) }, // in place of 3 and 4
	} {
		if err := step(); err != nil {
			f.Fatal(err)
		}
	}
	content := d.segments()[name].data
	for _, end := range []int64{0, 10, empty, half, half - 1, l.active().endOffset - 8, l.active().endOffset} {
		f.Add(content[:end], false)
		f.Add(content[:end], true)
	}
	f.Fuzz(func(t *testing.T, content []byte, seal bool) {
		if content = bytes.Clone(content); seal {
			sealSegment(content)
		}
		c := d.copied(name, content)
		l, err := Open(Options{FS: c, Dir: "/log"})
		if err != nil {
			return
		}
		if err := l.Save(update(l.Summary().State.Term+1, 0, 0)); err != nil {
			t.Errorf("what was opened cannot be written: %v", err)
		}
		_ = l.Close()
		if l, err = Open(Options{FS: c, Dir: "/log"}); err != nil {
			t.Fatalf("what was opened once is refused the second time: %v", err)
		}
		_ = l.Close()
	})
}

// sealSegment corrects the checksums of all records that it finds.
func sealSegment(b []byte) {
	if len(b) < segmentHeaderLen {
		return
	}
	binary.LittleEndian.PutUint32(b[12:], headerSum(b))
	for b = b[segmentHeaderLen:]; len(b) >= recordHeaderLen; {
		h, _ := decodeRecordHeader(b, 0)
		size := recordSize(int64(h.bodyLen))
		if size > int64(len(b)) {
			return
		}
		h.encode(b)
		body := b[recordHeaderLen : recordHeaderLen+int64(h.bodyLen)]
		sealItems(body)
		if sum, ok := bodySum(b, body, true); ok {
			binary.LittleEndian.PutUint32(b[size-recordTrailerLen:], sum)
		}
		b = b[size:]
	}
}

// sealItems corrects the checksums of all items that it finds, and reports whether they cover all
// bytes.
func sealItems(b []byte) bool {
	for len(b) > 0 {
		_, n, ok := nextItem(b)
		if !ok {
			return false
		}
		clear(b[5:8])
		binary.LittleEndian.PutUint32(b[8:], itemSum(b[:n]))
		b = b[n:]
	}
	return true
}

// FuzzItems applies bytes as the body of a record, with correct checksums.
func FuzzItems(f *testing.F) {
	b := newBuilder()
	b.node(0)
	b.state(raftmsg.HardState{Term: 1, Vote: 2, Commit: 3})
	b.entry(new(entryOf(1, 1, []byte("x"))))
	b.words(kindRange, 1, 1)
	b.bytes(kindSnapshot, new(snapshotOf(1, 1)).Encode())
	b.bytes(kindBootstrap, raftmsg.EncodeBootstrap(1, false))
	f.Add(b.body())
	f.Fuzz(func(t *testing.T, body []byte) {
		if body = bytes.Clone(body); !sealItems(body) {
			return
		}
		d := newDisk()
		l, err := Open(Options{FS: d, Dir: "/log"})
		if err != nil {
			t.Fatal(err)
		}
		if err := l.begin(prevSegmentLink{salt: l.active().salt, endOffset: l.active().endOffset, lastRecordSeq: l.lastRecordSeq}, l.head(),
			&recordBuilder{buf: append(make([]byte, recordHeaderLen), body...)}); err != nil {
			return
		}
		_, _ = l.Entries(l.Summary().FirstIndex, l.Summary().FirstIndex+10, 1000)
		if l, err = Open(Options{FS: d, Dir: "/log"}); err == nil {
			_ = l.Close()
		}
	})
}
