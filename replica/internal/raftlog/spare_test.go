package raftlog

import (
	"path"
	"syscall"
	"testing"
)

// TestSpare fills segments with small records. Saves in the first segment write zeros now and then.
// In later ones the zeros are there, and a save costs one write and one sync.
func TestSpare(t *testing.T) {
	d := newDisk()
	l := openOn(t, d)
	rotations, costly := 0, 0
	for i := uint64(1); rotations < 4; i++ {
		before, number := d.changes, l.active().number
		mustSave(t, l, update(1, 1, 0, entryOf(i, 1, make([]byte, 200))))
		switch {
		case l.active().number != number:
			rotations++
			if d.names[path.Join("/log", spareName)] != nil {
				t.Fatal("the spare is still there")
			}
		case rotations > 0 && !l.active().spareStarted && d.changes-before > 2:
			costly++
		}
	}
	if costly > 0 {
		t.Errorf("%d saves wrote more than themselves", costly)
	}
}

// TestSpareLeavesNothing: neither a close nor a start leaves a spare, or a part of one.
func TestSpareLeavesNothing(t *testing.T) {
	for _, crash := range []bool{false, true} {
		d := newDisk()
		l := openOn(t, d)
		for i := uint64(1); !l.spareSegment.exists(); i++ {
			mustSave(t, l, update(1, 1, 0, entryOf(i, 1, make([]byte, 200))))
		}
		if crash {
			openOn(t, d)
		} else if err := l.Close(); err != nil {
			t.Fatal(err)
		}
		if d.names[path.Join("/log", spareName)] != nil {
			t.Errorf("a spare is left, with a crash: %v", crash)
		}
	}
}

// TestSpareFails: if a spare does not fit on the disk, or cannot be made, the log still works.
func TestSpareFails(t *testing.T) {
	d := newDisk()
	l := openOn(t, d)
	making := false
	l.runInBackground = func(work func()) {
		making = !l.rotation.inProgress
		work()
		making = false
	}
	failed := 0
	d.before = func(int) error {
		if making {
			failed++
			return syscall.ENOSPC
		}
		return nil
	}
	for i := uint64(1); i <= 1000; i++ {
		mustSave(t, l, update(1, 1, 0, entryOf(i, 1, make([]byte, 200))))
		if s := l.active(); s.zeroedUpToOffset > int64(len(d.names[s.path].data)) {
			t.Fatalf("segment %d has %d bytes, and is taken for one of %d", s.number, len(d.names[s.path].data), s.zeroedUpToOffset)
		}
	}
	if failed == 0 || l.spareSegment.exists() {
		t.Errorf("%d operations failed, and there is a spare: %v", failed, l.spareSegment.exists())
	}
	if got, err := openOn(t, d).Entries(1, 1001, 1<<20); err != nil || len(got) != 1000 {
		t.Errorf("%d entries, %v", len(got), err)
	}
}

// TestSlowSpare: if making a spare takes longer than filling a segment, only one is made at a time,
// and a later segment uses it.
func TestSlowSpare(t *testing.T) {
	l := openOn(t, newDisk())
	var making []func()
	l.runInBackground = func(work func()) {
		if l.rotation.inProgress {
			work()
		} else {
			making = append(making, work)
		}
	}
	index := uint64(0)
	fill := func(segments uint64) {
		t.Helper()
		for until := l.active().number + segments; l.active().number < until; {
			index++
			mustSave(t, l, update(1, 1, 0, entryOf(index, 1, make([]byte, 200))))
		}
	}
	fill(3)
	if len(making) != 1 {
		t.Fatalf("%d spares are being made", len(making))
	}
	making[0]()
	fill(1)
	if s := l.active(); s.zeroedUpToOffset < l.segmentBytes || l.spareSegment.exists() {
		t.Errorf("the next segment has room for %d bytes, and there is a spare: %v", s.zeroedUpToOffset, l.spareSegment.exists())
	}
	fill(1)
	if len(making) != 2 {
		t.Errorf("%d spares were begun, want another one", len(making))
	}
	making[1]()
}
