package raftlog

import (
	"bytes"
	"errors"
	"syscall"
	"testing"

	"github.com/redoubt-db/redoubt/replica/disk"
)

// unreadableDisk fails all reads of one file.
type unreadableDisk struct {
	disk.FS
	path string
}

func (d unreadableDisk) Open(path string) (disk.File, error) {
	f, err := d.FS.Open(path)
	if path == d.path {
		return unreadableFile{f}, err
	}
	return f, err
}

type unreadableFile struct{ disk.File }

func (unreadableFile) ReadAt([]byte, int64) (int, error) { return 0, syscall.EIO }

func TestReadErrorDiscardsNoSegment(t *testing.T) {
	const entries = 100
	d := newDisk()
	l := openOn(t, d)
	for index := range uint64(entries) {
		mustSave(t, l, update(1, 0, 0, entryOf(index+1, 1, bytes.Repeat([]byte{1}, 1500))))
	}
	o := d.options()
	o.FS = unreadableDisk{d, l.active().path}
	o.TruncateAtDamage = true
	if _, err := Open(o); !errors.Is(err, syscall.EIO) {
		t.Errorf("Open = %v, want the error of the disk", err)
	}
	if last := openOn(t, d).Summary().LastIndex; last != entries {
		t.Errorf("the log ends at entry %d, want %d", last, entries)
	}
}
